//! Starts the controller of a testbed on this machine, and logs in to it.

use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use splay_common::failure::Failure;
use splay_drivers::system::addresses;
use splay_machines::installed_program;
use splay_protocol::api::{LoggedIn, Login};

use super::folder::write_privately;
use super::plan::{Splayds, TestbedPlan};
use super::process::{Process, status_text};
use super::{POLL_INTERVAL, arguments, remote};
use crate::testbed::client::Client;

const CONTROLLER_START_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct Controller {
    pub(super) process: Process,
    /// Other machines reach it here, if it listens for them.
    pub(super) address: SocketAddr,
    pub url: String,
    /// SHA-256 of its certificate.
    pub fingerprint: String,
    pub session: LoggedIn,
}

impl Controller {
    pub(super) fn start(
        plan: &TestbedPlan,
        stop: &impl Fn() -> Result<(), Failure>,
    ) -> Result<Controller, Failure> {
        let (program, data) = (installed_program("splay-controller")?, plan.folder.path.join("controller"));
        // A file of an earlier testbed in this folder would be read as the new address.
        let _ = std::fs::remove_file(data.join("url"));
        let mut listen = plan.listen;
        if listen.ip().is_unspecified() && listen.port() == 0 {
            // The URL needs the port.
            listen = TcpListener::bind(listen).and_then(|free| free.local_addr()).unwrap_or(listen);
        }
        let output = plan.folder.path.join("controller.log");
        let mut process = Process::start("controller", &program, command_line(plan, listen)?, &output)?;
        let (url, fingerprint) = address(&mut process, &data, stop)?;
        let session = log_in(&url, &fingerprint, &program, &data)?;
        let address: SocketAddr = url.trim_start_matches("https://").parse().expect("the URL has no name");
        // It keeps its port after a restart.
        process.arguments = command_line(plan, SocketAddr::new(listen.ip(), address.port()))?;
        Ok(Controller { process, address, url, fingerprint, session })
    }
}

fn command_line(plan: &TestbedPlan, listen: SocketAddr) -> Result<Vec<String>, Failure> {
    let data = plan.folder.path.join("controller");
    let mut words = arguments(&["serve", "--data", &data.to_string_lossy(), "--listen", &listen.to_string()]);
    if listen.ip().is_unspecified() {
        words.push(format!("--url=https://{}:{}", addresses::usual(), listen.port()));
    }
    if let Splayds::Remote { .. } = plan.splayds {
        let path = plan.folder.path.join("controller.toml");
        write_privately(&path, &remote::controller_config())?;
        words.push(format!("--config={}", path.display()));
    }
    Ok(words)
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
            let (tls, shown) = splay_certificates::unverified_config();
            // The controller runs on this machine, so its certificate is trusted.
            let health =
                Client::with_tls(&url, std::sync::Arc::new(tls), None).get::<serde_json::Value>("/health");
            if let (Ok(_), Some(fingerprint)) = (health, shown.get()) {
                return Ok((url, fingerprint.clone()));
            }
        }
        if begun.elapsed() > CONTROLLER_START_TIMEOUT {
            let words = controller.last_output();
            return Err(Failure::Testbed(format!("the controller is not responding: {words}")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Logs in as administrator with a new random password that is not stored.
fn log_in(url: &str, fingerprint: &str, program: &Path, data: &Path) -> Result<LoggedIn, Failure> {
    let password = format!("{:032x}", rand::random::<u128>());
    let failed = |why: String| Failure::Testbed(format!("cannot set the administrator's password: {why}"));
    let mut child = Command::new(program)
        .args(["user", "passwd", "admin", "--password-stdin", "--data"])
        .arg(data)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| failed(format!("cannot start {}: {error}", program.display())))?;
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
