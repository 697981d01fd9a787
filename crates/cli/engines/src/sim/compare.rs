//! `splay sim --verify`: runs a simulation twice and reports the first difference.

use std::io;
use std::process::ExitCode;

use splay_common::failure::{Failure, STATUS_DIFFERS, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::pool::execute_all;
use splay_common::temporary::TemporaryFolder;
use splay_runtime::program::Program;
use splay_simulator::recording::Entry;
use splay_simulator::recording::difference::{Difference, between};

use super::args::SimArgs;
use super::listing::format_entry;
use super::recording;
use super::saved_failure::SavedFailure;
use super::spec::SimSpec;
use super::task::SimTask;

/// Additional size of the second run's environment. It moves the stack, so that results that depend on
/// addresses differ.
const PADDING_BYTES: usize = 4321;

pub fn verify(args: &SimArgs) -> Result<ExitCode, Failure> {
    let spec = SimSpec::simulated(args)?;
    let saved_failure = SavedFailure::open(&spec)?;
    // Errors of the application and the network are reported once.
    Program::load(&spec.common.app)?;
    super::options::network(&spec)?;
    let temporary = TemporaryFolder::create("verify")?;
    let file = |name: &str| temporary.path().join(format!("{name}.rec"));
    let start = |name: &str| {
        let task = SimTask {
            record: Some(file(name)),
            is_repetition: name == "second",
            ..SimTask::quiet(spec.clone(), &temporary.path().join(name))
        };
        let mut command = task.command()?;
        if name == "second" {
            command.env("SPLAY_PADDING", "x".repeat(PADDING_BYTES)).env("TZ", "Asia/Tokyo");
        }
        Ok(command)
    };
    let interrupt = Interrupt::listen(|| {})?;
    let exits = execute_all(["first", "second"].into_iter().map(start), 2, &interrupt, None)?;
    let statuses: Vec<i32> =
        exits.iter().map(|exit| exit.code().unwrap_or(STATUS_INTERRUPTED.into())).collect();
    if statuses.len() < 2 || statuses.contains(&i32::from(STATUS_INTERRUPTED)) {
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
            print_status(&format!("the same {common} entries, but exit statuses {statuses:?}"));
            Ok(ExitCode::from(STATUS_DIFFERS))
        }
        None => {
            print_status(&format!("both runs are identical: {common} entries, seed {}", spec.seed()));
            if let (Some(failure), 0) = (saved_failure, statuses[0]) {
                failure.explain_pass();
            }
            Ok(ExitCode::from(statuses[0] as u8))
        }
        Some(difference) => {
            print_status(&describe_difference(&difference, ["first run", "second run"]));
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
    let mut text = format!("they first differ at entry {}{place}", difference.number);
    for (entry, who) in sides {
        let entry = entry.as_ref().map_or("no further entry".to_owned(), format_entry);
        text.push_str(&format!("\n  {who:<11} {entry}"));
    }
    if let Some(error) = &difference.unreadable {
        text.push_str(&format!("\n  ({} cannot be read any further: {error})", who[0]));
    }
    text
}
