//! `splay sim --verify`: runs a simulation twice and reports the first difference.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use splay_runtime::program::Program;
use splay_simulator::recording::Entry;
use splay_simulator::recording::difference::{Difference, between};

use super::args::SimArgs;
use super::listing::format_entry;
use super::recording;
use crate::failure::{Failure, STATUS_INTERRUPTED, complain};
use crate::interrupt::Interrupt;
use crate::report::options::Options;

/// Two runs of the same simulation differ.
pub const STATUS_DIFFERS: u8 = 9;

/// Additional size of the second run's environment. It moves the stack, so that results that depend on
/// addresses differ.
const PADDING_BYTES: usize = 4321;

/// A temporary folder that is removed when dropped.
pub struct TemporaryFolder(PathBuf);

impl TemporaryFolder {
    pub fn create(what: &str) -> Result<TemporaryFolder, Failure> {
        let name = format!("splay-{what}-{}-{:08x}", std::process::id(), rand::random::<u32>());
        let path = std::env::temp_dir().join(name);
        match std::fs::create_dir_all(&path) {
            Ok(()) => Ok(TemporaryFolder(path)),
            Err(source) => Err(Failure::Write { path, source }),
        }
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // A remaining folder does no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The command that runs one simulation with these options in a process of its own.
pub fn command(options: &Options, runs: &Path) -> Result<Command, Failure> {
    let own = std::env::current_exe().map_err(Failure::Worker)?;
    let mut command = Command::new(own);
    let words = &options.command_line[1..];
    // The application's arguments come last.
    let split = words.iter().position(|word| word == "--").unwrap_or(words.len());
    command.args(&words[..split]).arg("--runs").arg(runs).args(["--quiet", "--no-progress"]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C is for the command that waits, which passes it on once.
    command.process_group(0);
    Ok(command)
}

/// Adds the application's arguments to a complete command.
pub fn with_arguments(mut command: Command, options: &Options) -> Command {
    if !options.arguments.is_empty() {
        command.arg("--").args(&options.arguments);
    }
    command
}

pub fn verify(args: &SimArgs) -> Result<ExitCode, Failure> {
    let options = Options::simulated(args)?;
    // Errors of the application and the network are reported once.
    Program::load(&options.app)?;
    super::options::network(&options)?;
    let temporary = TemporaryFolder::create("verify")?;
    let file = |name: &str| temporary.path().join(format!("{name}.rec"));
    let start = |name: &str| {
        let mut command = command(&options, &temporary.path().join(name))?;
        command.arg("--record").arg(file(name));
        if name == "second" {
            command.env("SPLAY_PADDING", "x".repeat(PADDING_BYTES)).env("TZ", "Asia/Tokyo");
        }
        with_arguments(command, &options).spawn().map_err(Failure::Worker)
    };
    let interrupt = Interrupt::default();
    interrupt.listen(|| {}).map_err(Failure::Worker)?;
    let mut first = start("first")?;
    let mut second = start("second")?;
    let ends = [interrupt.wait(&mut first), interrupt.wait(&mut second)];
    let mut statuses = Vec::new();
    for end in ends {
        statuses.push(end.map_err(Failure::Worker)?.code().unwrap_or(STATUS_INTERRUPTED.into()));
    }
    if statuses.contains(&i32::from(STATUS_INTERRUPTED)) {
        return Ok(ExitCode::from(STATUS_INTERRUPTED));
    }
    let unreadable = |source| Failure::Recording { path: file("second"), source };
    let compare = |results: bool| {
        let read = |name: &str| Ok::<_, Failure>(recording::open(&file(name))?.0);
        let wanted = move |entry: &io::Result<Entry>| match entry {
            Ok(entry) => entry.is_result() == results && !entry.is_note(),
            Err(_) => true,
        };
        between(read("first")?.filter(wanted), read("second")?.filter(wanted)).map_err(unreadable)
    };
    let (common, difference) = compare(false)?;
    // Without another message, a sample can differ, or the numbers of math.random.
    let difference = if difference.is_none() { compare(true)?.1 } else { difference };
    match difference {
        None if statuses[0] != statuses[1] => {
            complain(&format!("the same {common} entries, but exit statuses {statuses:?}"));
            Ok(ExitCode::from(STATUS_DIFFERS))
        }
        None => {
            complain(&format!("twice the same: {common} entries, seed {}", options.seed));
            Ok(ExitCode::from(statuses[0] as u8))
        }
        Some(difference) => {
            complain(&describe_difference(&difference, ["first run", "second run"]));
            Ok(ExitCode::from(STATUS_DIFFERS))
        }
    }
}

/// Formats a difference.
pub fn describe_difference(difference: &Difference, who: [&str; 2]) -> String {
    let sides = [(&difference.earlier, who[0]), (&difference.later, who[1])];
    let first = sides.iter().filter_map(|(entry, _)| entry.as_ref()).min_by_key(|entry| entry.at);
    let place = match first {
        Some(entry) if entry.instance > 0 => {
            format!(" at {:.6} s, instance {}", entry.at as f64 / 1e9, entry.instance)
        }
        Some(entry) => format!(" at {:.6} s", entry.at as f64 / 1e9),
        None => String::new(),
    };
    let mut text = format!("they differ from entry {} on{place}", difference.number);
    for (entry, who) in sides {
        let entry = entry.as_ref().map_or("nothing any more".to_owned(), format_entry);
        text.push_str(&format!("\n  {who:<11} {entry}"));
    }
    if let Some(error) = &difference.unreadable {
        text.push_str(&format!("\n  ({} cannot be read any further: {error})", who[0]));
    }
    text
}
