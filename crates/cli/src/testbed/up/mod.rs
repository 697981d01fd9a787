//! A testbed on this machine: a controller and splayds as real processes.

mod process;

use std::io::Write as _;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use splay_engines::failure::{Failure, print_status};
use splay_protocol::api::{CreatedJoinToken, LoggedIn, Login, NewJoinToken, Splayd, SplaydState};

use self::process::Process;
use super::client::Client;

/// The exit status of a splayd that is revoked. A restart would end in the same way.
const STATUS_REFUSED: i32 = 4;

/// Greater ports are used by the system for outgoing connections.
const MAX_PORT: u16 = 32_767;
const CONTROLLER_START_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for a splayd to stop its jobs and send its reports.
const STOP_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Splayds use the token right after their start.
const JOIN_TOKEN_SECONDS: f64 = 3600.0;

#[derive(Debug, Clone)]
pub struct TestbedPlan {
    pub splayds: u32,
    /// Greatest number of instances on each splayd.
    pub seats: u32,
    /// First port of the first splayd's instances.
    pub first_port: u16,
    /// Address of the controller.
    pub listen: SocketAddr,
    /// Folder of all data and logs.
    pub folder: PathBuf,
}

/// A running testbed. Its processes end when it is dropped, or when this process ends.
#[derive(Debug)]
pub struct Testbed {
    plan: TestbedPlan,
    controller: Process,
    splayds: Vec<Process>,
    pub url: String,
    /// SHA-256 of the controller's certificate.
    pub fingerprint: String,
    pub session: LoggedIn,
}

/// Finds a program in the folder of this one.
fn installed_program(name: &str) -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(Failure::system("find this program"))?;
    let path = own.with_file_name(name);
    if path.is_file() {
        Ok(path)
    } else {
        Err(Failure::Testbed(format!(
            "there is no {name} beside {}: install it there, or use the `splay` script of the checkout",
            own.display()
        )))
    }
}

/// The ports of all splayds.
pub fn ports_of_all(splayds: u32, seats: u32, first_port: u16) -> Result<RangeInclusive<u16>, Failure> {
    let ports_per_splayd = ports_per_splayd(splayds, seats, first_port)?;
    Ok(first_port..=(u32::from(first_port) + splayds * ports_per_splayd - 1) as u16)
}

/// First and last port for the instances of a splayd. The ranges are disjoint and as wide as possible.
fn ports(plan: &TestbedPlan, index: u32) -> Result<(u16, u16), Failure> {
    let ports_per_splayd = ports_per_splayd(plan.splayds, plan.seats, plan.first_port)?;
    let first = u32::from(plan.first_port) + index * ports_per_splayd;
    Ok((first as u16, (first + ports_per_splayd - 1) as u16))
}

/// Number of ports for each splayd.
fn ports_per_splayd(splayds: u32, seats: u32, first_port: u16) -> Result<u32, Failure> {
    let room = (u32::from(MAX_PORT) + 1).saturating_sub(first_port.into());
    // Instances may use several ports, and other programs may use some.
    let ports_per_splayd = (room / splayds).min(seats.saturating_mul(3).max(30));
    if ports_per_splayd < seats.max(10) {
        return Err(Failure::Usage(format!(
            "{splayds} splayds of {seats} seats need {} ports, and from {first_port} to {MAX_PORT} there are \
             {room}: fewer of either, or a lower --first-port",
            splayds * seats.max(10),
        )));
    }
    Ok(ports_per_splayd)
}

fn arguments(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|source| Failure::Write { path: path.to_owned(), source })
}

fn controller_arguments(data: &Path, listen: SocketAddr) -> Vec<String> {
    arguments(&["serve", "--data", &data.to_string_lossy(), "--listen", &listen.to_string()])
}

