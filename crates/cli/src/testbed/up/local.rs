//! The splayds of a testbed on this machine, and their ports.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::Path;

use splay_common::failure::Failure;
use splay_machines::installed_program;

use super::folder::write_privately;
use super::plan::LocalSplayds;
use super::process::Process;
use super::{arguments, toml_string};

/// Greater ports are used by the system for outgoing connections.
const MAX_PORT: u16 = 32_767;

/// The ports of all splayds.
pub fn ports_of_all(splayds: u32, seats: u32, first_port: u16) -> Result<RangeInclusive<u16>, Failure> {
    let ports_per_splayd = ports_per_splayd(splayds, seats, first_port)?;
    Ok(first_port..=(u32::from(first_port) + splayds * ports_per_splayd - 1) as u16)
}

/// First and last port for the instances of a splayd. The ranges are disjoint and as wide as possible.
fn ports(plan: &LocalSplayds, index: u32) -> Result<(u16, u16), Failure> {
    let ports_per_splayd = ports_per_splayd(plan.splayds, plan.seats, plan.first_port)?;
    let first = u32::from(plan.first_port) + index * ports_per_splayd;
    Ok((first as u16, (first + ports_per_splayd - 1) as u16))
}

/// Number of ports for each splayd.
fn ports_per_splayd(splayds: u32, seats: u32, first_port: u16) -> Result<u32, Failure> {
    if first_port > MAX_PORT {
        return Err(Failure::Usage(format!("--first-port: instances can only use ports up to {MAX_PORT}")));
    }
    let room = (u32::from(MAX_PORT) + 1).saturating_sub(first_port.into());
    // Instances may use several ports, and other programs may use some.
    let ports_per_splayd = (room / splayds).min(seats.saturating_mul(3).max(30));
    if ports_per_splayd < seats.max(10) {
        return Err(Failure::Usage(format!(
            "{splayds} splayds of {seats} seats need {} ports, but there are only {room} from {first_port} to \
             {MAX_PORT}: use fewer splayds or seats, or a lower --first-port",
            splayds * seats.max(10),
        )));
    }
    Ok(ports_per_splayd)
}

pub fn start_splayd(
    plan: &LocalSplayds,
    folder: &Path,
    address: IpAddr,
    index: u32,
    token: &Path,
    common_config: &str,
) -> Result<Process, Failure> {
    let name = format!("splayd-{}", index + 1);
    let data = folder.join(&name);
    splay_files::private::create_own_folder(&data)
        .map_err(|source| Failure::Write { path: data.clone(), source })?;
    // The folder of an earlier testbed may name a controller at another port.
    let _ = std::fs::remove_file(data.join("controller.json"));
    let (first, last) = ports(plan, index)?;
    let config = folder.join(format!("{name}.toml"));
    let (seats, data) = (plan.seats, toml_string(&data.to_string_lossy()));
    let text = format!(
        "name = {name:?}\ndata_directory = {data}\naddress = \"{address}\"\nports = \"{first}-{last}\"\n\
         {common_config}max_instances = {seats}\ngrace_seconds = 2\n[labels]\nup = \"{}\"\n",
        index + 1
    );
    write_privately(&config, &text)?;
    let words = arguments(&[
        "run",
        "--config",
        &config.to_string_lossy(),
        "--join",
        &format!("@{}", token.display()),
    ]);
    Process::start(&name, &installed_program("splayd")?, words, &folder.join(format!("{name}.log")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(splayds: u32, seats: u32) -> LocalSplayds {
        LocalSplayds { splayds, seats, first_port: 22_000 }
    }

    #[test]
    fn ports_of_splayds_are_disjoint() {
        for plan in [plan(10, 100), plan(100, 100), plan(1, 5)] {
            let all: Vec<_> = (0..plan.splayds).map(|index| ports(&plan, index).unwrap()).collect();
            assert!(all.windows(2).all(|two| two[0].1 < two[1].0));
            assert!(
                all.iter()
                    .all(|(first, last)| u32::from(last - first) + 1 >= plan.seats && *last <= MAX_PORT)
            );
        }
        assert_eq!(ports_of_all(10, 100, 22_000).unwrap(), 22_000..=24_999);
        assert_eq!(ports(&plan(200, 100), 0).unwrap_err().status(), 2);
    }
}
