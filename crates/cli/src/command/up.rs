//! `splay up`: a testbed for as long as the command runs.

use std::io::{self, IsTerminal as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use sha2::{Digest as _, Sha256};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use splay_common::failure::{Failure, print_status};
use splay_engines::run::preflight;
use splay_engines::run::reservation::{Reservation, Reservations};
use splay_experiment::TemporaryTestbed;
use splay_machines::{Identity, MachineArgs, NetworkArgs};
use splay_model::quantity::counted;

use crate::testbed::IDENTITY_VARIABLE;
use crate::testbed::print;
use crate::testbed::sessions::{self, Session, Sessions};
use crate::testbed::up::{
    Folder, LocalSplayds, Seats, Splayds, Testbed, TestbedPlan, finish_jobs, ports_of_all,
};

const EXAMPLES: &str = "\
Examples:
  splay up
      run a controller and three splayds until Ctrl-C; use `splay submit` from another terminal
  splay up -n 2 --seats 50 --exec splay submit epidemic -n 20 --wait
      run one command in a testbed, and exit with its status
  splay up --exec 'splay nodes; splay jobs'
      run a shell command in a testbed
  splay up --data testbed
      keep all data in this folder across restarts
  splay up --listen 0.0.0.0:8443
      let splayds on other machines join (see `splay join-tokens`)

While the testbed is up, `splay` is logged in as its administrator. --exec gets the session in
SPLAY_CONTROLLER, SPLAY_TOKEN and SPLAY_FINGERPRINT, the machines' name in SPLAY_MACHINES, and the
folder with the logs in SPLAY_UP. A temporary folder is only kept if it has unfetched results.

Exit status:
  0    stopped by Ctrl-C, SIGTERM or SIGHUP
  2    usage error
  3    the file given to --allow-native cannot be read
  5    the ports starting at --first-port belong to another testbed or run
  6    a file cannot be written
  7    the controller cannot be reached
  14   a testbed process failed to start or exited immediately, or an --on machine failed
  130  interrupted during startup
  with --exec: the command's exit status";

/// Search for free ports of the splayds from here: above the ports of most runs.
const FIRST_PORT: u16 = 22_000;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Start a testbed on this machine or on remote machines.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct UpArgs {
    /// Start N splayds on this machine.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=1000))]
    #[arg(conflicts_with = "on")]
    splayds: u32,
    /// Host at most N instances on each splayd.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    seats: u32,
    /// Address for the controller to listen on [default: a free port on 127.0.0.1; without ADDRESS:
    /// 0.0.0.0:8443].
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = "0.0.0.0:8443", require_equals = false)]
    listen: Option<SocketAddr>,
    /// Keep all data in this folder.
    #[arg(long = "data", value_name = "DIR")]
    keep: Option<PathBuf>,
    /// First port to assign to instances [default: 22000, or the next not used by another testbed or run].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1024..))]
    #[arg(conflicts_with = "on")]
    first_port: Option<u16>,
    /// Let jobs load this C module, once it's added with `splay libs add`. It isn't confined by the sandbox.
    #[arg(long, value_name = "FILE")]
    allow_native: Vec<PathBuf>,
    #[command(flatten)]
    machines: MachineArgs,
    #[command(flatten)]
    network: NetworkArgs,
    /// Run this command (a program with arguments, or a quoted shell command), then stop the testbed.
    #[arg(long, value_name = "COMMAND", num_args = 1.., allow_hyphen_values = true, trailing_var_arg = true)]
    exec: Vec<String>,
}

impl UpArgs {
    /// Names the testbed's machines for experiments. Its address would not do, because that changes with every start.
    fn identity(&self) -> Identity {
        match &self.machines.on {
            Some(target) => target.identity(&self.network),
            None => Identity::named(format!(
                "splay up -n {} on {}",
                self.splayds,
                splay_drivers::system::host::name()
            )),
        }
    }
}

/// The session in the user's file while the testbed runs.
struct SavedSession {
    name: String,
    before: Option<String>,
}

