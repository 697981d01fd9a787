//! Works out which of Jepsen's workloads wrote a history, because the file doesn't say. Several workloads that SPLAY can't check
//! use the same names for their operations as those that it can, and would be accused falsely.

use super::calls::Call;
use super::{ReadError, error};
use crate::Model;
use crate::value::items;

/// Workloads without a model, each with operations that give it away.
const OTHER_WORKLOADS: &[(&str, &[&str])] = &[
    ("bank", &["transfer"]),
    ("counter", &["inc", "incr", "increment", "decr"]),
    ("mutex", &["acquire", "release"]),
    ("unique-ids", &["generate"]),
    ("kafka", &["send", "poll", "subscribe", "assign"]),
    ("broadcast", &["broadcast"]),
    ("causal", &["read-init"]),
    ("dirty-read", &["strong-read"]),
];

pub(super) fn pair(value: &[u8]) -> Option<[&[u8]; 2]> {
    items(value)?.try_into().ok()
}

/// The steps of a transaction, such as `[[:r x nil] [:append y 1]]`.
pub(super) fn steps(value: &[u8]) -> Option<Vec<[&[u8]; 3]>> {
    let step = |step| {
        let [action, key, value]: [&[u8]; 3] = items(step)?.try_into().ok()?;
        let action: &[u8] = match action {
            b"1:r" | b"4:read" => b"4:read",
            b"1:w" | b"5:write" => b"5:write",
            b"6:append" => action,
            _ => return None,
        };
        Some([action, key, value])
    };
    items(value)?.into_iter().map(step).collect()
}

/// With independent keys, each value is a pair of a key and the operation's own value, which is nil when a read begins.
fn reads_a_key(call: &Call<'_>) -> bool {
    matches!(call.function(), "read" | "get" | "dequeue" | "drain")
        && (!call.invocation.key.is_empty()
            || pair(&call.invocation.value).is_some_and(|[_, value]| value == b"n"))
}

/// A transaction with an independent key, such as `[7 [[:r x nil]]]`.
pub(super) fn keyed_steps(value: &[u8]) -> Option<(&[u8], Vec<[&[u8]; 3]>)> {
    let [key, transaction] = pair(value)?;
    Some((key, steps(transaction)?))
}

/// Whether the history is about several sets or queues.
pub(super) fn has_independent_keys(calls: &[Call<'_>]) -> bool {
    calls.iter().any(reads_a_key)
}

pub(super) fn infer_model(calls: &[Call<'_>], has_initial_value: bool) -> Result<Model, ReadError> {
    let model = closest_model(calls)?;
    let Some((workload, call)) = other_workload(calls, model, has_initial_value) else { return Ok(model) };
    let problem = format!(
        "this looks like Jepsen's `{workload}` workload, which SPLAY can't check; if it isn't, pass `--model`"
    );
    Err(error(call.fullest(), problem))
}

fn closest_model(calls: &[Call<'_>]) -> Result<Model, ReadError> {
    fn steps_of<'a>(call: &Call<'a>) -> Option<Vec<[&'a [u8]; 3]>> {
        let value = &call.fullest().value;
        steps(value).or_else(|| Some(keyed_steps(value)?.1))
    }
    let has = |names: &[&str]| calls.iter().any(|call| names.contains(&call.function()));
    if has(&["txn"]) || calls.first().and_then(steps_of).is_some_and(|steps| !steps.is_empty()) {
        let all = || calls.iter().filter_map(steps_of).flatten();
        let is_lists = match all().find(|[action, ..]| *action != b"4:read") {
            Some([action, ..]) => action == b"6:append",
            None => all().any(|[.., value]| value.starts_with(b"l")),
        };
        return Ok(if is_lists { Model::Append } else { Model::Registers });
    }
    if has(&["enqueue", "dequeue", "drain"]) {
        return Ok(Model::Queue);
    }
    if has(&["add"]) {
        return Ok(Model::Set);
    }
    let shows_key = |call: &Call<'_>| match (call.function(), pair(&call.invocation.value)) {
        ("cas", Some([key, change])) if !key.starts_with(b"l") && pair(change).is_some() => true,
        _ => !call.invocation.key.is_empty() || reads_a_key(call),
    };
    if calls.iter().any(shows_key) {
        return Ok(Model::Map);
    }
    let mut writes = calls.iter().filter(|call| matches!(call.function(), "write" | "put")).peekable();
    match writes.peek().copied() {
        Some(first) if writes.all(|call| pair(&call.fullest().value).is_some()) => Err(error(
            first.invocation,
            "these pairs could be a key and a value, or one register's value; pass `--model map` or `--model register`",
        )),
        _ => Ok(Model::Register),
    }
}

/// A workload that fits the history better than the model does, and a call that shows it.
fn other_workload<'a>(
    calls: &'a [Call<'a>],
    model: Model,
    has_initial_value: bool,
) -> Option<(&'static str, &'a Call<'a>)> {
    if matches!(model, Model::Append | Model::Registers) {
        return None;
    }
    for call in calls {
        if let Some((name, _)) = OTHER_WORKLOADS.iter().find(|(_, names)| names.contains(&call.function())) {
            return Some((name, call));
        }
    }
    let is_keyed = model == Model::Map || has_independent_keys(calls);
    let own_value = |call: &Call<'a>| match pair(&call.fullest().value) {
        Some([_, value]) if is_keyed && call.invocation.key.is_empty() => value,
        _ => &call.fullest().value[..],
    };
    let is_read = |call: &&Call<'_>| matches!(call.function(), "read" | "get");
    let has_result = |call: &&Call<'a>| call.success().is_some() && !matches!(own_value(call), b"" | b"n");
    let reads = || calls.iter().filter(is_read).filter(has_result);
    let first = reads().next()?;
    let all_return = |mark: &[u8]| reads().all(|call| own_value(call).starts_with(mark));
    let is_collection = |call: &Call<'a>| matches!(own_value(call), [b'l' | b'd', ..]);
    let is_register = matches!(model, Model::Register | Model::Map);
    // In these workloads, a read returns a collection although nobody writes one.
    let returns_more =
        is_register && !has_initial_value && !calls.iter().any(|call| !is_read(&call) && is_collection(call));
    let has_gaps = |call: &Call<'a>| items(own_value(call)).is_some_and(|items| items.contains(&&b"n"[..]));
    let name = match model {
        Model::Set if all_return(b"i") => "counter",
        // Its reads list a key's subkeys, with nil for those that are missing.
        Model::Set if is_keyed && reads().any(has_gaps) => "sequential",
        _ if returns_more && all_return(b"d") => "bank",
        _ if returns_more && all_return(b"l") => {
            if first.invocation.value.starts_with(b"i") {
                "sequential"
            } else {
                "comments"
            }
        }
        _ => return None,
    };
    Some((name, first))
}
