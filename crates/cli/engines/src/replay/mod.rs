//! `splay replay`: repeats a recorded simulation, compares it with the recording, and opens a prompt at any
//! moment of it.

mod cancellation;
mod console;
mod evaluate;
mod extract;
mod folder;
mod inspect;
mod notes;
mod other_release;
mod repeat;
mod rerun;
mod restore;
mod server;
mod stepper;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueHint};
use serde::de::IgnoredAny;
use splay_common::failure::{Failure, STATUS_DIFFERS, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt::Interrupt;
use splay_model::quantity::{duration, duration_text};
use splay_report::{CheckReport, EventKind};
use splay_reporters::instance_set::InstanceSet;
use splay_simulator::recording::{EntryKind, Recorder};
use splay_viewer::{PageHead, write_page};

use crate::sim::compare::describe_difference;
use crate::sim::recording::Trailer;
use crate::sim::saved_failure::violation_beside;
use crate::sim::{listing, page_period, recording};
use folder::Found;
pub use repeat::repeat_run;
use rerun::{Setup, run_to, stopped_early};

const EXAMPLES: &str = "\
Examples:
  splay sim chord -n 20 --record chord.rec
      record a run
  splay replay chord.rec
      replay it, and check that it matches the recording
  splay replay chord.rec --until 5s
      stop at that virtual time, and open a prompt
  splay replay chord.rec --until 5s --instance 3 -e 'predecessor' -e ':threads'
      evaluate code without a prompt
  splay replay chord.rec --list --instance 3 --from 2s --to 4s
      print instance 3's messages and output during those two seconds
  splay replay chord.rec --extract chord-files
      write the Lua files, scripts and data that it contains into a new folder
  splay replay chord.rec --page
      watch it in a browser, query its nodes, and try other faults

Virtual time is paused at the prompt. Enter Lua code to run in an instance, or a command:
  :instance N       switch to instance N
  :globals          show its application's globals
  :threads          show its threads, with what each is waiting for, where, and its local variables
  :exposed          show the state that global checks see (check.expose)
  :timers           show its timers
  :sockets          show its sockets
  :flight           show packets in flight to or from it; `:flight all` shows every packet
  :go TIME          advance virtual time by TIME, such as :go 1s
  :next [N] [KIND]  go to the next message or timer, optionally by instance or kind: :next 3 vote
  :back [N] [KIND]  go to the previous one; `:back 2s` rewinds by two seconds
  :until EXPR       continue until a Lua expression is true in the instance: :until term > 3
  :watch EXPR       continue until the expression's value changes
  :time             show the virtual time
  :help             list these commands

Exit status:
  0    the run matches its recording, and any -e code succeeded
  1    the -e code failed
  2    usage error
  3    the recording, or a file that it doesn't contain, is missing, unreadable or changed
  4    the application's file is not valid Lua
  6    --extract: the folder already exists or can't be written
  9    the run differs from its recording, or only the release that made it can repeat it
  130  interrupted";

/// Replay a recorded simulation and inspect it.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES, group = ArgGroup::new("excerpt").args(["list", "page"]))]
pub struct ReplayArgs {
    /// A recording made by `splay sim --record`, or the results folder of a simulation, hunt or exploration.
    ///
    /// If the folder has no recording, SPLAY first simulates the run again.
    #[arg(value_name = "FILE", value_hint = ValueHint::AnyPath)]
    pub file: PathBuf,
    /// Stop at this virtual time and open a prompt.
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with = "list")]
    pub until: Option<Duration>,
    /// Evaluate this code or command instead of opening a prompt; repeatable.
    #[arg(short = 'e', value_name = "CODE", requires = "until", allow_hyphen_values = true)]
    pub code: Vec<String>,
    /// Serve the trace viewer, which can query any instance at any time, or write it to this file.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, num_args = 0..=1, require_equals = true)]
    #[arg(conflicts_with_all = ["until", "list", "instance"])]
    pub page: Option<Option<PathBuf>>,
    /// Run the program saved in the recording, even if you have edited it since.
    #[arg(long)]
    pub saved: bool,
    /// Print the recording's entries without running anything.
    #[arg(long)]
    pub list: bool,
    /// Write the files that the recording contains into this new folder, without running anything.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    #[arg(conflicts_with_all = ["until", "list", "page", "instance", "saved"])]
    pub extract: Option<PathBuf>,
    /// Also print each packet's arrival and cause, and changes to the instances' states.
    ///
    /// This replays the run, unless it was recorded with --page.
    #[arg(long, requires = "list")]
    pub notes: bool,
    /// Instance to open the prompt in, or instances to list, such as 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST")]
    pub instance: Option<InstanceSet>,
    /// List entries, or put messages into the trace viewer, starting at this virtual time.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "excerpt", conflicts_with_all = ["until", "extract"])]
    pub from: Option<Duration>,
    /// List entries, or put messages into the trace viewer, up to this virtual time.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "excerpt", conflicts_with_all = ["until", "extract"])]
    pub to: Option<Duration>,
}

