//! Says what crashes have done to files: which bytes they lost, and what a node had saved last.

use std::path::Path;
use std::time::Duration;

use splay_drivers::disk::{FileLoss, LostChange};
use splay_drivers::driver::FileChange;
use splay_overlay_svg::svg::shortened;
use splay_runtime::codec::benc::skip;
use splay_runtime::text::quote;
use splay_runtime::vm::inspection::data_flow::{Effect, EffectKind, Trigger};

use super::checked::variable_of;
use super::exposed::shown;
use super::lines::MAX_MESSAGE_CHARS;
use super::story::{Remark, Story};
use super::trace::{EventId, Trace};

/// Only the latest losses get lines.
const MAX_LOSSES: usize = 3;

/// Longer data lose their beginning, which is usually a header.
const MAX_SHOWN_BYTES: usize = 48;

/// The number of recent assignments that are shown for a saved state.
const MAX_SAVED_VALUES: usize = 3;

/// One line for each loss. Nodes that lose the same bytes at the same time share a line.
pub fn losses(trace: &Trace, until: Duration) -> Vec<Remark> {
    let mut remarks: Vec<Remark> = Vec::new();
    for (at, node, loss) in trace.losses.iter().filter(|(at, ..)| *at <= until) {
        let text = loss_text(trace, *at, *node, loss);
        match remarks.iter_mut().find(|other| other.at == *at && other.text == text) {
            Some(same) => same.nodes.push(*node),
            None => remarks.push(Remark { at: *at, nodes: vec![*node], text, is_conclusion: false }),
        }
    }
    for remark in &mut remarks {
        let nodes: Vec<String> = remark.nodes.iter().map(u32::to_string).collect();
        let verb = if nodes.len() == 1 { "loses" } else { "lose" };
        remark.text = format!("{} {verb} {}", nodes.join(", "), remark.text);
    }
    if remarks.len() > MAX_LOSSES {
        let omitted = remarks.drain(..remarks.len() - MAX_LOSSES).len();
        remarks[0].text += &format!("; earlier losses not shown: {omitted}");
    }
    remarks
}

fn loss_text(trace: &Trace, at: Duration, node: u32, FileLoss { file, change }: &FileLoss) -> String {
    let name = file.display();
    let range = |offset: u64, bytes: &[u8]| {
        format!("bytes {} to {} of file `{name}`, {}", offset + 1, offset + bytes.len() as u64, quoted(bytes))
    };
    match change {
        LostChange::Unflushed { offset, bytes } => format!("{}: never flushed", range(*offset, bytes)),
        LostChange::Unsynced { offset, bytes } => {
            let last = changes_before(trace, node, at).filter(|(_, _, name, _)| name == file).last();
            let origin = match last {
                Some((effect, FileChange::Write, ..)) => {
                    let time = trace.event(effect.point.activation as usize).at.as_secs_f64();
                    format!("last written at {time:.3} s{}, but ", trace.place_of(effect))
                }
                _ => String::new(),
            };
            format!("{}: {origin}not synced", range(*offset, bytes))
        }
        LostChange::Creation => format!("the new file `{name}`: not synced"),
        LostChange::Rename { from } => {
            format!("the renaming of `{}` to `{name}`: not synced", from.display())
        }
        LostChange::Erasure => format!("the removal or truncation of `{name}`: not synced"),
    }
}

fn quoted(bytes: &[u8]) -> String {
    let omitted = bytes.len().saturating_sub(MAX_SHOWN_BYTES);
    quote(&[if omitted > 0 { "…".as_bytes() } else { b"" }, &bytes[omitted..]].concat())
}

/// A node's changes to its files up to a crash. The restart may follow within the same instant, and is left out.
fn changes_before(
    trace: &Trace,
    node: u32,
    crash: Duration,
) -> impl Iterator<Item = (&Effect, FileChange, &Path, &[u8])> {
    trace.flow.effects.iter().filter_map(move |effect| {
        let EffectKind::File { change, name, tail } = &effect.kind else { return None };
        let event = trace.event(effect.point.activation as usize);
        let is_before = event.at < crash || event.at == crash && event.trigger != Trigger::Start(true);
        (event.instance == node && is_before).then_some((effect, *change, name.as_path(), &tail[..]))
    })
}

/// Shows written bytes as a Lua value if they end in bencode. Lines before it, such as a journal's header, are left out.
fn saved_text(bytes: &[u8]) -> String {
    // A single letter can be bencode, but is more likely text.
    let mut line_starts = (0..bytes.len().saturating_sub(1)).filter(|&at| at == 0 || bytes[at - 1] == b'\n');
    let is_last_value = |&at: &usize| skip(&bytes[at..]).is_ok_and(|length| at + length == bytes.len());
    let Some(start) = line_starts.find(is_last_value) else { return quoted(bytes) };
    let value = shortened(&shown(&bytes[start..]), MAX_MESSAGE_CHARS);
    if start == 0 { value } else { format!("data ending in {value}") }
}

/// Adds a node's last write before a restart, the latest assignments that went into it, and those variables' values afterwards.
pub fn add_last_save(story: &mut Story, trace: &Trace, restart: EventId) {
    let (node, at) = (trace.event(restart).instance, trace.event(restart).at);
    let writes = changes_before(trace, node, at).filter(|(_, change, ..)| *change == FileChange::Write);
    let Some((effect, _, name, bytes)) = writes.last() else { return };
    let event = trace.event(effect.point.activation as usize);
    let text =
        format!("{node} writes {} to file `{}`{}", saved_text(bytes), name.display(), trace.place_of(effect));
    story.add_remark(event.at, node, text);
    // The effect's point is the program's call. A library encodes the data after that, on behalf of the same line.
    let reads = event
        .reads
        .iter()
        .filter(|read| read.instruction <= effect.point.instruction || read.line == effect.line);
    let mut saved: Vec<u32> =
        reads.map(|read| read.write).filter(|&write| trace.write(write).is_state).collect();
    let of_restart = trace
        .flow
        .writes
        .iter()
        .zip(0u32..)
        .filter(|(write, _)| write.is_state && write.point.activation as usize == restart);
    for variable in saved.iter().rev().map(|&write| variable_of(trace.write(write))) {
        let restored = of_restart.clone().filter(|(write, _)| variable.starts_with(&variable_of(write)));
        story.restored.extend(restored.map(|(_, index)| index));
    }
    saved.sort_by_key(|&write| trace.write(write).point.instruction);
    story.writes.extend(saved.iter().rev().take(MAX_SAVED_VALUES));
}
