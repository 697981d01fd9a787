//! Finds undefined globals, unknown modules, and unknown members of modules.

use std::collections::{BTreeMap, BTreeSet};

use splay_common::hints::python;
use splay_model::similarity::most_similar;
use splay_runtime::vm::suggest_library;

use crate::names::Module;
use crate::runtime::LUA_MODULES;
use crate::tree::{Position, StatKind};
use crate::versions::{is_function_of_other_version, is_version_dependent};
use crate::{Finding, FindingKind, View, is_library};

const PYTHON_CONSTANTS: [&str; 3] = ["True", "False", "None"];

/// Each search for a similar name compares it with all others, and nobody reads more hints than this.
const MAX_SUGGESTIONS: usize = 50;

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    undefined(view, findings);
    accidental(view, findings);
    modules(view, findings);
    members(view, findings);
}

fn did_you_mean<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<String> {
    most_similar(name, candidates).map(|candidate| format!("did you mean `{candidate}`?"))
}

fn own_variables<'a>(view: &'a View<'_>) -> impl Iterator<Item = &'a str> {
    view.program.globals().chain(view.facts.local_names.iter().map(String::as_str))
}

/// Whether the program tests for a global that someone else may define. A name that looks like one of the program's own
/// variables, or like one of Python's constants, is a mistake instead.
fn is_optional(view: &View<'_>, name: &str) -> bool {
    let is_expected = view.facts.imported.contains(name)
        || is_version_dependent(name)
        || !name.contains(char::is_lowercase);
    let looks_familiar = || {
        PYTHON_CONSTANTS.contains(&name)
            || view.facts.local_names.contains(name)
            || most_similar(name, own_variables(view)).is_some()
    };
    view.facts.tested.contains(name) && (is_expected || !looks_familiar())
}

fn undefined(view: &View<'_>, findings: &mut Vec<Finding>) {
    for (name, at) in &view.facts.reads {
        if view.is_defined(name) || view.facts.optional.contains(at) || is_optional(view, name) {
            continue;
        }
        let instance = view.runtime.scripts.is_none();
        let hint = match name.as_str() {
            "events" | "log" | "misc" | "socket" | "splay" | "coxpcall" if instance => {
                Some("put `require \"splay.base\"` at the top of the file".to_owned())
            }
            _ if instance && is_library(&format!("splay.{name}")) => {
                Some(format!("put `local {name} = require \"splay.{name}\"` at the top of the file"))
            }
            _ if view.facts.local_names.contains(name) && name != "self" => {
                Some("a `local` with this name exists, but it's only visible from its declaration to the end of its block".to_owned())
            }
            _ if findings.len() >= MAX_SUGGESTIONS => None,
            _ => python::global(name).map(str::to_owned).or_else(|| {
                did_you_mean(name, view.runtime.globals.iter().map(String::as_str).chain(own_variables(view)))
            }),
        };
        let message = format!("the global `{name}` is never assigned, so it's always nil");
        let may_be_optional = view.facts.tested.contains(name) && !PYTHON_CONSTANTS.contains(&name.as_str());
        let finding = Finding::with_optional_hint(*at, FindingKind::UndefinedGlobal, message, hint);
        findings.push(if may_be_optional { finding.suspicious() } else { finding });
    }
}

/// The places of the top-level `local` statements of each name, except for copies of the global.
fn top_level_locals<'a>(view: &View<'a>) -> BTreeMap<&'a str, Vec<Position>> {
    let mut places: BTreeMap<&str, Vec<Position>> = BTreeMap::new();
    for stat in &view.chunk.body {
        let StatKind::Local(locals, values) = &stat.kind else { continue };
        for local in locals {
            let name = view.chunk.locals[*local].name.as_str();
            if values.iter().all(|value| value.global() != Some(name)) {
                places.entry(name).or_default().push(stat.at);
            }
        }
    }
    places
}

