//! Prepares one machine through its `sh`: checks the system, copies the programs, and starts the agent. The shell gets no text
//! of the user. It may read ahead, so each line waits for the answer to the one before.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crossbeam_channel::Receiver;
use rustix::process::{Pid, Signal, kill_process};
use splay_engines::report::options::shell_line;

use crate::link::{Inbox, Outbox};
use crate::messages::{Hello, Order, Report, STATUS_ORPHANED, last_lines};
use crate::program::Program;
use crate::providers::{Host, start_error};

/// Tells an answer from the output of login scripts.
const MARK: &str = "@splay ";

const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
pub const COPY_TIMEOUT: Duration = Duration::from_secs(600);

/// Time for the tool to print why it ends.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// A jump host drops logins while more than ten are in progress (`MaxStartups`). ssh then names this step.
const DROPPED_LOGIN: &str = "_exchange_identification";
const MAX_LOGINS: u32 = 6;

/// Sets `cache` to a private folder, and removes the programs that were not used for 30 days.
const FIND_CACHE: &str = r#"umask 077; cache=${XDG_CACHE_HOME:-$HOME/.cache}/splay/programs
if ! mkdir -p "$cache" 2>/dev/null || [ ! -O "$cache" ] || [ ! -w "$cache" ]; then
  cache=${TMPDIR:-/tmp}/splay-programs-$(id -u)
  mkdir -p "$cache" && [ -O "$cache" ] && [ ! -L "$cache" ] || { echo "cannot use $cache" >&2; exit 1; }
fi
find "$cache" -mindepth 1 -maxdepth 1 -name 'splay*-*' -mtime +30 -exec rm -rf {} + 2>/dev/null"#;

/// The programs for all machines.
pub struct Installation {
    /// `splay` comes first.
    programs: Vec<Program>,
    /// A lock for each folder of a program. Machines that share a home need only one copy.
    folders: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
}

impl Installation {
    pub fn new(programs: Vec<Program>) -> Installation {
        Installation { programs, folders: Mutex::default() }
    }
}

pub struct Shell {
    tool: Child,
    output: Inbox<ChildStdout>,
    /// Gets the standard error of the tool when that ends.
    errors: Receiver<Vec<u8>>,
}

impl Shell {
    /// Starts the agent on a host. The error is the reason for the user.
    pub fn connect(
        host: &mut Host,
        installation: &Installation,
    ) -> Result<(Shell, Hello, Outbox<Order>), String> {
        let mut logins = 0;
        loop {
            logins += 1;
            let mut shell = Shell::open(host)?;
            let error = match shell.start_agent(host, installation) {
                Ok(hello) => {
                    let orders = Outbox::new(shell.tool.stdin.take().expect("it is a pipe"));
                    return Ok((shell, hello, orders));
                }
                Err(error) => error,
            };
            let reason = shell.close(&error);
            if !reason.contains(DROPPED_LOGIN) || logins == MAX_LOGINS {
                return Err(reason);
            }
            std::thread::sleep(Duration::from_secs(logins.into()).mul_f64(rand::random()));
        }
    }

    fn open(host: &mut Host) -> Result<Shell, String> {
        let started =
            host.command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut tool = started.map_err(|error| start_error(&host.command, &error))?;
        let (sender, errors) = crossbeam_channel::bounded(1);
        let mut pipe = tool.stderr.take().expect("it is a pipe");
        std::thread::spawn(move || {
            let mut text = Vec::new();
            // The text so far is all that there is to report.
            let _ = pipe.read_to_end(&mut text);
            sender.send(text)
        });
        Ok(Shell { output: Inbox::new(tool.stdout.take().expect("it is a pipe")), tool, errors })
    }

    pub fn receive(&mut self) -> io::Result<Report> {
        self.output.receive()
    }