pub fn execute(mut args: ReplayArgs) -> Result<ExitCode, Failure> {
    // A temporary folder must outlive the replay of its recording.
    let mut _temporary = None;
    if args.file.is_dir() {
        match folder::find_recording(&args.file)? {
            Found::Stored(file) => args.file = file,
            Found::Remade(file, folder) => (args.file, _temporary) = (file, Some(folder)),
        }
    }
    if let Some(folder) = &args.extract {
        return extract::write_files(&args.file, folder).map(|()| ExitCode::SUCCESS);
    }
    if args.list {
        return list(&args);
    }
    match &args.page {
        Some(file) => show_page(&args, file.as_deref()),
        None => replay(&args),
    }
}

/// Prints the entries of a recording.
fn list(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let (mut reader, header) = recording::open(&args.file)?;
    // Repeating the run for its notes changes the current folder.
    let verdict = recorded_verdict(&args.file);
    if args.notes && header.notes == Some(false) {
        match notes::with_notes(args) {
            Ok(complete) => reader = complete,
            Err(failure) => {
                print_status(&format!("warning: no notes, because the run cannot be repeated: {failure}"))
            }
        }
    }
    let nanoseconds = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let from = args.from.map_or(0, nanoseconds);
    let to = args.to.map_or(u64::MAX, nanoseconds);
    let mut out = io::BufWriter::new(io::stdout().lock());
    // Notes are not in the order of their times in the file.
    let (mut unsorted, mut packets) = (Vec::new(), 0);
    for entry in reader {
        let entry = entry.map_err(|source| Failure::Recording { path: args.file.clone(), source })?;
        // Samples stand in samples.csv.
        if entry.is_result() && !(args.notes && entry.is_note()) {
            continue;
        }
        if entry.at > to && !args.notes {
            break;
        }
        let is_packet = entry.kind == EntryKind::Packet as u8;
        packets += u64::from(is_packet);
        if !(from..=to).contains(&entry.at)
            || args.instance.as_ref().is_some_and(|set| !set.contains(entry.instance))
        {
            continue;
        }
        let line = if is_packet {
            listing::format_packet_note(&entry, packets)
        } else {
            listing::format_whole_entry(&entry)
        };
        if args.notes {
            unsorted.push((entry.at, line));
        } else {
            writeln!(out, "{line}").map_err(Failure::Output)?;
        }
    }
    unsorted.sort_by_key(|(at, _)| *at);
    unsorted.iter().try_for_each(|(_, line)| writeln!(out, "{line}")).map_err(Failure::Output)?;
    out.flush().map_err(Failure::Output)?;
    if let Some(verdict) = verdict {
        print_status(&verdict);
    }
    Ok(ExitCode::SUCCESS)
}

/// Describes the violation that the recorded run had, without repeating that run.
fn recorded_verdict(recording: &Path) -> Option<String> {
    // Opening a pipe again could wait forever.
    let trailer =
        if recording.is_file() { Trailer::<IgnoredAny>::read(recording).ok().flatten() } else { None };
    let violation = trailer.and_then(|trailer| trailer.violation).or_else(|| violation_beside(recording))?;
    Some(format!("the recorded run violated `{}`: {}", violation.name, violation.message))
}

