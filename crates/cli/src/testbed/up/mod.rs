//! A testbed that this command starts: a controller on this machine, and splayds here or on other machines.

mod controller;
mod folder;
mod last_jobs;
mod local;
mod plan;
mod process;
mod remote;

use std::time::{Duration, Instant};

use splay_common::failure::{Failure, print_status};
use splay_experiment::TemporaryTestbed;
use splay_machines::{RemoteSplayds, Servers, TestbedMachines, installed_program};
use splay_protocol::api::{CreatedJoinToken, NewJoinToken, Splayd, SplaydState};

use self::controller::Controller;
pub use self::folder::Folder;
use self::folder::write_privately;
pub use self::last_jobs::finish_jobs;
pub use self::local::ports_of_all;
pub use self::plan::{LocalSplayds, Seats, Splayds, TestbedPlan};
use self::process::{Process, status_text};
pub use self::remote::{MAX_SLICE, MAX_UPLOAD_BYTES};
use super::client::Client;
use super::fetched::SCRATCH_VARIABLE;

/// The exit status of a splayd that is revoked. A restart would end in the same way.
const STATUS_REFUSED: i32 = 4;

/// Time for a splayd to stop its jobs and send its reports.
const STOP_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Splayds use the token right after their start.
const JOIN_TOKEN_SECONDS: f64 = 3600.0;

/// A running testbed. Its processes end when it is dropped, or when this process ends.
#[derive(Debug)]
pub struct Testbed {
    remote: Option<RemoteSplayds>,
    splayds: Vec<Process>,
    /// The identifier of the splayds' join token, until it's revoked.
    join_token: Option<String>,
    pub controller: Controller,
    pub folder: Folder,
}