impl Testbed {
    /// Starts the controller and the splayds. Calls `progress` with the number of splayds that are online.
    pub fn start(
        plan: TestbedPlan,
        interrupted: impl Fn() -> bool,
        mut progress: impl FnMut(usize),
    ) -> Result<Testbed, Failure> {
        ports(&plan, 0)?;
        let (program, splayd) = (installed_program("splay-controller")?, installed_program("splayd")?);
        let data = plan.folder.join("controller");
        for folder in [&plan.folder, &data] {
            std::fs::create_dir_all(folder)
                .map_err(|source| Failure::Write { path: folder.clone(), source })?;
        }
        let stop = || if interrupted() { Err(Failure::Interrupted) } else { Ok(()) };
        let output = plan.folder.join("controller.log");
        // A file of an earlier testbed in this folder would be read as the new address.
        let _ = std::fs::remove_file(data.join("url"));
        let mut controller =
            Process::start("controller", &program, controller_arguments(&data, plan.listen), &output)?;
        let (url, fingerprint) = address(&mut controller, &data, &stop)?;
        let session = log_in(&url, &fingerprint, &program, &data)?;
        let client = Client::new(&url, &fingerprint, Some(session.token.clone()))?;
        let new = NewJoinToken { uses: plan.splayds, expires_in: JOIN_TOKEN_SECONDS, url: Some(url.clone()) };
        let token: CreatedJoinToken = client.send("POST", "/join-tokens", &new)?;
        // In a file, because other users can read command lines.
        let token_file = plan.folder.join("join-token");
        write(&token_file, &token.join)?;
        let mut splayds = Vec::new();
        for index in 0..plan.splayds {
            splayds.push(start_splayd(&plan, &splayd, index, &token_file)?);
        }
        let mut testbed = Testbed { plan, controller, splayds, url, fingerprint, session };
        let mut shown = 0;
        loop {
            stop()?;
            let online = testbed.online()?.len();
            if online != shown {
                progress(online);
                shown = online;
            }
            if online >= testbed.splayds.len() {
                return Ok(testbed);
            }
            for splayd in &mut testbed.splayds {
                if let Some(status) = splayd.exit_status() {
                    return Err(Failure::Testbed(format!(
                        "{} ended ({status}): {}",
                        splayd.name,
                        splayd.last_output()
                    )));
                }
            }
            std::thread::sleep(POLL_INTERVAL * 2);
        }
    }

    pub fn online(&self) -> Result<Vec<Splayd>, Failure> {
        let mut all: Vec<Splayd> = self.client()?.get("/splayds")?;
        all.retain(|splayd| splayd.state == SplaydState::Online);
        Ok(all)
    }

    /// A client with the administrator's session.
    pub fn client(&self) -> Result<Client, Failure> {
        Client::new(&self.url, &self.fingerprint, Some(self.session.token.clone()))
    }

    /// Restarts processes that ended by themselves.
    pub fn restart_ended(&mut self) -> Result<(), Failure> {
        self.splayds.retain_mut(|splayd| {
            let is_refused = splayd.exit_status().and_then(|status| status.code()) == Some(STATUS_REFUSED);
            if is_refused {
                print_status(&format!("the controller refuses {}; it stays stopped", splayd.name));
            }
            !is_refused
        });
        // The controller keeps its port.
        let address = self.url.trim_start_matches("https://").parse().unwrap_or(self.plan.listen);
        let listen = SocketAddr::new(self.plan.listen.ip(), address.port());
        let again = controller_arguments(&self.plan.folder.join("controller"), listen);
        let controller = std::iter::once((&mut self.controller, Some(again)));
        for (process, arguments) in controller.chain(self.splayds.iter_mut().map(|splayd| (splayd, None))) {
            // A splayd that was refused just now leaves at the next call.
            let ended = process
                .exit_status()
                .filter(|status| arguments.is_some() || status.code() != Some(STATUS_REFUSED));
            let Some(status) = ended else { continue };
            let status_text = status_text(status);
            if !process.may_restart() {
                let words = process.last_output();
                return Err(Failure::Testbed(format!(
                    "{} {status_text} right after its start: {words}",
                    process.name
                )));
            }
            print_status(&format!("{} {status_text}; starting it again", process.name));
            process.restart(arguments)?;
        }
        Ok(())
    }

