//! Pairs each invocation in a Jepsen history with its completion.

use rustc_hash::FxHashMap;

use super::syntax::Event;
use super::{ReadError, brief, error};
use crate::Value;
use crate::value::text;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

pub(super) struct Call<'a> {
    pub(super) invocation: &'a Event,
    pub(super) completion: Option<(&'a Event, Kind)>,
    /// Its invocation and its completion are sorted by these numbers. Those of consecutive events differ by 2.
    pub(super) began: usize,
    pub(super) ended: usize,
}

impl<'a> Call<'a> {
    pub(super) fn success(&self) -> Option<&'a Event> {
        self.completion.filter(|(_, kind)| *kind == Kind::Ok).map(|(event, _)| event)
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.completion, Some((_, Kind::Fail)))
    }

    /// The event that says most about the operation.
    pub(super) fn fullest(&self) -> &'a Event {
        self.success().filter(|event| !event.value.is_empty()).unwrap_or(self.invocation)
    }

    /// Empty unless `f` is a name.
    pub(super) fn function(&self) -> &'a str {
        text(&self.invocation.function).and_then(|name| std::str::from_utf8(name).ok()).unwrap_or("")
    }
}

pub(super) fn pair_events<'a>(events: &[&'a Event]) -> Result<Vec<Call<'a>>, ReadError> {
    let mut of_clients = Vec::new();
    for &event in events {
        let kind = match &event.kind[..] {
            b"6:invoke" => Kind::Invoke,
            b"2:ok" => Kind::Ok,
            b"4:fail" => Kind::Fail,
            b"4:info" => Kind::Info,
            other => {
                return Err(error(
                    event,
                    format!("`type` is {}, but must be invoke, ok, fail or info", brief(other)),
                ));
            }
        };
        if event.process.is_empty() {
            return Err(error(event, "the operation has no `process`"));
        }
        of_clients.push((event, kind));
    }
    let has_invocations = of_clients.iter().any(|(_, kind)| *kind == Kind::Invoke);
    let mut calls: Vec<Call<'_>> = Vec::new();
    let mut latest: FxHashMap<&Value, usize> = FxHashMap::default();
    for (at, (event, kind)) in (1..).zip(of_clients) {
        let previous = latest.get(&event.process).map(|&index| &mut calls[index]);
        let is_client = event.process.starts_with(b"i") && !event.process.starts_with(b"i-");
        let call = match (previous, kind) {
            (Some(open @ Call { completion: None, .. }), _) => {
                let (process, line) = (brief(&event.process), open.invocation.line);
                if kind == Kind::Invoke {
                    return Err(error(
                        event,
                        format!(
                            "process {process} hasn't completed the operation that it invoked on line {line}"
                        ),
                    ));
                }
                if !event.function.is_empty() && event.function != open.invocation.function {
                    return Err(error(
                        event,
                        format!(
                            "process {process} invoked `{}` on line {line}, but completes `{}`",
                            brief(&open.invocation.function),
                            brief(&event.function)
                        ),
                    ));
                }
                (open.completion, open.ended) = (Some((event, kind)), 2 * at);
                continue;
            }
            (_, Kind::Invoke) => Call { invocation: event, completion: None, began: 2 * at, ended: 0 },
            // A nemesis under another name.
            (_, Kind::Info) if !is_client => continue,
            // Some files only list completions. All we know is that a process does one thing at a time.
            (previous, _) if !has_invocations => {
                let began = previous.map_or(0, |previous| previous.ended + 1);
                Call { invocation: event, completion: Some((event, kind)), began, ended: 2 * at }
            }
            _ => {
                return Err(error(
                    event,
                    format!(
                        "process {} completes an operation that it hasn't invoked",
                        brief(&event.process)
                    ),
                ));
            }
        };
        latest.insert(&event.process, calls.len());
        calls.push(call);
    }
    Ok(calls)
}
