//! `splay nbd`: an NBD server whose disk is a Lua script, compatible with `nbdkit lua`.

use std::cell::Cell;
use std::fs;
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use clap::{Args, ValueEnum, ValueHint};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use splay_runtime::host::{EndReason, InstanceConfig, InstanceMode, OutputStream};
use splay_runtime::program::Program;
use splay_runtime::standalone::{ProgramOutput, Stopper, run_service};
use tempfile::TempDir;

use crate::tls_options::ServerCertificates;
use crate::{Failure, STATUS_BROKEN, print_status};

const EXAMPLES: &str = "\
Examples:
  echo 'function open() return {} end function get_size() return 2^20 end
    function pread(_, count) return (\"x\"):rep(count) end' > disk.lua
  splay nbd disk.lua                           serve the disk at nbd://localhost:10809
  splay nbd -U disk.sock disk.lua              serve it on a Unix socket
  splay nbd disk.lua --run 'nbdinfo \"$uri\"'    serve it until a command exits
  splay nbd --dump-plugin disk.lua             list the callbacks that the script defines

The script is an unmodified nbdkit Lua plugin that defines open, get_size, pread and any optional
callbacks. To make it a standalone command, start it with `#!/usr/bin/env -S splay nbd`.

The --run command can use the shell variables uri, nbd (in qemu's older format), unixsocket, port
and exportname. When the command exits, `splay nbd` exits with the same status.

Exit status: 0 stopped by Ctrl-C, SIGTERM, SIGHUP or SIGQUIT (with --run, the command's status);
1 the script raised an error or lacks a callback, 2 usage error, 3 a file is missing or unreadable,
4 invalid Lua, 5 the address is in use or unavailable, 130 a callback didn't return after a signal.";

/// Serve a network block device written in Lua.
///
/// Runs the same scripts as `nbdkit lua`, with the full io and os libraries. The server stays in the
/// foreground and writes errors to standard error in nbdkit's format. See docs/services/nbd.md for the
/// differences from nbdkit.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct NbdArgs {
    /// Listen on this Unix socket, which must not exist; `-` creates one in a new folder.
    #[arg(short = 'U', long = "unix", value_name = "SOCKET", conflicts_with = "port", value_hint = ValueHint::FilePath)]
    unix: Option<String>,
    /// Listen on this TCP port (default 10809; 0 picks a free one).
    #[arg(short, long, value_name = "PORT")]
    port: Option<u16>,
    /// Listen on this address instead of 127.0.0.1.
    #[arg(short = 'i', long = "ipaddr", value_name = "ADDRESS")]
    ip: Option<String>,
    /// Reject writes.
    #[arg(short, long = "readonly")]
    readonly: bool,
    /// Run this shell command once clients can connect, and exit when it does.
    #[arg(long, value_name = "COMMAND")]
    run: Option<String>,
    /// Run up to N callbacks concurrently per connection. The script must support this.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    parallel: Option<u16>,
    /// Use this export name in $uri (the server accepts any name).
    #[arg(
        short = 'e',
        long = "exportname",
        visible_alias = "export-name",
        value_name = "NAME",
        default_value = ""
    )]
    export: String,
    /// Encrypt connections: never, if the client asks for it, or always.
    #[arg(long, value_enum, default_value = "off", value_name = "MODE")]
    tls: TlsMode,
    #[command(flatten)]
    certificates: ServerCertificates,
    /// Write the process ID to this file once clients can connect.
    #[arg(short = 'P', long = "pidfile", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pidfile: Option<PathBuf>,
    /// Run the script on this interpreter. SPLAY's libraries and `ffi` need `luajit`.
    #[arg(long, value_name = "VERSION", value_parser = ["5.3", "luajit"], default_value = "5.3")]
    lua: String,
    /// Stop when the parent process exits.
    #[arg(long, hide_short_help = true)]
    exit_with_parent: bool,
    /// Print what the script defines, and exit.
    #[arg(long)]
    dump_plugin: bool,
    /// Log every callback on standard error.
    #[arg(short, long)]
    verbose: bool,
    /// Ignored; accepted for compatibility with nbdkit. The server always runs in the foreground.
    #[arg(short, long, hide_short_help = true)]
    foreground: bool,
    /// Accepted for compatibility with nbdkit: only the newstyle handshake is supported.
    #[arg(short, long, hide = true)]
    newstyle: bool,
    /// Accepted for compatibility with nbdkit: see --parallel.
    #[arg(short, long, value_name = "N", hide = true)]
    threads: Option<u32>,
    /// The script, followed by its `key=value` parameters.
    #[arg(value_name = "SCRIPT [KEY=VALUE]", required = true, num_args = 1.., value_hint = ValueHint::FilePath)]
    script: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum TlsMode {
    Off,
    On,
    Require,
}

/// The registered port of NBD.
const DEFAULT_PORT: u16 = 10_809;

/// The server is a Lua library.
const PROGRAM: &[u8] = b"require(\"splay.nbd.command\").run(arg)";

/// Closes the script's handles and ends the program.
const SHUTDOWN: &str = "require(\"splay.nbd.command\").stop()";

/// Start of the line by which the library reports that clients can connect.
const READY_PREFIX: &[u8] = b"\0ready ";

/// The address of the server.
struct ServerAddress {
    /// Absolute path of the Unix socket.
    path: Option<PathBuf>,
    /// Temporary folder of the socket. Dropping it also removes files that the command of `--run` left there.
    _folder: Option<TempDir>,
    port: u16,
}

impl ServerAddress {
    fn choose(args: &NbdArgs) -> Result<ServerAddress, Failure> {
        let unix = match (&args.unix, args.port, &args.run) {
            (Some(path), ..) => Some(path.as_str()),
            (None, None, Some(_)) if args.ip.is_none() => Some("-"),
            _ => None,
        };
        let port = args.port.unwrap_or(DEFAULT_PORT);
        match unix {
            None => Ok(ServerAddress { path: None, _folder: None, port }),
            Some("-") => {
                let folder = new_folder()?;
                Ok(ServerAddress { path: Some(folder.path().join("socket")), _folder: Some(folder), port: 0 })
            }
            Some(path) => {
                let path = std::path::absolute(path)
                    .map_err(|_| Failure::Usage("-U: an empty name is none of a socket".to_owned()))?;
                Ok(ServerAddress { path: Some(path), _folder: None, port: 0 })
            }
        }
    }

    fn address(&self) -> String {
        match &self.path {
            Some(path) => path.display().to_string(),
            None => self.port.to_string(),
        }
    }

    fn host(args: &NbdArgs) -> String {
        match args.ip.as_deref() {
            None => "localhost".to_owned(),
            Some(ip) if ip.contains(':') => format!("[{ip}]"),
            Some(ip) => ip.to_owned(),
        }
    }

    fn uri(&self, args: &NbdArgs, port: u16) -> String {
        let scheme = if args.tls == TlsMode::Off { "nbd" } else { "nbds" };
        let name = escaped(&args.export);
        match &self.path {
            Some(path) => format!("{scheme}+unix:///{name}?socket={}", escaped(&path.display().to_string())),
            None if port == DEFAULT_PORT && name.is_empty() => {
                format!("{scheme}://{}", ServerAddress::host(args))
            }
            None => {
                let name = if name.is_empty() { name } else { format!("/{name}") };
                format!("{scheme}://{}:{port}{name}", ServerAddress::host(args))
            }
        }
    }

    /// Shell assignments for the command of `--run`.
    fn variables(&self, args: &NbdArgs, port: u16) -> String {
        let path = self.path.as_ref().map(|path| path.display().to_string()).unwrap_or_default();
        let mut nbd = match self.path {
            Some(_) => format!("nbd:unix:{path}"),
            None => format!("nbd:{}:{port}", ServerAddress::host(args)),
        };
        if !args.export.is_empty() {
            nbd.push_str(&format!(":exportname={}", args.export));
        }
        let port = if self.path.is_some() { String::new() } else { port.to_string() };
        let uri = self.uri(args, port.parse().unwrap_or_default());
        [
            ("uri", uri),
            ("nbd", nbd),
            ("unixsocket", path),
            ("port", port),
            ("exportname", args.export.clone()),
        ]
        .iter()
        .map(|(name, value)| format!("{name}={}\n", shlex::try_quote(value).expect("arguments have no NUL")))
        .collect()
    }
}

/// Creates a folder that only this user can enter.
fn new_folder() -> Result<TempDir, Failure> {
    let folder = splay_files::private::temporary_folder(&std::env::temp_dir(), "splay-nbd-");
    folder.map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
}

/// Escapes a part of a URI.
fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The script and its parameters. nbdkit's users write `lua` before the script, or `script=` in front.
fn script(words: &[String]) -> (&str, &[String]) {
    let words = match words {
        [first, rest @ ..] if first == "lua" && !rest.is_empty() && !Path::new("lua").is_file() => rest,
        words => words,
    };
    let first = words[0].as_str();
    (first.strip_prefix("script=").unwrap_or(first), &words[1..])
}

/// The arguments of `splay.nbd.command`.
fn arguments(args: &NbdArgs, server: &ServerAddress) -> Vec<String> {
    let mut options = Vec::new();
    let flags = [
        ("readonly", args.readonly),
        ("dump", args.dump_plugin),
        ("verbose", args.verbose),
        ("verify", args.certificates.verify_peer),
    ];
    options.extend(flags.iter().filter(|(_, on)| *on).map(|(name, _)| (*name).to_owned()));
    options.extend(args.parallel.map(|count| format!("parallel={count}")));
    options.push(format!("lua={}", args.lua));
    match args.tls {
        TlsMode::Off => {}
        TlsMode::On => options.push("tls=on".to_owned()),
        TlsMode::Require => options.push("tls=require".to_owned()),
    }
    let (script, parameters) = script(&args.script);
    let mut words = vec![
        server.address(),
        args.ip.clone().unwrap_or_default(),
        options.join(","),
        args.certificates.folder.display().to_string(),
        script.to_owned(),
    ];
    words.extend_from_slice(parameters);
    words
}

type Running = Arc<Mutex<Option<Child>>>;

/// Starts the command of `--run`. The server stops when the command ends.
fn start(command: &str, variables: &str, running: &Running, stopper: Stopper) -> io::Result<()> {
    let mut child = splay_drivers::system::descriptors::command("sh")
        .arg("-c")
        .arg(format!("{variables}{command}"))
        .stdin(Stdio::inherit())
        .spawn()?;
    let number = child.id();
    // Waiting takes the process's number, because the child itself must stay available for its exit status.
    let (ended, slot) = (child.try_wait()?, running.clone());
    *running.lock().unwrap_or_else(PoisonError::into_inner) = Some(child);
    let wait = move || {
        if ended.is_none() {
            let pid = rustix::process::Pid::from_raw(number.cast_signed());
            let options = rustix::process::WaitIdOptions::EXITED | rustix::process::WaitIdOptions::NOWAIT;
            // `NOWAIT` keeps the exit status for the owner of the child.
            while let Some(pid) = pid
                && let Err(rustix::io::Errno::INTR) =
                    rustix::process::waitid(rustix::process::WaitId::Pid(pid), options)
            {}
        }
        drop(slot);
        stopper.stop();
    };
    thread::Builder::new().name("run".to_owned()).spawn(wait).map(drop)
}

/// The exit status of the command of `--run`, which is terminated if it still runs.
fn status_of(mut child: Child) -> u8 {
    let status = match child.try_wait() {
        Ok(Some(status)) => Ok(status),
        _ => {
            if let Some(pid) = rustix::process::Pid::from_raw(child.id().cast_signed()) {
                let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
            }
            child.wait()
        }
    };
    match status {
        Ok(status) => {
            let signalled = status.signal().map(|signal| 128 + signal);
            status.code().or(signalled).map_or(STATUS_BROKEN, |code| code as u8)
        }
        Err(_) => STATUS_BROKEN,
    }
}

/// Serves until a signal, or until the command of `--run` ends.
pub fn execute(args: NbdArgs) -> Result<ExitCode, Failure> {
    if args.exit_with_parent {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))
            .map_err(|error| Failure::System { action: "watch the parent process", source: error.into() })?;
    }
    // The server's program reads the script, and reports one that is missing.
    let path = PathBuf::from(script(&args.script).0);
    if let Ok(metadata) = path.metadata() {
        splay_files::SizeLimit::LUA.check(metadata.len()).map_err(|source| Failure::Read { path, source })?;
    }
    let server = ServerAddress::choose(&args)?;
    let existed = server.path.as_ref().is_some_and(|path| path.symlink_metadata().is_ok());
    let config = InstanceConfig {
        program: Arc::new(Program::from_source("splay nbd", PROGRAM, Some(PathBuf::from(".")))?),
        arguments: arguments(&args, &server),
        job: None,
        mode: InstanceMode::Hosted,
        jit: true,
        compact: false,
        seed: None,
        max_memory_bytes: None,
    };
    let running = Running::default();
    let start_failure: Cell<Option<Failure>> = Cell::new(None);
    let stopper: Cell<Option<Stopper>> = Cell::new(None);
    let mut line = |stream: OutputStream, line: &[u8]| match line.strip_prefix(READY_PREFIX) {
        Some(port) if stream == OutputStream::Out => {
            let port =
                std::str::from_utf8(port).ok().and_then(|port| port.parse().ok()).unwrap_or(server.port);
            let stopper = stopper.take().expect("set before the program starts");
            let stop = stopper.clone();
            if let Err(failure) = ready(&args, &server, port, &running, stopper) {
                start_failure.set(Some(failure));
                stop.stop();
            }
        }
        _ => write_line(stream, line),
    };
    let mut thread_died = |error: &str| print_status(error);
    let output = ProgramOutput { line: &mut line, thread_died: &mut thread_died };
    let reason = run_service(config, output, SHUTDOWN, |made| stopper.set(Some(made)));
    let reason = reason.map_err(Failure::Worker)?;
    if let Some(path) = server.path.as_ref().filter(|_| !existed) {
        let _ = fs::remove_file(path);
    }
    if let Some(pidfile) = &args.pidfile {
        let _ = fs::remove_file(pidfile);
    }
    if let Some(failure) = start_failure.take() {
        return Err(failure);
    }
    if let Some(child) = running.lock().unwrap_or_else(PoisonError::into_inner).take() {
        return Ok(ExitCode::from(status_of(child)));
    }
    Ok(ExitCode::from(match reason {
        EndReason::Finished | EndReason::Stopped | EndReason::Lost => 0,
        EndReason::Exit(status) => status as u8,
        EndReason::Error(message) => {
            print_status(&message);
            1
        }
        EndReason::Memory => {
            print_status("not enough memory");
            1
        }
    }))
}

