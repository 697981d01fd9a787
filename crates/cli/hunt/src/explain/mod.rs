//! Explains a violation. `trace.rs` repeats the run and follows its data. `states.rs` finds the changes that a global check
//! objects to, and `verdict.rs` the answers that a judge objects to. `slice.rs` finds the messages and timers behind them,
//! `aftermath.rs` the messages that failed to repair a difference, and `lines.rs` their words. `group.rs` makes one line of a
//! broadcast, or of a round that `rounds.rs` finds. `difference.rs` compares the lines with the nearest run that passes, and
//! `diagram.rs` draws them. `updates.rs` finds the update that a set or counter got wrong, and `files.rs` what a crash has lost.
//! `reads.rs` and `pauses.rs` find the lines that are never left out: the write behind a failing read, and a message that waited.

mod aftermath;
mod changes;
mod checked;
mod diagram;
mod difference;
mod distances;
mod excerpt;
mod exposed;
mod files;
mod group;
mod landmarks;
mod lines;
mod paths;
mod pauses;
mod reads;
mod rounds;
mod routine;
mod slice;
mod states;
mod story;
mod subject;
mod trace;
mod updates;
mod verdict;

use std::sync::Arc;

use splay_common::failure::{Failure, print_status};
use splay_runtime::host::VERDICT;
use splay_runtime::program::Program;
use splay_simulator::EPOCH;
use splay_viewer::explanation::Explanation;

use crate::monitor::{FoundViolation, Judgement};
use splay_engines::sim::spec::SimSpec;
use story::Story;
use trace::{Rerun, Trace};
use verdict::Verdict;

/// A violation in words, and as SVG.
pub struct Explained {
    pub found: FoundViolation,
    pub explanation: Explanation,
    pub picture: String,
}

/// Explains the first violation of a simulation; `None`: it has none.
pub fn explain(
    spec: &SimSpec,
    program: &Arc<Program>,
    judgement: Judgement,
) -> Result<Option<Explained>, Failure> {
    let rerun = Rerun { spec, program, judgement };
    let trace = rerun.trace()?;
    let Some(found) = &trace.found else { return Ok(None) };
    let story =
        match found.difference.as_ref().and_then(|difference| updates::story(&trace, found, difference)) {
            Some(story) => story,
            None if found.kind.reads_exposed_states() => states::story(&rerun, &trace, found)?,
            None => Story::default(),
        };
    let verdict = Verdict::of(&trace, found).filter(|_| found.name == VERDICT);
    let lines = slice::select(&trace, found, story, verdict.as_ref());
    let messages = lines.iter().flat_map(|line| &line.packets).map(|&packet| trace.message(packet));
    // A passing run has its verdict earlier, so the judge's messages always differ.
    let messages =
        messages.filter(|message| verdict.as_ref().is_none_or(|verdict| !verdict.is_of_judge(message)));
    let mut difference = difference::from_passing_run(&rerun, &trace, messages)?;
    difference.extend(backoff_hint(&trace, found));
    if let Some(at) = trace.flow.abandoned_at {
        difference.push(format!(
            "the program computes so much that this explanation ignores its variables after {:.3} s",
            at.saturating_sub(EPOCH).as_secs_f64()
        ));
    }
    let explanation = Explanation { lines, difference };
    let picture = diagram::draw(&spec.name, found, &explanation, &trace);
    Ok(Some(Explained { found: found.clone(), explanation, picture }))
}

/// Tells that TCP can be the reason for a missed deadline, if faults of the network have lasted longer than the time since.
fn backoff_hint(trace: &Trace, found: &FoundViolation) -> Option<String> {
    let mut faults = trace.faults.iter().filter(|fault| !fault.is_of_nodes && !lines::is_single_drop(fault));
    let end = faults.clone().filter_map(|fault| fault.to).max()?;
    let length = end - faults.next()?.from;
    let uses_tcp = trace.messages.iter().any(|message| message.connection.is_some());
    (uses_tcp && found.within.is_some() && found.at < end + length).then(|| {
        format!(
            "the deadline may be too short for TCP, which doubles its timeout after each loss: after {:.0} s of faults, \
             a connection can stay silent for as long again",
            length.as_secs_f64()
        )
    })
}

/// Prints the lines of an explanation.
pub fn print(explanation: &Explanation) {
    if explanation.lines.is_empty() {
        print_status("no message or timer has set the values that the check read");
    } else {
        print_status(&format!("it follows from:\n{}", explanation.texts().join("\n")));
    }
    explanation.difference.iter().for_each(|sentence| print_status(sentence));
}
