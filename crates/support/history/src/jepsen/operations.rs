//! Translates Jepsen's operations into those of a model. Anything that we don't understand is an error, because skipping it could
//! make a correct read look wrong.

use super::calls::Call;
use super::syntax::Event;
use super::workload::{keyed_steps, pair, steps};
use super::{ReadError, brief, error};
use crate::value::{NIL, TRUE, items, list};
use crate::{Model, Value};

/// An operation of the model. A call makes at most one, unless it's a drain.
#[derive(Clone)]
pub(super) struct Request<'a> {
    pub(super) call: &'a Call<'a>,
    pub(super) name: &'static str,
    pub(super) object: Option<Value>,
    pub(super) arguments: Vec<Value>,
    /// They only count if the call has succeeded.
    pub(super) results: Vec<Value>,
    /// As for a [`Call`]. The second number orders the operations of one drain.
    pub(super) began: (usize, usize),
    pub(super) ended: (usize, usize),
}

impl<'a> Request<'a> {
    fn new(call: &'a Call<'a>, name: &'static str, arguments: Vec<Value>, results: Vec<Value>) -> Self {
        Request {
            call,
            name,
            object: None,
            arguments,
            results,
            began: (call.began, 0),
            ended: (call.ended, 0),
        }
    }
}

/// Nil is `n` inside a list, and empty by itself.
fn plain(item: &[u8]) -> Value {
    if item == b"n" { NIL.into() } else { item.into() }
}

/// Returns `None` for an operation that can't matter.
pub(super) fn translate<'a>(
    model: Model,
    is_keyed: bool,
    call: &'a Call<'a>,
) -> Result<Option<Request<'a>>, ReadError> {
    if matches!(model, Model::Append | Model::Registers) {
        return translate_transaction(call);
    }
    let function = call.function();
    let is_read = matches!(function, "read" | "get" | "dequeue" | "drain" | "contains");
    // A read without a result may not even name its key.
    let has_key = !call.invocation.value.is_empty() || model == Model::Queue;
    if is_keyed && is_read && call.success().is_none() && !has_key {
        return Ok(None);
    }
    // A write's completion may carry a result instead of repeating the value.
    let event = if is_read || call.invocation.value.is_empty() {
        call.success().unwrap_or(call.invocation)
    } else {
        call.invocation
    };
    let expected = |what: &str| {
        error(event, format!("the value of `{function}` is {}, but must be {what}", brief(&event.value)))
    };
    let (key, value) = match is_keyed {
        true if !call.invocation.key.is_empty() => (Some(call.invocation.key.clone()), event.value.clone()),
        true => {
            let [key, value] = pair(&event.value).ok_or_else(|| expected("a pair of a key and a value"))?;
            if pair(&call.invocation.value).is_some_and(|[asked, _]| asked != key) {
                return Err(contradiction(call, event));
            }
            (Some(plain(key)), plain(value))
        }
        false => (None, event.value.clone()),
    };
    let (name, arguments, results) = match (model, function) {
        (Model::Register, "read" | "get") => ("read", vec![], vec![value]),
        (Model::Register, "write" | "put") => ("write", vec![value], vec![]),
        (Model::Map, "read" | "get") => ("get", vec![], vec![value]),
        (Model::Map, "write" | "put") => ("put", vec![value], vec![]),
        (Model::Map, "delete") => ("delete", vec![], vec![]),
        (Model::Register | Model::Map, "cas") => {
            let change = pair(&value).ok_or_else(|| expected("a pair of the old and the new value"))?;
            ("cas", change.map(plain).to_vec(), vec![TRUE.into()])
        }
        (Model::Set, "add") => ("add", vec![value], vec![]),
        (Model::Set, "remove") => ("remove", vec![value], vec![]),
        (Model::Set, "contains") => {
            let [element, result] =
                pair(&value).ok_or_else(|| expected("a pair of an element and a result"))?;
            ("contains", vec![plain(element)], vec![plain(result)])
        }
        (Model::Set, "read") if !value.is_empty() && items(&value).is_none() => {
            return Err(expected("a set's elements"));
        }
        (Model::Set, "read") => ("read", vec![], vec![value]),
        (Model::Queue, "enqueue") => ("enqueue", vec![value], vec![]),
        (Model::Queue, "dequeue") => ("dequeue", vec![], vec![value]),
        (Model::Queue, "drain") if call.success().is_none() || value.is_empty() => ("drain", vec![], vec![]),
        (Model::Queue, "drain") => {
            let elements = items(&value).ok_or_else(|| expected("a list of elements"))?;
            ("drain", vec![], elements.into_iter().map(plain).collect())
        }
        _ => {
            let problem =
                format!("a {} has no operation `{}`", model.name(), brief(&call.invocation.function));
            return Err(error(call.invocation, problem));
        }
    };
    Ok(Some(match model {
        Model::Map => Request::new(call, name, key.into_iter().chain(arguments).collect(), results),
        _ => Request { object: key, ..Request::new(call, name, arguments, results) },
    }))
}

fn contradiction(call: &Call<'_>, completion: &Event) -> ReadError {
    let Event { value: asked, line, .. } = call.invocation;
    error(
        completion,
        format!(
            "{} doesn't match {}, which was invoked on line {line}",
            brief(&completion.value),
            brief(asked)
        ),
    )
}

/// Independent transactions share no keys, so their own key becomes a part of each step's key.
fn steps_and_key(value: &[u8]) -> Option<(Option<&[u8]>, Vec<[&[u8]; 3]>)> {
    match steps(value) {
        Some(steps) => Some((None, steps)),
        None => keyed_steps(value).map(|(key, steps)| (Some(key), steps)),
    }
}

fn translate_transaction<'a>(call: &'a Call<'a>) -> Result<Option<Request<'a>>, ReadError> {
    let event = call.fullest();
    let Some((outer_key, steps)) = steps_and_key(&event.value) else {
        let wanted = "a list of steps such as [r key value], [w key value] or [append key value]";
        return Err(error(
            event,
            format!("the transaction is {}, but must be {wanted}", brief(&event.value)),
        ));
    };
    let is_same = |(asked, done): (&[&[u8]; 3], &[&[u8]; 3])| {
        asked == done || asked[0] == b"4:read" && asked[..2] == done[..2]
    };
    if let Some((asked_key, asked)) = steps_and_key(&call.invocation.value)
        && (asked_key != outer_key || asked.len() != steps.len() || !asked.iter().zip(&steps).all(is_same))
    {
        return Err(contradiction(call, event));
    }
    let (mut arguments, mut results) = (Vec::new(), Vec::new());
    for [action, key, value] in steps {
        let joined = outer_key.map(|outer_key| list(&[outer_key, key]));
        let step = [action, joined.as_deref().unwrap_or(key), value];
        let is_read = action == b"4:read";
        if !is_read && value == b"n" {
            return Err(error(event, "a transaction can't write nil"));
        }
        if let Some(success) = call.success().filter(|success| is_read && success.value.is_empty()) {
            return Err(error(
                success,
                "the transaction succeeded, but has no `value` with the results of its reads",
            ));
        }
        arguments.push(list(&step[..if is_read { 2 } else { 3 }]));
        results.push(list(&step[..if value == b"n" { 2 } else { 3 }]));
    }
    if arguments.is_empty() {
        return Ok(None);
    }
    Ok(Some(Request::new(call, "txn", arguments, results)))
}
