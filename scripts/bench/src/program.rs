//! Runs a Lua program of this folder with the `splay` command and reads its `BENCH` lines.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

/// Not the default of `splay run`, so that another run does not take the ports.
const FIRST_PORT: &str = "10000";

/// The `splay` binary and the folder for results.
#[derive(Debug)]
pub struct Splay {
    /// The binary.
    binary: PathBuf,
    /// Folder of the Lua programs.
    programs: PathBuf,
    /// Removed at the end.
    runs: PathBuf,
}

/// A line `BENCH name value unit`.
#[derive(Debug, Clone, PartialEq)]
pub struct Metric {
    /// Name.
    pub name: String,
    /// Value.
    pub value: f64,
    /// Unit.
    pub unit: String,
}

/// The results of a simulation.
#[derive(Debug, Clone, Copy)]
pub struct Simulated {
    /// Messages sent.
    pub messages: f64,
    /// Virtual time.
    pub virtual_seconds: f64,
    /// Real time until all instances had started.
    pub start_seconds: f64,
    /// Real time of the whole run.
    pub real_seconds: f64,
    /// Greatest resident memory.
    pub resident_bytes: u64,
}

impl Simulated {
    /// Real time after the start of all instances.
    pub fn running_seconds(&self) -> f64 {
        self.real_seconds - self.start_seconds
    }
}

impl Metric {
    /// Finds the metric in a line of output, after any prefix.
    pub fn parse(line: &str) -> Option<Metric> {
        let (_, rest) = line.split_once("BENCH ")?;
        let mut words = rest.split_whitespace();
        let name = words.next()?.to_owned();
        Some(Metric { name, value: words.next()?.parse().ok()?, unit: words.next()?.to_owned() })
    }
}

impl Splay {
    /// Uses this binary.
    pub fn new(binary: PathBuf) -> anyhow::Result<Splay> {
        let runs = std::env::temp_dir().join(format!("splay-bench-{}", std::process::id()));
        fs::create_dir_all(&runs).with_context(|| format!("create `{}`", runs.display()))?;
        let programs = Path::new(env!("CARGO_MANIFEST_DIR")).join("lua");
        Ok(Splay { binary, programs, runs })
    }

    /// The binary.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The folder for results.
    pub fn runs(&self) -> &Path {
        &self.runs
    }

    /// Path of a Lua file in this folder.
    pub fn program_file(&self, name: &str) -> PathBuf {
        self.programs.join(name)
    }

    /// Makes the command for a program of this folder, or for a path in the checkout.
    fn command(&self, program: &str, options: &[&str], arguments: &[&str]) -> Command {
        let file = if program.contains('/') {
            self.programs.join("../../..").join(program)
        } else {
            self.programs.join(program)
        };
        let mut command = Command::new(&self.binary);
        command
            .arg("run")
            .arg(file)
            .args(["--first-port", FIRST_PORT])
            .args(options)
            .arg("--results")
            .arg(&self.runs)
            .arg("--no-progress");
        if !arguments.is_empty() {
            command.arg("--").args(arguments);
        }
        command.stdin(Stdio::null());
        command
    }

    /// Runs a program to its end and returns its metrics.
    pub fn metrics(
        &self,
        program: &str,
        options: &[&str],
        arguments: &[&str],
    ) -> anyhow::Result<Vec<Metric>> {
        let output = self.command(program, options, arguments).output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let metrics: Vec<Metric> = text.lines().filter_map(Metric::parse).collect();
        if metrics.is_empty() {
            let errors = String::from_utf8_lossy(&output.stderr);
            bail!(
                "`{program}` {arguments:?} ended with {} and printed no metrics\n{text}{errors}",
                output.status
            );
        }
        Ok(metrics)
    }

    /// Simulates a program and returns the results.
    pub fn simulate(&self, program: &str, options: &[&str]) -> anyhow::Result<Simulated> {
        let file = self.programs.join(program);
        let mut child = Command::new(&self.binary)
            .arg("sim")
            .arg(&file)
            .args(options)
            .arg("--results")
            .arg(&self.runs)
            .args(["--no-progress", "--quiet"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let mut resident_bytes = 0;
        let status = loop {
            if let Ok(bytes) = memory(child.id(), "VmHWM:") {
                resident_bytes = bytes;
            }
            match child.try_wait()? {
                Some(status) => break status,
                None => std::thread::sleep(Duration::from_millis(50)),
            }
        };
        let name = file.file_stem().context("a program has a name")?;
        let path = self.runs.join(name).join("latest/simulation.json");
        let text = fs::read(&path).with_context(|| format!("`{program}` ended with {status}"))?;
        let metrics: serde_json::Value = serde_json::from_slice(&text)?;
        let metric = |name: &str| metrics[name].as_f64().with_context(|| format!("no metric `{name}`"));
        Ok(Simulated {
            messages: metric("messages")?,
            virtual_seconds: metric("virtual_seconds")?,
            start_seconds: metric("start_seconds")?,
            real_seconds: metric("real_seconds")?,
            resident_bytes,
        })
    }

    /// Starts a program that runs until it is dropped.
    pub fn start(&self, program: &str, options: &[&str], arguments: &[&str]) -> anyhow::Result<Running> {
        let started = Instant::now();
        let mut child =
            self.command(program, options, arguments).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let stdout = child.stdout.take().expect("it was piped");
        Ok(Running { child, lines: read_lines(stdout), started })
    }
}

impl Drop for Splay {
    fn drop(&mut self) {
        // A folder that stays does no harm.
        let _ = fs::remove_dir_all(&self.runs);
    }
}

/// A running program.
#[derive(Debug)]
pub struct Running {
    child: Child,
    lines: mpsc::Receiver<(Instant, String)>,
    started: Instant,
}

impl Running {
    /// Waits until `count` lines contain `text`. Returns the time from the start to the last of them.
    pub fn wait_for(&mut self, text: &str, count: u32, timeout: Duration) -> anyhow::Result<Duration> {
        let give_up = Instant::now() + timeout;
        let mut found = 0;
        while let Some(rest) = give_up.checked_duration_since(Instant::now()) {
            match self.lines.recv_timeout(rest) {
                Ok((at, line)) if line.contains(text) => {
                    found += 1;
                    if found == count {
                        return Ok(at - self.started);
                    }
                }
                Ok(_) => {}
                Err(mpsc::RecvTimeoutError::Timeout) => break,
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    bail!("the program ended after {found} of {count} lines with `{text}`")
                }
            }
        }
        bail!("only {found} of {count} lines with `{text}` after {} s", timeout.as_secs())
    }

    /// Resident memory of the process in bytes.
    pub fn resident_bytes(&self) -> anyhow::Result<u64> {
        memory(self.child.id(), "VmRSS:")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A memory size of a process in bytes.
pub fn memory(process: u32, name: &str) -> anyhow::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let line =
        status.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name}"))?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib * 1024)
}

fn read_lines(stdout: ChildStdout) -> mpsc::Receiver<(Instant, String)> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if sender.send((Instant::now(), line)).is_err() {
                break;
            }
        }
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_is_found_behind_a_prefix() {
        let metric = Metric::parse("00.012 2| BENCH cpu 3.25 us").unwrap();
        assert_eq!(metric, Metric { name: "cpu".to_owned(), value: 3.25, unit: "us".to_owned() });
        assert_eq!(Metric::parse("BENCH cpu many us"), None);
        assert_eq!(Metric::parse("hello world"), None);
    }
}