impl SavedSession {
    fn save(testbed: &Testbed, machines: Identity) -> Result<SavedSession, Failure> {
        let path = sessions::path()?;
        let mut sessions = Sessions::load(&path)?;
        let before = sessions.current.clone();
        let name = if sessions.controllers.contains_key("up") {
            format!("up-{}", testbed.controller.url.rsplit(':').next().unwrap_or_default())
        } else {
            "up".to_owned()
        };
        let session = Session {
            url: testbed.controller.url.clone(),
            fingerprint: testbed.controller.fingerprint.clone(),
            token: testbed.controller.session.token.clone(),
            user: testbed.controller.session.user.name.clone(),
            expires_at: testbed.controller.session.expires_at,
            machines: Some(machines.name.clone()),
            identity: Some(machines),
        };
        sessions.add(&name, session);
        sessions.save(&path)?;
        Ok(SavedSession { name, before })
    }
}

impl Drop for SavedSession {
    fn drop(&mut self) {
        let Ok(path) = sessions::path() else { return };
        let Ok(mut sessions) = Sessions::load(&path) else { return };
        let current = sessions.current.as_deref() == Some(&self.name);
        sessions.remove(&self.name);
        if let Some(before) =
            self.before.take().filter(|before| current && sessions.controllers.contains_key(before))
        {
            sessions.current = Some(before);
        }
        let _ = sessions.save(&path);
    }
}

/// Starts the testbed, waits for its end and stops it.
pub fn execute(args: UpArgs) -> Result<ExitCode, Failure> {
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, stop.clone()).map_err(Failure::system("handle signals"))?;
    }
    let stopped = || stop.load(Ordering::SeqCst);
    let native_libraries = args.allow_native.iter().map(|path| digest_of(path)).collect::<Result<_, _>>()?;
    let folder = args.keep.as_deref().map_or_else(Folder::until_fetched, Folder::named)?;
    let (splayds, _ports) = splayds(&args)?;
    let plan = TestbedPlan {
        splayds,
        listen: args
            .listen
            .or_else(|| earlier_address(&folder.path))
            .unwrap_or((Ipv4Addr::LOCALHOST, 0).into()),
        folder,
        native_libraries,
        local_services: args.network.local_services.clone(),
    };
    let bar = if io::stderr().is_terminal() && args.machines.on.is_none() {
        ProgressBar::new(args.splayds.into())
    } else {
        ProgressBar::hidden()
    };
    bar.set_style(ProgressStyle::with_template("{bar:30} {pos} of {len} splayds").expect("a valid template"));
    let testbed = Testbed::start(plan, stopped, |online| bar.set_position(online as u64));
    bar.finish_and_clear();
    let mut testbed = testbed?;
    let code = if args.exec.is_empty() {
        wait_for_end(&mut testbed, &args, stopped)
    } else {
        run(&mut testbed, &args.exec, &args.identity(), &stop)
    };
    // In a kept folder, local splayds deliver at the next start, and the jobs on machines that have joined can go on.
    if args.keep.is_none() || args.machines.on.is_some() {
        // Another Ctrl-C ends the wait.
        stop.store(false, Ordering::SeqCst);
        if let Err(failure) = testbed.client().and_then(|client| finish_jobs(&client, stopped)) {
            print_status(&format!("cannot wait for the results of running jobs: {failure}"));
        }
    }
    testbed.end();
    code
}

fn digest_of(path: &Path) -> Result<String, Failure> {
    let content = std::fs::read(path).map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    Ok(hex::encode(Sha256::digest(content)))
}

/// The address of the controller when this folder was used last, if it is free: sessions of users stay valid.
fn earlier_address(folder: &Path) -> Option<SocketAddr> {
    let url = std::fs::read_to_string(folder.join("controller/url")).ok()?;
    let address: SocketAddr = url.trim().strip_prefix("https://")?.parse().ok()?;
    // Only --listen opens the controller to other machines.
    (address.ip().is_loopback() && std::net::TcpListener::bind(address).is_ok()).then_some(address)
}

/// Returns the splayds to start, with the ports that they take on this machine.
fn splayds(args: &UpArgs) -> Result<(Splayds, Option<Reservation>), Failure> {
    if let Some(target) = args.machines.on.clone() {
        return Ok((
            Splayds::Remote { target, network: args.network.clone(), seats: Seats::Each(args.seats) },
            None,
        ));
    }
    let (first_port, reservation) = (args.splayds > 0).then(|| ports(args)).transpose()?.unzip();
    let local = LocalSplayds {
        splayds: args.splayds,
        seats: args.seats,
        first_port: first_port.unwrap_or(FIRST_PORT),
    };
    Ok((Splayds::Local(local), reservation))
}

