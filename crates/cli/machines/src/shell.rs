//! Prepares one machine through its `sh`: checks the system, copies the programs, and starts the agent. The shell gets no text
//! of the user. It may read ahead, so each line waits for the answer to the one before.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crossbeam_channel::{Receiver, Sender};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, Signal, kill_process};
use splay_common::shell::shell_line;

use crate::link::{Inbox, Outbox};
use crate::messages::{Hello, Order, Report, STATUS_ORPHANED, last_lines};
use crate::program::Program;
use crate::providers::{Host, start_error};

/// Tells an answer from the output of login scripts.
const MARK: &str = "@splay ";

const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// A copy fails after this time without progress. It's long, because ssh buffers megabytes, which many hosts on a slow link take
/// minutes to receive.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// On a link that carries this many bytes within this time, compressing takes about as long as it saves.
const FAST_LINK: (usize, Duration) = (1 << 20, Duration::from_millis(80));

/// A writable pipe takes this much without blocking.
const PIPE_BYTES: usize = 4096;

/// The width at which `base64` wraps its output.
const BASE64_COLUMNS: usize = 76;

/// Time for the tool to print why it ends.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// By default, a jump host drops logins while ten are in progress (`MaxStartups`).
const MAX_CONCURRENT_LOGINS: usize = 8;

/// A login that takes longer stops holding up the others, because its host is probably down.
const LOGIN_TURN: Duration = Duration::from_secs(10);

/// Other people use the jump host too, and ssh's exit status doesn't distinguish a dropped login from a rejected one. So any failed
/// login is retried, but only a few times, because sites ban addresses with many failures.
const MAX_LOGIN_ATTEMPTS: u32 = 4;