    /// Ends the tool after an error of its connection, and returns the reason for the user.
    pub fn close(mut self, error: &io::Error) -> String {
        drop(self.tool.stdin.take());
        let errors = self.errors.recv_timeout(EXIT_TIMEOUT).or_else(|_| {
            // Signals fail only if the tool has ended.
            let _ = kill_process(Pid::from_child(&self.tool), Signal::TERM);
            self.errors.recv_timeout(EXIT_TIMEOUT)
        });
        let _ = self.tool.kill().and_then(|()| self.tool.wait());
        match last_lines(&errors.unwrap_or_default()) {
            _ if error.kind() != io::ErrorKind::BrokenPipe => error.to_string(),
            lines if lines.is_empty() => "the connection has ended".to_owned(),
            lines => lines,
        }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tool.stdin.as_mut().expect("the agent has not started").write_all(bytes)
    }

    fn answer(&mut self, timeout: Duration) -> io::Result<String> {
        loop {
            if let Some((_, answer)) = String::from_utf8_lossy(&self.output.line(timeout)?).split_once(MARK) {
                return Ok(answer.to_owned());
            }
        }
    }

    /// Executes commands, and returns the first text that they pass to `answer`.
    fn ask(&mut self, commands: &str) -> io::Result<String> {
        // The braces make the shell read all lines before it executes one.
        self.write(format!("{{ answer() {{ echo \"{MARK}$*\"; }}\n{commands}\n}}\n").as_bytes())?;
        self.answer(ANSWER_TIMEOUT)
    }

    fn start_agent(&mut self, host: &Host, installation: &Installation) -> io::Result<Hello> {
        let facts = self.ask(r#"answer "$(uname -sm),$(getconf GNU_LIBC_VERSION 2>/dev/null)""#)?;
        let (system, glibc) = facts.split_once(',').unwrap_or_default();
        for program in &installation.programs {
            program.check(system, glibc).map_err(io::Error::other)?;
        }
        let loader = shell_line(std::slice::from_ref(&installation.programs[0].loader));
        if self.ask(&format!("[ -e {loader} ]; answer $?"))? != "0" {
            return Err(io::Error::other(format!("it has no glibc: {loader} is missing")));
        }
        self.ask(&format!("{FIND_CACHE}; cores= splayd=; answer"))?;
        for program in &installation.programs {
            self.install(program, installation)?;
        }
        let Host { prologue, if_orphaned, .. } = host;
        // The shell removes the folder of an agent that was killed.
        self.ask(&format!(
            r#"{prologue}; folder=$(mktemp -d "${{TMPDIR:-/tmp}}/splay-agent-XXXXXX") || exit; answer
            "$splay" agent "$folder" ${{cores:+"--cores=$cores"}} ${{splayd:+"--splayd=$splayd"}}
            status=$?; rm -rf "$folder"; [ $status != {STATUS_ORPHANED} ] || {if_orphaned}; exit 0"#
        ))?;
        self.output.receive()
    }

    /// Copies a program unless it is there, and puts its path into the variable of its name.
    fn install(&mut self, program: &Program, installation: &Installation) -> io::Result<()> {
        let (Program { name, hash, bytes, .. }, random) = (program, rand::random::<u64>());
        let id = self.ask(&format!(
            r#"folder=$cache/{name}-{hash}; {name}=$folder/{name}; mkdir -p "$folder" && touch "$folder" || exit
            if [ -x "${name}" ]; then answer present; else
              ln -s {random} "$folder/id" 2>/dev/null; answer "$(readlink "$folder/id" || echo {random})"
            fi"#
        ))?;
        if id == "present" {
            return Ok(());
        }
        let lock = installation
            .folders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(id)
            .or_default()
            .clone();
        let _copying = lock.lock();
        let (length, seconds) = (bytes.len(), COPY_TIMEOUT.as_secs());
        // NFS remembers a missing name until its folder changes. A link never replaces a program that runs.
        let state = self.ask(&format!(
            r#"touch "$folder"; if [ -x "${name}" ]; then answer present; else
              part=$folder/part-{random}; answer missing
              timeout {seconds} head -c {length} >"$part" && [ $(wc -c <"$part") = {length} ] && chmod +x "$part" ||
                {{ rm -f "$part"; exit 1; }}
              ln "$part" "${name}" 2>/dev/null || [ -x "${name}" ] || mv "$part" "${name}"; rm -f "$part"; answer
            fi"#
        ))?;
        if state == "missing" {
            self.write(bytes)?;
            self.answer(COPY_TIMEOUT)?;
        }
        Ok(())
    }
}
