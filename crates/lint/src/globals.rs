//! Finds undefined globals, unknown modules, and unknown members of modules.

use splay_model::similarity::most_similar;
use splay_runtime::vm::suggest_library;

use crate::names::Module;
use crate::runtime::LUA_MODULES;
use crate::{Finding, FindingKind, View, is_library};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    undefined(view, findings);
    accidental(view, findings);
    modules(view, findings);
    members(view, findings);
}

fn did_you_mean<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<String> {
    most_similar(name, candidates).map(|candidate| format!("did you mean `{candidate}`?"))
}

fn undefined(view: &View<'_>, findings: &mut Vec<Finding>) {
    if view.program.is_dynamic() {
        return;
    }
    for (name, at) in &view.facts.reads {
        if view.is_defined(name) || view.facts.tested.contains(name) || view.facts.optional.contains(at) {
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
            _ => {
                let known = view.runtime.globals.iter().map(String::as_str);
                let assigned = view.program.globals();
                let locals = view.facts.local_names.iter().map(String::as_str);
                did_you_mean(name, known.chain(assigned).chain(locals)).or_else(|| {
                    let local = view.facts.local_names.contains(name);
                    local.then(|| "a `local` of that name is not in scope here".to_owned())
                })
            }
        };
        let message = format!("the global `{name}` is read and never assigned: it is nil");
        findings.push(Finding { at: *at, code: FindingKind::UndefinedGlobal, message, hint });
    }
}

fn accidental(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut reported = std::collections::BTreeSet::new();
    for assigned in view.facts.assigned.iter().filter(|assigned| assigned.in_function && !assigned.function) {
        let name = assigned.name.as_str();
        let meant = view.runtime.globals.contains(name) || view.program.declares(name);
        if meant || !reported.insert(name) {
            continue;
        }
        let message = format!("`{name}` is a global that only functions assign");
        let hint = format!("write `local {name}`, or give it a value at the top level of the file");
        findings.push(Finding {
            at: assigned.at,
            code: FindingKind::AccidentalGlobal,
            message,
            hint: Some(hint),
        });
    }
}

fn modules(view: &View<'_>, findings: &mut Vec<Finding>) {
    if view.facts.own_path {
        return;
    }
    for (name, at) in &view.facts.requires {
        if view.runtime.missing.contains(name) && !view.facts.optional.contains(at) {
            let message = format!("there is no module `{name}`");
            let hint = suggest_library(name).map(|meant| format!("did you mean `{meant}`?"));
            findings.push(Finding { at: *at, code: FindingKind::UnknownModule, message, hint });
        }
    }
}

/// Members that `restricted_socket.wrap` adds to a socket module.
const WRAPPED: [&str; 3] = ["infos", "limits", "stats"];

fn members(view: &View<'_>, findings: &mut Vec<Finding>) {
    for (module, name, at) in &view.facts.members {
        let own = (module.canonical(), name.clone());
        let absent =
            view.runtime.absent.contains(&(module.clone(), name.clone())) && !view.program.owns_member(&own);
        // If the program replaces a global, its members are the program's own.
        let replaced = matches!(module, Module::Global(global) if view.program.assigns(global));
        let wrapped = own.0 == "splay.socket" && WRAPPED.contains(&name.as_str());
        if !absent || replaced || wrapped || view.facts.optional.contains(at) {
            continue;
        }
        let message = format!("`{}` has no `{name}`", module.shown());
        let members = view.runtime.members.get(module);
        let hint = did_you_mean(name, members.into_iter().flatten().map(String::as_str)).or_else(|| {
            let documented = is_library(&own.0) && !LUA_MODULES.contains(&own.0.as_str());
            documented.then(|| format!("`splay doc {}` tells what it has", module.shown()))
        });
        findings.push(Finding { at: *at, code: FindingKind::UnknownMember, message, hint });
    }
}