/// Sets `cache` to a private folder in which programs can run, and which has `$program` already or `$needed` kB of room. Removes
/// the programs that were not used for 30 days.
const FIND_CACHE: &str = r#"umask 077; own=splay-programs-$(id -u)
is_usable() {
  mkdir -p "$cache" && [ -O "$cache" ] && [ ! -L "$cache" ] || return
  [ ! -x "$cache/$program" ] || return 0
  trial=$(mktemp "$cache/trial-XXXXXX") || return
  echo '#!/bin/sh' >"$trial" && chmod +x "$trial" && "$trial"; runs=$?; rm -f "$trial"
  set -- $(df -Pk "$cache" | tail -n 1); [ $runs = 0 ] && ! [ "$4" -lt $needed ]
}
case $XDG_CACHE_HOME in /*) caches=$XDG_CACHE_HOME ;; *) caches=$HOME/.cache ;; esac
for cache in "$caches/splay/programs" "${TMPDIR:-/tmp}/$own" "/tmp/$own" "/var/tmp/$own" ""; do
  [ -n "$cache" ] || { echo "~/.cache, TMPDIR, /tmp and /var/tmp are all full, read-only or noexec" >&2; exit 1; }
  if is_usable 2>/dev/null; then break; fi
done
find "$cache" -mindepth 1 -maxdepth 1 \( -name 'splay*-*' -o -name 'controller-*' -o -name 'expired-*' \) \
  -mtime +30 -exec rm -rf {} + 2>/dev/null"#;

/// Creates the agent's `folder`, which holds the instances' files. Syncing a file in memory costs nothing and would distort
/// measurements, so /var/tmp replaces a temporary folder in memory, provided that it's on a disk with 256 MiB free.
const MAKE_FOLDER: &str = r#"is_memory() { case $(stat -f -c %T "$1") in tmpfs | ramfs) ;; *) false ;; esac; }
has_room() { set -- $(df -Pk "$1" | tail -n 1); [ "$4" -ge 262144 ]; }
make_in() { folder=$(mktemp -d "$1/splay-agent-XXXXXX"); }
{ is_memory "${TMPDIR:-/tmp}" && ! is_memory /var/tmp && has_room /var/tmp && make_in /var/tmp; } 2>/dev/null ||
  make_in "${TMPDIR:-/tmp}" || exit"#;

/// The programs for all machines.
pub struct Installation {
    /// `splay` comes first.
    programs: Vec<Program>,
    /// The bytes that were sent so far, and those of all copies that have begun.
    progress: [AtomicU64; 2],
    /// A lock for each folder of a program. Machines that share a home need only one copy.
    folders: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
    /// A semaphore: the channel holds an item for each SSH login in progress.
    logins: (Sender<()>, Receiver<()>),
}

impl Installation {
    pub fn new(programs: Vec<Program>) -> Installation {
        let logins = crossbeam_channel::bounded(MAX_CONCURRENT_LOGINS);
        Installation { programs, progress: Default::default(), folders: Mutex::default(), logins }
    }

    pub fn progress(&self) -> [u64; 2] {
        self.progress.each_ref().map(|bytes| bytes.load(Ordering::Relaxed))
    }
}

pub struct Shell {
    tool: Child,
    output: Inbox<ChildStdout>,
    /// Gets the standard error of the tool when that ends.
    errors: Receiver<Vec<u8>>,
}

/// See [`Shell::download`].
pub struct Download<'a> {
    shell: &'a mut Shell,
    line: VecDeque<u8>,
    is_complete: bool,
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.line.is_empty() && !self.is_complete {
            self.line = STANDARD.decode(self.shell.answer(ANSWER_TIMEOUT)?).map_err(io::Error::other)?.into();
            self.is_complete = self.line.is_empty();
        }
        self.line.read(buffer)
    }
}

impl Shell {
    /// Starts the agent on a host. The error is the reason for the user.
    pub fn connect(
        host: &mut Host,
        installation: &Installation,
        is_first: bool,
    ) -> Result<(Shell, Hello, Outbox<Order>), String> {
        let mut shell = if host.is_ssh {
            Shell::log_in(&mut host.command, installation)?
        } else {
            Shell::open(&mut host.command)?
        };
        match shell.start_agent(host, installation, is_first) {
            Ok(hello) => {
                let orders = Outbox::new(shell.tool.stdin.take().expect("it is a pipe"));
                Ok((shell, hello, orders))
            }
            Err(error) => Err(shell.close(&error)),
        }
    }

    /// Opens a shell that may be behind a jump host, and waits for its first answer.
    fn log_in(command: &mut Command, installation: &Installation) -> Result<Shell, String> {
        let (begin_turn, end_turn) = &installation.logins;
        let mut attempts = 0;
        loop {
            attempts += 1;
            begin_turn.send(()).expect("the installation has the receiver");
            let opened = Shell::open(command).map(|mut shell| {
                let answer = shell.tell("answer").and_then(|()| shell.answer(LOGIN_TURN));
                (shell, answer)
            });
            end_turn.recv().expect("the installation has the sender");
            let (mut shell, mut answer) = opened?;
            if answer.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
                answer = shell.answer(ANSWER_TIMEOUT);
            }
            let Err(error) = answer else { return Ok(shell) };
            let reason = shell.close(&error);
            if error.kind() != io::ErrorKind::BrokenPipe || attempts == MAX_LOGIN_ATTEMPTS {
                return Err(reason);
            }
            std::thread::sleep(Duration::from_secs(attempts.into()).mul_f64(rand::random()));
        }
    }

    pub fn open(command: &mut Command) -> Result<Shell, String> {
        let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut tool = started.map_err(|error| start_error(command, &error))?;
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
        match last_lines(&errors.ok().filter(|text| !text.is_empty()).unwrap_or(self.output.other_line)) {
            _ if error.kind() != io::ErrorKind::BrokenPipe => error.to_string(),
            lines if lines.is_empty() => "the connection has ended".to_owned(),
            lines => lines,
        }
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tool.stdin.as_mut().expect("the agent has not started").write_all(bytes)
    }

    fn copy(&mut self, bytes: &[u8], [sent, total]: &[AtomicU64; 2]) -> io::Result<()> {
        let input = self.tool.stdin.as_mut().expect("the agent has not started");
        let timeout = STALL_TIMEOUT.try_into().expect("it is minutes");
        total.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        for part in bytes.chunks(PIPE_BYTES) {
            if poll(&mut [PollFd::new(input, PollFlags::OUT)], Some(&timeout))? == 0 {
                return Err(io::Error::other(format!(
                    "the copy has made no progress for {} s",
                    STALL_TIMEOUT.as_secs()
                )));
            }
            input.write_all(part)?;
            sent.fetch_add(part.len() as u64, Ordering::Relaxed);
        }
        Ok(())
    }

    fn answer(&mut self, timeout: Duration) -> io::Result<String> {
        loop {
            if let Some((_, answer)) = String::from_utf8_lossy(&self.output.line(timeout)?).split_once(MARK) {
                return Ok(answer.to_owned());
            }
        }
    }

    /// Executes commands, and returns the first text that they pass to `answer`.
    pub fn ask(&mut self, commands: &str) -> io::Result<String> {
        self.tell(commands)?;
        self.answer(ANSWER_TIMEOUT)
    }

    fn tell(&mut self, commands: &str) -> io::Result<()> {
        // The braces make the shell read all lines before it executes one.
        self.write(format!("{{ answer() {{ echo \"{MARK}$*\"; }}\n{commands}\n}}\n").as_bytes())
    }

    /// Executes commands, and returns their output as it arrives. If they fail, reading fails and the shell exits.
    pub fn download(&mut self, commands: &str) -> io::Result<Download<'_>> {
        // dd writes whole lines atomically, so a login script's background job can't print into the middle of one.
        let line_bytes = MARK.len() + BASE64_COLUMNS + 1;
        let block_bytes = PIPE_BYTES / line_bytes * line_bytes;
        self.tell(&format!(
            r#"encode() {{ base64 && echo encoded >&4; }}
            {{ set -- $({{ {{ {commands} && echo done >&4; }} </dev/null | encode |
              sed 's/^/{MARK}/' | dd obs={block_bytes} 2>/dev/null >&3 && echo sent; }} 4>&1); }} 3>&1
            [ $# = 3 ] || exit; answer"#
        ))?;
        Ok(Download { shell: self, line: VecDeque::new(), is_complete: false })
    }

    fn start_agent(&mut self, host: &Host, installation: &Installation, is_first: bool) -> io::Result<Hello> {
        let facts = self.ask(r#"answer "$(uname -sm),$(getconf GNU_LIBC_VERSION 2>/dev/null)""#)?;
        let (system, glibc) = facts.split_once(',').unwrap_or_default();
        for program in &installation.programs {
            program.check(system, glibc).map_err(io::Error::other)?;
        }
        let loader = shell_line(std::slice::from_ref(&installation.programs[0].loader));
        if self.ask(&format!("[ -e {loader} ]; answer $?"))? != "0" {
            return Err(io::Error::other(format!("it has no glibc: {loader} is missing")));
        }
        let programs =
            installation.programs.iter().filter(|program| is_first || program.name != "controller");
        let needed = programs.clone().map(|program| program.bytes.len() / 1024).sum::<usize>();
        let Program { name, hash, .. } = programs.clone().next_back().expect("every machine gets splay");
        self.ask(&format!(
            "needed={needed} program={name}-{hash}/{name}; {FIND_CACHE}; cores= splayd= controller=; answer"
        ))?;
        for program in programs {
            self.install(program, installation)?;
        }
        let Host { prologue, if_orphaned, .. } = host;
        // The shell removes the folder of an agent that was killed.
        self.ask(&format!(
            r#"{prologue}; {MAKE_FOLDER}; answer
            "$splay" agent "$folder" ${{cores:+"--cores=$cores"}} ${{splayd:+"--splayd=$splayd"}} ${{controller:+"--controller=$controller"}}
            status=$?; rm -rf "$folder"; [ $status != {STATUS_ORPHANED} ] || {if_orphaned}; exit 0"#
        ))?;
        self.output.receive()
    }

    fn is_link_fast(&mut self, program: &[u8], installation: &Installation) -> io::Result<bool> {
        let sample = &program[..FAST_LINK.0.min(program.len())];
        self.ask(&format!("answer; head -c {} >/dev/null; answer", sample.len()))?;
        let begun = Instant::now();
        self.copy(sample, &installation.progress)?;
        self.answer(STALL_TIMEOUT).map(|_| begun.elapsed() < FAST_LINK.1)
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
        // NFS remembers a missing name until its folder changes.
        let (sent, unpack) = match &*self.ask(&format!(
            r#"touch "$folder"; [ -x "${name}" ] && answer present || answer "$(command -v gzip)""#
        ))? {
            "present" => return Ok(()),
            "" => (&bytes[..], "cat"),
            _ if self.is_link_fast(bytes, installation)? => (&bytes[..], "cat"),
            _ => (program.gzipped(), "gzip -d"),
        };
        let (length, sent_length) = (bytes.len(), sent.len());
        // A link never replaces a program that runs.
        self.ask(&format!(
            r#"part=$folder/part-{random}; answer
            head -c {sent_length} | {unpack} >"$part" && [ $(wc -c <"$part") = {length} ] && chmod +x "$part" ||
              {{ rm -f "$part"; echo "cannot copy {name} to $cache" >&2; exit 1; }}
            ln "$part" "${name}" 2>/dev/null || [ -x "${name}" ] || mv "$part" "${name}"; rm -f "$part"; answer"#
        ))?;
        self.copy(sent, &installation.progress)?;
        self.answer(STALL_TIMEOUT).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_download_is_exact_despite_other_output_and_fails_with_its_command() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut shell = Shell::open(&mut Command::new("sh")).unwrap();
        shell.ask("while echo Your quota is 91% full; do sleep 0.001; done & chatter=$!; answer").unwrap();
        for length in [0, 1, 57, 48 * 57, 1 << 20] {
            let (sent, mut received) =
                (Vec::from_iter((0..length).map(|_| rand::random::<u8>())), Vec::new());
            std::fs::write(&file, &sent).unwrap();
            shell
                .download(&format!("cat {}", file.path().display()))
                .unwrap()
                .read_to_end(&mut received)
                .unwrap();
            assert!(received == sent, "{length} bytes");
        }
        shell.ask("kill $chatter; answer").unwrap();
        assert!(shell.download("echo half; false").unwrap().read_to_end(&mut Vec::new()).is_err());
    }

    #[test]
    fn old_programs_are_removed_but_unfetched_results_stay() {
        let home = tempfile::tempdir().unwrap();
        let mut shell =
            Shell::open(Command::new("sh").current_dir(&home).env("XDG_CACHE_HOME", home.path())).unwrap();
        let old = "mkdir -p splay/programs; cd splay/programs
            touch -t 200001010000 splay-a splayd-a controller-a expired-a detached-a; touch controller-b";
        let left = shell.ask(&format!("{old}; needed=1 program=none; {FIND_CACHE}; answer *"));
        assert_eq!(left.unwrap(), "controller-b detached-a");
    }
}