/// Repeats a run for its page, which is written to `file` or served.
fn show_page(args: &ReplayArgs, file: Option<&Path>) -> Result<ExitCode, Failure> {
    // The run's own folder becomes the current one.
    let file = file.map(std::path::absolute).transpose().map_err(Failure::Output)?;
    let period = page_period(args.from, args.to)?;
    let (setup, header, _folders) = Setup::open(args)?;
    let (spec, program) = setup.run();
    let head = PageHead { served: file.is_none(), period, ..spec.page_head()? };
    let run = repeat_run(&spec, &head, &program, Recorder::checking(setup.reader()?))
        .map_err(|failure| other_release::attribute(&header.version, failure))?;
    if let Some(difference) = run.difference {
        print_status(&other_release::explain(&header.version, &difference));
        return Ok(ExitCode::from(STATUS_DIFFERS));
    }
    run.data.print_omissions();
    match file {
        Some(path) => write_page(&path, &spec.name, &run.data)?,
        None => server::serve(spec, program, run.data, head.period.clone())?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Repeats a run and compares it with the recording.
fn replay(args: &ReplayArgs) -> Result<ExitCode, Failure> {
    let instance = args.instance.as_ref().map_or(1, |set| set.last());
    let verdict = recorded_verdict(&args.file);
    let (setup, header, folders) = Setup::open(args)?;
    if instance > header.instances {
        let text = format!("--instance names instance {instance}, but the run has only {}", header.instances);
        return Err(Failure::Usage(text));
    }
    if let Some(until) = args.until {
        return console::open(setup, until, instance, &header, args.code.clone());
    }
    let limit = setup.limit();
    let mut is_violated = false;
    let (mut simulation, scratch) = setup.begin(move |report| {
        if let EventKind::Checked { check, .. } = &report.what
            && let CheckReport::Violated { name, message, .. } = &**check
            && !is_violated
        {
            is_violated = true;
            print_status(&format!("the run violates `{name}`: {message}"));
        }
    })?;
    let files = folders
        .iter()
        .map(|folder| folder.path().to_owned())
        .chain(scratch.temporary_path())
        .collect::<Vec<_>>();
    let leave = move || {
        // Nothing depends on the folders being gone.
        for folder in &files {
            let _ = std::fs::remove_dir_all(folder);
        }
        print_status("interrupted");
        std::process::exit(STATUS_INTERRUPTED.into());
    };
    let interrupt = Interrupt::listen(leave)?;
    interrupt.set_halt(simulation.worker().halt());
    run_to(&mut simulation, limit)?;
    if interrupt.is_requested() && !simulation.differs() {
        let (entries, at) = (simulation.fingerprint().0, duration_text(simulation.now()));
        print_status(&format!("interrupted; as recorded so far: {entries} entries, {at} of virtual time"));
        drop((scratch, folders));
        // To close thousands of instances would take longer than the user waits.
        std::process::exit(STATUS_INTERRUPTED.into());
    }
    simulation.stop();
    let recorder = simulation.recorder();
    let mut recorder = recorder.borrow_mut();
    let entries = recorder.entries();
    let at = duration_text(simulation.now());
    Ok(match recorder.end_of_check() {
        None => {
            print_status(&format!(
                "as recorded: {entries} entries, {at} of virtual time, seed {}",
                header.seed
            ));
            ExitCode::SUCCESS
        }
        Some(difference) if stopped_early(difference) => {
            print_status(&format!(
                "as recorded up to where the run was stopped: {} entries",
                difference.number - 1
            ));
            ExitCode::SUCCESS
        }
        Some(difference) => {
            print_status(&other_release::explain(
                &header.version,
                &describe_difference(difference, ["recorded", "now"]),
            ));
            if let Some(verdict) = verdict {
                print_status(&verdict);
            }
            ExitCode::from(STATUS_DIFFERS)
        }
    })
}
