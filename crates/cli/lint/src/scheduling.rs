//! Finds code that never gets to run: threads in a program without `events.run`, statements below it, and threads that wait
//! for an event that nobody fires.

use crate::calls::{RPC_MODULES, remote_name};
use crate::tree::{Expr, ExprKind, Position, Stat, StatKind, each_expr, each_stat};
use crate::{Facts, Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    findings.extend(never_run(view));
    findings.extend(below_run(view));
    unfired_events(view, findings);
}

/// Whether a source starts the scheduler.
pub fn runs_threads(facts: &Facts) -> bool {
    let starts = ["run", "loop"].iter().any(|name| facts.first_use("splay.events", name).is_some());
    starts || facts.first_call("splay.test", "run").is_some()
}

/// Finds threads that never run, because the instance ends with its main chunk.
fn never_run(view: &View<'_>) -> Option<Finding> {
    let facts = view.facts;
    if facts.returns || view.program.runs_threads() {
        return None;
    }
    let threads = ["thread", "periodic", "rounds"].map(|name| ("splay.events", name));
    let servers = RPC_MODULES.map(|module| (module, "server"));
    let starters = threads
        .into_iter()
        .chain(servers)
        .chain(["on", "every", "after"].map(|name| ("splay.messages", name)));
    // A file that only starts threads inside its functions may be another program's module.
    let mut uses = facts.members.iter().filter(|(.., at)| facts.unconditional.contains(at));
    let (module, name, at) = uses
        .find(|(module, name, _)| starters.clone().any(|starter| starter == (&module.canonical(), name)))?;
    let message =
        format!("`{}.{name}` has no effect, because the program never calls `events.run`", module.shown());
    let hint = "end the program with `events.run()`";
    Some(Finding::new(*at, FindingKind::NoEventsRun, message, hint))
}

/// `events.run` only returns when all threads have finished, so what follows it comes too late for them.
fn below_run(view: &View<'_>) -> Option<Finding> {
    let called = |stat: &Stat| match &stat.kind {
        StatKind::Call(expr) => view.names.called_library_name(expr.call()?),
        _ => None,
    };
    let is_run =
        |stat: &Stat| matches!(called(stat).as_deref(), Some("splay.events.run" | "splay.events.loop"));
    let body = &view.chunk.body;
    let (above, below) = body.split_at(body.iter().rposition(is_run)? + 1);
    let line = above.last()?.at.line;
    let mut used = Vec::new();
    each_expr(above, |expr| {
        used.extend(expr.global().or_else(|| remote_name(view, expr.call()?)?.text()).map(str::to_owned))
    });
    let is_first_assignment = |name: &str, at: Position| {
        view.facts.assigned.iter().all(|other| other.name != name || other.at >= at)
    };
    let is_needed = |target: &Expr| match &target.kind {
        ExprKind::Global(name) => used.contains(name) && is_first_assignment(name, target.at),
        _ => false,
    };
    let uses = |name: &str| view.facts.first_use("splay.messages", name).is_some();
    let mut is_endless = uses("on") && !uses("close");
    // Without its result, there's no way to stop a periodic function.
    each_stat(above, |stat| is_endless |= called(stat).as_deref() == Some("splay.messages.every"));
    let late = below.iter().find(|stat| match &stat.kind {
        StatKind::Assign(targets, _) if targets.iter().any(is_needed) => true,
        StatKind::Return(_) => false,
        _ => is_endless,
    })?;
    let message = format!(
        "this comes too late: `events.run` on line {line} doesn't return while threads or handlers are active"
    );
    Some(Finding::new(
        late.at,
        FindingKind::AfterEventsRun,
        message,
        "make `events.run` the program's last statement",
    ))
}

/// Finds `events.wait(2)` in a program that only fires events with names.
fn unfired_events(view: &View<'_>, findings: &mut Vec<Finding>) {
    let (mut waits, mut may_fire_numbers) = (Vec::new(), !view.is_whole_program());
    each_expr(&view.chunk.body, |expr| {
        let ExprKind::Call(call) = &expr.kind else { return };
        match (view.names.called_library_name(call).as_deref(), &call.arguments[..]) {
            (Some("splay.events.fire"), [event, ..]) => may_fire_numbers |= event.text().is_none(),
            (Some("splay.events.wait"), [event]) if event.number().is_some() => waits.push(event.at),
            _ => {}
        }
    });
    if !may_fire_numbers {
        let message = "`events.wait` waits for an event, and nothing fires this one";
        let hint = "to wait for a number of seconds, use `events.sleep`";
        findings
            .extend(waits.into_iter().map(|at| Finding::new(at, FindingKind::UnknownEvent, message, hint)));
    }
}