fn arguments(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn toml_string(text: &str) -> String {
    toml::Value::from(text).to_string()
}

impl Testbed {
    /// Starts the controller and the splayds. Calls `progress` with the number of splayds that are online.
    pub fn start(
        plan: TestbedPlan,
        interrupted: impl Fn() -> bool,
        progress: impl FnMut(usize),
    ) -> Result<Testbed, Failure> {
        installed_program("splayd")?;
        let stop = || if interrupted() { Err(Failure::Interrupted) } else { Ok(()) };
        let controller = Controller::start(&plan, &stop)?;
        let mut testbed =
            Testbed { remote: None, splayds: Vec::new(), join_token: None, controller, folder: plan.folder };
        let services = toml::Value::from(Vec::from_iter(plan.local_services.iter().map(ToString::to_string)));
        let common_config = format!(
            "temporary = true\nnative_libraries = {:?}\nlocal_services = {services}\n",
            plan.native_libraries
        );
        let started = testbed.start_splayds(&plan.splayds, &common_config, &interrupted);
        let online = started.and_then(|()| testbed.await_splayds(&stop, progress));
        online.and(testbed.revoke_join_token())?;
        Ok(testbed)
    }

    fn start_splayds(
        &mut self,
        splayds: &Splayds,
        common_config: &str,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<(), Failure> {
        match splayds {
            Splayds::Local(splayds) => self.start_local(splayds, common_config),
            Splayds::Remote { target, network, seats } => {
                let seats = |machines| seats.on_each_of(machines);
                let machines =
                    TestbedMachines::connect(target, network, Servers::Splayds, seats, interrupted)?;
                self.start_remote(machines, common_config)
            }
        }
    }

    fn await_splayds(
        &mut self,
        stop: &impl Fn() -> Result<(), Failure>,
        mut progress: impl FnMut(usize),
    ) -> Result<(), Failure> {
        let mut shown = 0;
        loop {
            stop()?;
            let online = self.online()?.len();
            if online != shown {
                progress(online);
                shown = online;
            }
            if online >= self.splayd_count() {
                return Ok(());
            }
            self.require_all_machines()?;
            for splayd in &mut self.splayds {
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

    fn create_join_token(&mut self, uses: u32) -> Result<String, Failure> {
        let new = NewJoinToken { uses, expires_in: JOIN_TOKEN_SECONDS, url: None };
        let token: CreatedJoinToken = self.client()?.send("POST", "/join-tokens", &new)?;
        self.join_token = Some(token.about.id);
        Ok(token.join)
    }

    /// Splayds that the controller knows from an earlier start leave their uses to anybody who finds the token.
    fn revoke_join_token(&mut self) -> Result<(), Failure> {
        let Some(id) = self.join_token.take() else { return Ok(()) };
        self.client()?.send_empty("DELETE", &format!("/join-tokens/{id}"), None::<&()>)
    }

    fn start_local(&mut self, plan: &LocalSplayds, common_config: &str) -> Result<(), Failure> {
        // In a file, because other users can read command lines.
        let token = self.folder.path.join("join-token");
        write_privately(&token, &self.create_join_token(plan.splayds.max(1))?)?;
        // Machines that reach the controller must reach these instances too.
        let address = Some(self.controller.address.ip()).filter(|ip| ip.is_ipv4() && !ip.is_loopback());
        let address = address.unwrap_or(std::net::Ipv4Addr::LOCALHOST.into());
        for index in 0..plan.splayds {
            self.splayds.push(local::start_splayd(
                plan,
                &self.folder.path,
                address,
                index,
                &token,
                common_config,
            )?);
        }
        Ok(())
    }

    fn start_remote(&mut self, machines: TestbedMachines, common_config: &str) -> Result<(), Failure> {
        let token =
            self.create_join_token(machines.all.len() as u32)?.parse().expect("the controller has made it");
        remote::warn_of_unwatched_pairs(machines.all.len());
        self.remote = Some(machines.start(self.controller.address, |all, index| {
            remote::configure_splayd(all, index, &token, common_config)
        }));
        Ok(())
    }

    /// Number of the splayds that it has started and not lost.
    pub fn splayd_count(&self) -> usize {
        self.splayds.len() + self.remote.as_ref().map_or(0, RemoteSplayds::left)
    }

    /// The time until jobs have to stop, if the machines are allocated with a time limit.
    pub fn time_left(&self) -> Option<Duration> {
        Some(self.remote.as_ref()?.deadline?.saturating_duration_since(Instant::now()))
    }

    fn require_all_machines(&mut self) -> Result<(), Failure> {
        self.remote
            .as_mut()
            .and_then(RemoteSplayds::next_loss)
            .map_or(Ok(()), |loss| Err(Failure::Testbed(loss)))
    }

    fn online(&self) -> Result<Vec<Splayd>, Failure> {
        let mut all: Vec<Splayd> = self.client()?.get("/splayds")?;
        // Other machines can have joined a testbed in a kept folder.
        let is_own = |name: &str| self.remote.is_some() || self.splayds.iter().any(|own| own.name == name);
        all.retain(|splayd| splayd.state == SplaydState::Online && is_own(&splayd.name));
        Ok(all)
    }

    /// A client with the administrator's session.
    pub fn client(&self) -> Result<Client, Failure> {
        let Controller { url, fingerprint, session, .. } = &self.controller;
        Client::new(url, fingerprint, Some(session.token.clone()))
    }

    /// Restarts processes that ended by themselves, and names lost machines.
    pub fn restart_ended(&mut self) -> Result<(), Failure> {
        while let Err(loss) = self.require_all_machines() {
            splay_reporters::warnings::warn(&loss.to_string());
        }
        self.splayds.retain_mut(|splayd| {
            let is_refused = splayd.exit_status().and_then(|status| status.code()) == Some(STATUS_REFUSED);
            if is_refused {
                print_status(&format!("the controller refuses {}; it stays stopped", splayd.name));
            }
            !is_refused
        });
        let controller = std::iter::once((&mut self.controller.process, false));
        for (process, is_splayd) in controller.chain(self.splayds.iter_mut().map(|splayd| (splayd, true))) {
            // A splayd that was refused just now leaves at the next call.
            let ended =
                process.exit_status().filter(|status| !is_splayd || status.code() != Some(STATUS_REFUSED));
            let Some(status) = ended else { continue };
            let status_text = status_text(status);
            if !process.may_restart() {
                let words = process.last_output();
                return Err(Failure::Testbed(format!(
                    "{} {status_text} right after starting: {words}",
                    process.name
                )));
            }
            print_status(&format!("{} {status_text}; starting it again", process.name));
            process.restart()?;
        }
        Ok(())
    }

    /// Stops the splayds, then the controller.
    pub fn end(mut self) {
        drop(self.remote.take());
        self.splayds.iter_mut().for_each(Process::terminate);
        let latest = Instant::now() + STOP_TIMEOUT;
        self.splayds.iter_mut().for_each(|splayd| splayd.wait(latest));
        self.controller.process.terminate();
        self.controller.process.wait(Instant::now() + STOP_TIMEOUT);
    }
}

impl TemporaryTestbed for Testbed {
    fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![
            ("SPLAY_CONTROLLER", self.controller.url.clone()),
            ("SPLAY_TOKEN", self.controller.session.token.clone()),
            ("SPLAY_FINGERPRINT", self.controller.fingerprint.clone()),
        ];
        if self.folder.is_scratch {
            variables.push((SCRATCH_VARIABLE, self.folder.path.display().to_string()));
        }
        variables
    }

    fn size(&self) -> usize {
        self.splayd_count()
    }

    fn find_loss(&mut self) -> Result<Option<String>, Failure> {
        if self.time_left() == Some(Duration::ZERO) {
            return Err(Failure::Testbed(
                "the allocation is about to reach its time limit; run the same command to resume".to_owned(),
            ));
        }
        if let Err(loss) = self.require_all_machines() {
            return Ok(Some(loss.to_string()));
        }
        self.restart_ended()?;
        // The controller may give up on a silent machine before its connection does, and would place jobs on the others. A
        // controller that is restarting can't answer, but places no jobs either.
        let splayds: Vec<Splayd> = self.client()?.get("/splayds").unwrap_or_default();
        let offline = splayds.iter().find(|splayd| splayd.state != SplaydState::Online);
        Ok(offline.map(|splayd| format!("{} went offline", splayd.name)))
    }
}