    /// Stops the splayds, then the controller.
    pub fn end(mut self) {
        self.splayds.iter_mut().for_each(Process::terminate);
        let latest = Instant::now() + STOP_TIMEOUT;
        self.splayds.iter_mut().for_each(|splayd| splayd.wait(latest));
        self.controller.terminate();
        self.controller.wait(Instant::now() + STOP_TIMEOUT);
    }
}

fn status_text(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt as _;
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("was killed by signal {signal}"),
        (_, Some(code)) => format!("ended with status {code}"),
        _ => "ended".to_owned(),
    }
}

/// Waits for the controller's address, which it writes into its folder.
fn address(
    controller: &mut Process,
    data: &Path,
    stop: &impl Fn() -> Result<(), Failure>,
) -> Result<(String, String), Failure> {
    let begun = Instant::now();
    loop {
        stop()?;
        if let Some(status) = controller.exit_status() {
            return Err(Failure::Testbed(format!(
                "the controller {}: {}",
                status_text(status),
                controller.last_output()
            )));
        }
        if let Ok(url) = std::fs::read_to_string(data.join("url"))
            && splay_protocol::join::is_controller_url(url.trim())
        {
            let url = url.trim().to_owned();
            let (tls, shown) = splay_trust::unverified_config();
            // The controller runs on this machine, so its certificate is trusted.
            let health =
                Client::with_tls(&url, std::sync::Arc::new(tls), None).get::<serde_json::Value>("/health");
            if let (Ok(_), Some(fingerprint)) = (health, shown.get()) {
                return Ok((url, fingerprint.clone()));
            }
        }
        if begun.elapsed() > CONTROLLER_START_TIMEOUT {
            let words = controller.last_output();
            return Err(Failure::Testbed(format!("the controller does not answer: {words}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Logs in as administrator with a new random password that is not stored.
fn log_in(url: &str, fingerprint: &str, program: &Path, data: &Path) -> Result<LoggedIn, Failure> {
    let password = format!("{:032x}", rand::random::<u128>());
    let failed = |why: String| Failure::Testbed(format!("set the administrator's password: {why}"));
    let mut child = Command::new(program)
        .args(["user", "passwd", "admin", "--password-stdin", "--data"])
        .arg(data)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| failed(format!("start {}: {error}", program.display())))?;
    let mut input = child.stdin.take().expect("it is a pipe");
    // If writing fails, the process has ended and its error output has the reason.
    let _ = writeln!(input, "{password}");
    drop(input);
    let output = child.wait_with_output().map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    let login = Login { user: "admin".to_owned(), password };
    Client::new(url, fingerprint, None)?.send("POST", "/login", &login)
}

fn start_splayd(plan: &TestbedPlan, program: &Path, index: u32, token: &Path) -> Result<Process, Failure> {
    let name = format!("splayd-{}", index + 1);
    let data = plan.folder.join(&name);
    std::fs::create_dir_all(&data).map_err(|source| Failure::Write { path: data.clone(), source })?;
    // The folder of an earlier testbed may name a controller at another port.
    let _ = std::fs::remove_file(data.join("controller.json"));
    let (first, last) = ports(plan, index)?;
    let config = plan.folder.join(format!("{name}.toml"));
    let seats = plan.seats;
    let text = format!(
        "name = {name:?}\ndata_directory = {data:?}\naddress = \"127.0.0.1\"\nports = \"{first}-{last}\"\n\
         max_instances = {seats}\ngrace_seconds = 2\n[labels]\nup = \"{}\"\n",
        index + 1
    );
    write(&config, &text)?;
    let words = arguments(&[
        "run",
        "--config",
        &config.to_string_lossy(),
        "--join",
        &format!("@{}", token.display()),
    ]);
    Process::start(&name, program, words, &plan.folder.join(format!("{name}.log")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(splayds: u32, seats: u32) -> TestbedPlan {
        let listen = "127.0.0.1:0".parse().unwrap();
        TestbedPlan { splayds, seats, first_port: 22_000, listen, folder: PathBuf::new() }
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