fn accidental(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut reported = BTreeSet::new();
    let read: BTreeSet<&str> = view.facts.reads.iter().map(|(name, _)| name.as_str()).collect();
    let locals = top_level_locals(view);
    for assigned in view.facts.assigned.iter().filter(|assigned| assigned.in_function && !assigned.function) {
        let name = assigned.name.as_str();
        let meant = view.runtime.globals.contains(name) || view.program.declares(name);
        if meant || !reported.insert(name) {
            continue;
        }
        let later_local = locals.get(name).and_then(|places| places.iter().find(|at| **at > assigned.at));
        if !read.contains(name)
            && let Some(Position { line, .. }) = later_local
        {
            let message =
                format!("this assigns a global, because the local `{name}` isn't declared until line {line}");
            let hint = "move the declaration above this function";
            findings.push(Finding::new(assigned.at, FindingKind::MisspeltGlobal, message, hint));
            continue;
        }
        let message = format!("`{name}` is a global, but it's only assigned inside functions");
        let hint = format!("write `local {name}`, or give it a value at the top level of the file");
        findings.push(Finding::new(assigned.at, FindingKind::AccidentalGlobal, message, hint));
    }
}

fn modules(view: &View<'_>, findings: &mut Vec<Finding>) {
    if view.facts.own_path {
        return;
    }
    for (name, at) in &view.facts.requires {
        // Libraries load their optional dependencies on demand, or under `pcall`.
        let is_needed = view.facts.unconditional.contains(at) || name.starts_with("splay.");
        if is_needed && view.runtime.missing.contains(name) && !view.facts.optional.contains(at) {
            let message = format!("there is no module `{name}`");
            let hint = suggest_library(name).map(|meant| format!("did you mean `{meant}`?"));
            findings.push(Finding::with_optional_hint(*at, FindingKind::UnknownModule, message, hint));
        }
    }
}

/// Members that `restricted_socket.wrap` adds to a socket module.
const WRAPPED: [&str; 3] = ["infos", "limits", "stats"];

/// The instance that answers the linter's questions isn't part of a job, so it can't list these.
const JOB_FIELDS: [&str; 13] = [
    "env",
    "etcd",
    "first",
    "get_live_nodes",
    "list_type",
    "me",
    "name",
    "nodes",
    "on_stop",
    "position",
    "ref",
    "started",
    "total",
];

fn members(view: &View<'_>, findings: &mut Vec<Finding>) {
    // A program that passes `job` to a function, such as `setmetatable`, may give it more fields.
    let job_uses = view.facts.members.iter().filter(|(module, ..)| module.shown() == "job").count();
    let is_job_plain = view.facts.reads.iter().filter(|(name, _)| name == "job").count() <= job_uses;
    for (module, name, at) in &view.facts.members {
        let own = (module.canonical(), name.clone());
        let is_job = own.0 == "job" && is_job_plain && view.runtime.scripts.is_none();
        let is_unknown = view.runtime.absent.contains(&(module.clone(), name.clone()))
            || is_job && !JOB_FIELDS.contains(&name.as_str());
        let absent = is_unknown && !view.program.owns_member(&own);
        // If the program replaces a global, its members are the program's own.
        let replaced = matches!(module, Module::Global(global) if view.program.assigns(global));
        let wrapped = own.0 == "splay.socket" && WRAPPED.contains(&name.as_str());
        // `local kind = math.type` is a way to find out whether the function exists.
        let is_probe = is_function_of_other_version(&own.0, name)
            && view.facts.calls.get(&own).is_none_or(|calls| !calls.contains(at));
        if !absent || is_probe || replaced || wrapped || view.facts.optional.contains(at) {
            continue;
        }
        let message = format!("`{}` has no `{name}`", module.shown());
        let members = view.runtime.members.get(module).into_iter().flatten().map(String::as_str);
        let is_lua = LUA_MODULES.contains(&own.0.as_str());
        let hint = did_you_mean(name, members.chain(JOB_FIELDS.into_iter().filter(|_| is_job)))
            .or_else(|| python::method(name).filter(|_| is_lua).map(str::to_owned))
            .or_else(|| {
                (is_job || is_library(&own.0) && !is_lua)
                    .then(|| format!("`splay doc {}` lists its contents", module.shown()))
            });
        findings.push(Finding::with_optional_hint(*at, FindingKind::UnknownMember, message, hint));
    }
}

#[cfg(test)]
mod tests {
    use splay_reference::catalogue::{catalogue, entries};

    use super::*;

    #[test]
    fn the_fields_of_job_are_the_documented_ones() {
        let catalogue = catalogue();
        let mut documented: Vec<&str> =
            entries(&catalogue).filter_map(|(_, entry)| entry.name.strip_prefix("job.")).collect();
        documented.sort_unstable();
        assert_eq!(documented, JOB_FIELDS);
    }
}