/// Handles the library's report that clients can connect.
fn ready(
    args: &NbdArgs,
    server: &ServerAddress,
    port: u16,
    running: &Running,
    stopper: Stopper,
) -> Result<(), Failure> {
    if let Some(pidfile) = &args.pidfile {
        fs::write(pidfile, format!("{}\n", std::process::id()))
            .map_err(|source| Failure::Write { path: pidfile.clone(), source })?;
    }
    match &args.run {
        Some(command) => start(command, &server.variables(args, port), running, stopper)
            .map_err(|source| Failure::System { action: "start the command of --run", source }),
        None => {
            write_line(
                OutputStream::Out,
                format!("{} at {}", script(&args.script).0, server.uri(args, port)).as_bytes(),
            );
            Ok(())
        }
    }
}

fn write_line(stream: OutputStream, line: &[u8]) {
    let line = [line, b"\n"].concat();
    // A server continues without a reader of its output.
    let _ = match stream {
        OutputStream::Out => io::stdout().write_all(&line).and_then(|()| io::stdout().flush()),
        OutputStream::Err => io::stderr().write_all(&line),
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        nbd: NbdArgs,
    }

    fn parsed(words: &[&str]) -> NbdArgs {
        Only::parse_from([&["nbd"], words].concat()).nbd
    }

    #[test]
    fn addresses_in_all_forms() {
        let args = parsed(&["-p", "7", "-e", "a b", "disk.lua"]);
        let server = ServerAddress::choose(&args).unwrap();
        assert_eq!(server.uri(&args, 7), "nbd://localhost:7/a%20b");
        assert!(server.variables(&args, 7).contains("nbd='nbd:localhost:7:exportname=a b'\n"));
        let args = parsed(&["-U", "/x/it's", "--tls", "require", "disk.lua"]);
        let server = ServerAddress::choose(&args).unwrap();
        assert_eq!(server.uri(&args, 0), "nbds+unix:///?socket=/x/it%27s");
        assert!(server.variables(&args, 0).contains("unixsocket=\"/x/it's\"\n"));
        assert!(server.variables(&args, 0).contains("port=''\n"));
    }

    #[test]
    fn a_command_gets_a_socket_of_its_own() {
        let args = parsed(&["disk.lua", "--run", "true"]);
        let server = ServerAddress::choose(&args).unwrap();
        let folder = server.path.as_ref().unwrap().parent().unwrap().to_owned();
        assert!(folder.is_dir());
        drop(server);
        assert!(!folder.exists());
    }

    #[test]
    fn scripts_as_nbdkit_takes_them() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(script(&words("lua d.lua a=1")), ("d.lua", &words("a=1")[..]));
        assert_eq!(script(&words("script=d.lua")), ("d.lua", &[][..]));
        assert_eq!(script(&words("d.lua a=1 b=2")), ("d.lua", &words("a=1 b=2")[..]));
    }
}
