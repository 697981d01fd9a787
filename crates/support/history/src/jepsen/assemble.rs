//! Builds a history from the events of a file.

use rustc_hash::{FxHashMap, FxHashSet};

use super::calls::{Kind, pair_events};
use super::drains::expand_drains;
use super::event_order::arrange;
use super::operations::{Request, translate};
use super::syntax::{Event, edn_value};
use super::workload::{has_independent_keys, infer_model};
use super::{HistoryFile, ReadError, ReadOptions, brief, error};
use crate::steps::Step;
use crate::value::{FALSE, TRUE, canonical, items, list};
use crate::{History, Level, Model, Phase, Value};

pub(super) fn assemble(events: &[Event], options: &ReadOptions) -> Result<HistoryFile, ReadError> {
    let (ordered, remark) = arrange(events);
    let calls = pair_events(&ordered)?;
    for event in calls.iter().flat_map(|call| [Some(call.invocation), call.success()]).flatten() {
        if let Some(problem) = &event.unreadable {
            return Err(error(event, problem));
        }
    }
    let named = events
        .iter()
        .find(|event| !event.model.is_empty())
        .and_then(|event| Some((Model::named(&brief(&event.model))?, event)));
    let level = named
        .filter(|(_, event)| !event.level.is_empty())
        .map(|(_, event)| Level::named(&brief(&event.level)).map_err(|problem| error(event, problem)));
    let model = match options.model.or(named.map(|(model, _)| model)) {
        Some(model) => model,
        None => infer_model(&calls, options.initial.is_some())?,
    };
    let initial = match &options.initial {
        Some(text) => initial_values(model, text).map_err(|problem| ReadError { line: 1, problem })?,
        None => Vec::new(),
    };
    let is_keyed = match model {
        Model::Set | Model::Queue => has_independent_keys(&calls),
        _ => model == Model::Map,
    };
    let mut requests = Vec::new();
    for call in &calls {
        requests.extend(translate(model, is_keyed, call)?);
    }
    if model == Model::Queue {
        requests = expand_drains(requests, &initial);
    }
    let mut file = HistoryFile {
        history: History::new(model),
        level: level.transpose()?,
        lines: Vec::new(),
        processes: Vec::new(),
        has_invocations: calls.iter().all(|call| *call.invocation.kind == *b"6:invoke"),
        remark,
    };
    if !initial.is_empty() {
        set_up(&mut file, &requests, &initial);
    }
    add_requests(&mut file, requests)?;
    Ok(file)
}

fn add_requests(file: &mut HistoryFile, requests: Vec<Request<'_>>) -> Result<(), ReadError> {
    let (mut clients, mut sessions) = (FxHashMap::default(), FxHashMap::default());
    let mut phases = Vec::new();
    for (number, Request { call, name, object, arguments, results, began, ended }) in (0..).zip(requests) {
        let Event { process, session, .. } = call.invocation;
        let client = *clients.entry(process).or_insert_with(|| {
            file.processes.push(brief(process));
            file.processes.len() as u32 - 1
        });
        let count = sessions.len() as u32;
        let session = *sessions.entry(if session.is_empty() { process } else { session }).or_insert(count);
        let invocation = Phase::Invoke { name: name.to_owned(), arguments };
        phases.push((began, call.invocation, (client, session, number), invocation, object));
        let Some((event, kind)) = call.completion else { continue };
        let phase = match kind {
            Kind::Ok => Phase::Ok(results),
            Kind::Fail if name == "cas" && *event.mismatch == *TRUE => Phase::Ok(vec![FALSE.into()]),
            Kind::Fail if name == "dequeue" && *event.empty == *TRUE => Phase::Ok(Vec::new()),
            Kind::Fail => Phase::Fail,
            _ => Phase::Info,
        };
        phases.push((ended, event, (client, session, number), phase, None));
    }
    phases.sort_by_key(|(at, ..)| *at);
    for (_, event, (client, session, number), phase, object) in phases {
        file.history
            .add_in_session(client, session, number, phase)
            .map_err(|problem| error(event, problem))?;
        if let Some(object) = object {
            file.history.set_object(&object);
        }
        file.lines.push(event.line);
    }
    Ok(())
}

/// A register's initial value, or the elements of a set, a queue or a list. Nil gives none.
fn initial_values(model: Model, text: &str) -> Result<Vec<Value>, String> {
    let value = edn_value(text).ok_or_else(|| format!("the initial value `{text}` isn't valid EDN"))?;
    if value.is_empty() {
        return Ok(Vec::new());
    }
    if matches!(model, Model::Register | Model::Map | Model::Registers) {
        return Ok(vec![value]);
    }
    match items(&value) {
        Some(elements) if !elements.contains(&&b"n"[..]) => {
            Ok(elements.into_iter().map(Value::from).collect())
        }
        _ => Err(format!("the model `{}` needs a list as its initial value, such as [1 2]", model.name())),
    }
}

/// Begins the history with operations that give every object or key the initial values.
fn set_up(file: &mut HistoryFile, requests: &[Request<'_>], initial: &[Value]) {
    let model = file.history.model();
    let mut keys: Vec<Option<Value>> = Vec::new();
    for request in requests {
        match model {
            Model::Append | Model::Registers => {
                keys.extend(request.arguments.iter().map(|step| Some(Step::read(step)?.key.into())));
            }
            Model::Map => keys.push(request.arguments.first().cloned()),
            _ => keys.push(request.object.clone()),
        }
    }
    let client = file.processes.len() as u32;
    file.processes.push("initial".to_owned());
    let mut known = FxHashSet::default();
    for key in keys.into_iter().filter(|key| known.insert(key.as_ref().map(canonical))) {
        for value in initial {
            let (name, arguments) = match (model, &key) {
                (Model::Map, Some(key)) => ("put", vec![key.clone(), value.clone()]),
                (Model::Append, Some(key)) => ("txn", vec![list(&[b"6:append", key, value])]),
                (Model::Registers, Some(key)) => ("txn", vec![list(&[b"5:write", key, value])]),
                (Model::Set, _) => ("add", vec![value.clone()]),
                (Model::Queue, _) => ("enqueue", vec![value.clone()]),
                _ => ("write", vec![value.clone()]),
            };
            file.history.add_setup(client, name, arguments);
            if let (Model::Set | Model::Queue, Some(object)) = (model, &key) {
                file.history.set_object(object);
            }
            file.lines.extend([0, 0]);
        }
    }
}