/// Reserves ports for the splayds and returns the first one. Other programs may use some of them: splayds
/// give instances the rest.
fn ports(args: &UpArgs) -> Result<(u16, Reservation), Failure> {
    let command = "another `splay up`";
    let span = |first| ports_of_all(args.splayds, args.seats, first);
    let Some(first) = args.first_port else {
        let reservations = Reservations::open();
        let mut first = FIRST_PORT;
        loop {
            let ports = span(first)?;
            match preflight::refuse_reserved(&reservations, &ports) {
                Ok(()) => return Ok((first, reservations.take(&ports, command)?)),
                // After the greatest port, the next check reports that there is no room.
                Err(Failure::PortsReserved { reserved, .. }) => {
                    first = reserved.ports.end().saturating_add(1)
                }
                Err(failure) => return Err(failure),
            }
        }
    };
    let (ports, reservations) = (span(first)?, Reservations::open());
    preflight::refuse_reserved(&reservations, &ports)?;
    Ok((first, reservations.take(&ports, command)?))
}

fn wait_for_end(
    testbed: &mut Testbed,
    args: &UpArgs,
    stopped: impl Fn() -> bool,
) -> Result<ExitCode, Failure> {
    let session = SavedSession::save(testbed, args.identity())?;
    let (splayds, seats) = (testbed.splayd_count(), testbed.splayd_count() * args.seats as usize);
    print_status(&format!(
        "a testbed of {} with {}; its files are in {}",
        counted(splayds, "splayd"),
        counted(seats, "seat"),
        testbed.folder.path.display()
    ));
    print_status(&format!(
        "you are logged in as its administrator; `splay login` lists this controller as `{}`",
        session.name
    ));
    print_status("try `splay submit chord -n 50 --wait` in another terminal, `splay nodes`, `splay --help`");
    // The command for this login makes its user an administrator, so it goes to a terminal only, never to a
    // log.
    if io::stderr().is_terminal() {
        print_status(&format!(
            "in a browser: {}/#token={}",
            testbed.controller.url, testbed.controller.session.token
        ));
    }
    print_status("press Ctrl-C to stop it");
    print(&format!("{}\n", testbed.controller.url))?;
    let mut is_empty = false;
    while !stopped() {
        testbed.restart_ended()?;
        if args.machines.on.is_some()
            && testbed.splayd_count() == 0
            && !std::mem::replace(&mut is_empty, true)
        {
            print_status("no machine is left; the controller keeps logs and results until Ctrl-C");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    print_status("stopping the testbed");
    Ok(ExitCode::SUCCESS)
}

/// Runs the command of the user, which gets the terminal and Ctrl-C.
fn run(
    testbed: &mut Testbed,
    words: &[String],
    machines: &Identity,
    stop: &AtomicBool,
) -> Result<ExitCode, Failure> {
    let own = std::env::current_exe().ok().and_then(|path| path.parent().map(PathBuf::from));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(own.into_iter().chain(std::env::split_paths(&path))).unwrap_or(path);
    let line = ["sh".to_owned(), "-c".to_owned(), words[0].clone()];
    let words = if words.len() == 1 { &line } else { words };
    let mut child = splay_drivers::system::descriptors::command(&words[0])
        .args(&words[1..])
        .env("PATH", path)
        .envs(testbed.variables())
        .env("SPLAY_MACHINES", &machines.name)
        .env(IDENTITY_VARIABLE, serde_json::to_string(machines).expect("plain data always has a JSON form"))
        .env("SPLAY_UP", &testbed.folder.path)
        .spawn()
        .map_err(|error| Failure::NotFound(format!("cannot run `{}`: {error}", words[0])))?;
    let mut stop_requested = false;
    loop {
        if let Ok(Some(status)) = child.try_wait() {
            use std::os::unix::process::ExitStatusExt as _;
            let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
            return Ok(ExitCode::from(code.clamp(0, 255) as u8));
        }
        if let Err(failure) = testbed.restart_ended() {
            let _ = child.kill();
            let _ = child.wait();
            return Err(failure);
        }
        if stop.load(Ordering::SeqCst) && !std::mem::replace(&mut stop_requested, true) {
            let pid = rustix::process::Pid::from_child(&child);
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
