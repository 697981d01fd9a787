//! Compares a failing run with the nearest one that passes: the same run without one of its faults.

use std::collections::HashSet;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::faults::Fault;
use splay_overlay_svg::svg::shortened;

use super::group::ROUND;
use super::lines::{MAX_MESSAGE_CHARS, message_text};
use super::trace::{Message, Rerun, Trace};

/// Runs that are tried, each without another rule. A run without a late fault has most in common with the failing one.
const MAX_RUNS: usize = 8;

/// A message that is cut keeps its start, and the text before its difference.
const CONTEXT_CHARS: usize = 20;

/// Returns sentences about the passing run; none if the run fails without each single fault.
pub fn from_passing_run<'a>(
    rerun: &Rerun<'_>,
    failing: &Trace,
    messages: impl Iterator<Item = &'a Message>,
) -> Result<Vec<String>, Failure> {
    let script = rerun.script()?;
    let begin = |index: &usize| script.faults[*index].times().next().map(|(from, _)| from);
    // Other rules name the twins.
    let can_go = |index: &usize| !matches!(script.faults[*index].fault, Fault::Twin(..));
    let mut rules: Vec<usize> = (0..script.faults.len()).filter(can_go).collect();
    rules.sort_by_key(begin);
    for index in rules.into_iter().rev().take(MAX_RUNS) {
        let mut fewer = script.clone();
        let rule = shortened(&fewer.faults.remove(index).to_string(), MAX_MESSAGE_CHARS);
        let (config, _files) = rerun.configure(Some(fewer))?;
        let passing = rerun.follow(config)?;
        if passing.found.is_none() {
            let difference = first_difference(messages, failing, &passing);
            return Ok([format!("without `{rule}` the run passes")].into_iter().chain(difference).collect());
        }
    }
    Ok(Vec::new())
}

/// Describes the first message that has another content or fate in the passing run; else the first that has another time.
fn first_difference<'a>(
    messages: impl Iterator<Item = &'a Message>,
    failing: &Trace,
    passing: &Trace,
) -> Option<String> {
    let seconds = |time: Duration| format!("{:.3} s", time.as_secs_f64());
    let mut later = None;
    for message in messages {
        let (way, text) = (format!("{} > {}", message.from, message.to), message_text(message, &[]));
        let candidates = candidates(message, failing, passing);
        let Some(other) = counterpart(message, failing, passing, &candidates) else {
            let equal = candidates.iter().filter(|other| is_equal(message, other));
            return Some(match equal.min_by_key(|other| other.first_sent.abs_diff(message.first_sent)) {
                Some(other) => format!(
                    "in that run, {way}  {text} is sent at {}, and not at {}",
                    seconds(other.first_sent),
                    seconds(message.first_sent)
                ),
                None if passing.messages.iter().any(|other| is_equal(message, other)) => {
                    format!("in that run, {way}  {text} is not sent again at {}", seconds(message.first_sent))
                }
                None => format!("in that run, {way}  {text} is never sent"),
            });
        };
        match (other.arrives, message.arrives) {
            _ if other.content.text != message.content.text => {
                let [there, here] = around_difference([other, message].map(|one| one.content.to_string()));
                return Some(format!("in that run, {way}  {there} is sent instead of {here}"));
            }
            (Some(at), None) => {
                return Some(format!("in that run, {way}  {text} arrives at {}", seconds(at)));
            }
            (Some(at), Some(here)) if at != here => {
                later.get_or_insert(format!(
                    "in that run, {way}  {text} arrives at {} instead of {}",
                    seconds(at),
                    seconds(here)
                ));
            }
            _ => {}
        }
    }
    later
}

/// Cuts two long texts so that their first difference shows.
fn around_difference(texts: [String; 2]) -> [String; 2] {
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    texts.map(|text| {
        let part = |from, count| text.chars().skip(from).take(count).collect::<String>();
        match common.checked_sub(CONTEXT_CHARS).filter(|from| *from > 2 * CONTEXT_CHARS) {
            Some(from) => shortened(
                &format!("{}…{}", part(0, CONTEXT_CHARS), part(from, usize::MAX)),
                MAX_MESSAGE_CHARS,
            ),
            None => shortened(&text, MAX_MESSAGE_CHARS),
        }
    })
}

/// The messages of its kind in the passing run, without those that the failing run sends besides this one.
fn candidates<'a>(message: &Message, failing: &Trace, passing: &'a Trace) -> Vec<&'a Message> {
    fn identity(message: &Message) -> (Duration, &str) {
        (message.first_sent, &message.content.text)
    }
    let has_kind = |other: &&Message| is_of_kind(message, other);
    let mut besides: HashSet<_> = failing.messages.iter().filter(has_kind).map(identity).collect();
    besides.remove(&identity(message));
    passing.messages.iter().filter(has_kind).filter(|other| !besides.contains(&identity(other))).collect()
}

/// The message of the passing run that stands for one of the failing run: one of its kind at about its time. A message that
/// each run sends once stands for itself at any time.
fn counterpart<'a>(
    message: &Message,
    failing: &Trace,
    passing: &Trace,
    candidates: &[&'a Message],
) -> Option<&'a Message> {
    let is_same = |other: &&Message| is_equal(message, other);
    let mut equal = candidates.iter().copied().filter(is_same);
    if failing.messages.iter().filter(is_same).count() == 1 && equal.clone().count() == 1 {
        return equal.next();
    }
    let distance = |other: &&Message| other.first_sent.abs_diff(message.first_sent);
    // With other values, it has the same cause only if it is sent at the same instant, or answers the same call.
    let call = |one: &Message, trace: &Trace| one.call.map(|call| trace.message(call).content.text.clone());
    let answers_same =
        |other: &&Message| message.call.is_some() && call(message, failing) == call(other, passing);
    let is_related =
        |other: &&Message| is_same(other) || distance(other).as_micros() == 0 || answers_same(other);
    let near = candidates.iter().copied().filter(|other| distance(other) <= ROUND && is_related(other));
    near.min_by_key(|other| (!is_equal(message, other), distance(other), other.sent.abs_diff(message.sent)))
}

fn is_of_kind(one: &Message, other: &Message) -> bool {
    (one.from, one.to, one.kind()) == (other.from, other.to, other.kind())
}

fn is_equal(one: &Message, other: &Message) -> bool {
    is_of_kind(one, other) && one.content.text == other.content.text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_difference_is_not_cut_off() {
        let [one, other] = around_difference([1, 2].map(|last| format!("sync({}{last})", "0, ".repeat(99))));
        assert!(one.starts_with("sync(0, ") && one.ends_with("0, 1)") && other.ends_with("0, 2)"), "{one}");
    }
}
