//! Finds code that never gets to run: threads in a program without `events.run`, statements below it, and threads that wait
//! for an event that nobody fires.

use splay_model::similarity::most_similar;

use crate::calls::{RPC_MODULES, remote_name};
use crate::names::Module;
use crate::tree::{Expr, ExprKind, Position, Stat, StatKind, each_expr, each_stat};
use crate::{Facts, Finding, FindingKind, View};

const RUN_MAIN: &str = "end the program with `events.run(main)`";

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    findings.extend(never_run(view));
    findings.extend(unused_main(view).map(|at| {
        let message = "nothing calls `main`, and Lua doesn't run it automatically";
        Finding::new(at, FindingKind::NoEventsRun, message, RUN_MAIN).suspicious()
    }));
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
    if facts.returns || view.program.runs_threads() || view.program.is_dynamic() {
        return None;
    }
    let threads = ["thread", "periodic", "rounds"].map(|name| ("splay.events", name));
    let servers = RPC_MODULES.map(|module| (module, "server"));
    let starters =
        threads.into_iter().chain(servers).chain(["on", "every"].map(|name| ("splay.messages", name)));
    let (at, module, name) =
        starters.filter_map(|(module, name)| Some((facts.first_use(module, name)?, module, name))).min()?;
    let module = Module::Required(module.to_owned());
    let message =
        format!("`{}.{name}` has no effect, because the program never calls `events.run`", module.shown());
    let hint = if unused_main(view).is_some() { RUN_MAIN } else { "end the program with `events.run()`" };
    Some(Finding::new(at, FindingKind::NoEventsRun, message, hint))
}

/// Where the program defines a function `main` that it never mentions again.
fn unused_main(view: &View<'_>) -> Option<Position> {
    let is_main = |expr: &Expr| view.text_of(expr).as_deref() == Some("main");
    let mut is_used = !view.is_whole_program();
    each_expr(&view.chunk.body, |expr| is_used |= is_main(expr) || expr.text() == Some("main"));
    let definition = view.chunk.body.iter().find(|stat| match &stat.kind {
        StatKind::LocalFunction(local, _) => view.chunk.locals[*local].name == "main",
        StatKind::Assign(targets, values) => {
            is_main(&targets[0]) && matches!(values[0].kind, ExprKind::Function(_))
        }
        _ => false,
    });
    definition.filter(|_| !is_used).map(|stat| stat.at)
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

fn unfired_events(view: &View<'_>, findings: &mut Vec<Finding>) {
    let (mut fired, mut awaited, mut fires_others) = (Vec::new(), Vec::new(), !view.is_whole_program());
    each_expr(&view.chunk.body, |expr| {
        let ExprKind::Call(call) = &expr.kind else { return };
        match (view.names.called_library_name(call).as_deref(), call.arguments.first()) {
            (Some("splay.events.fire"), Some(event)) => match event.text() {
                Some(name) => fired.push(name.to_owned()),
                None => fires_others = true,
            },
            (Some("splay.events.wait"), Some(event)) => awaited.push(event.clone()),
            _ => {}
        }
    });
    for event in awaited.iter().filter(|_| !fires_others) {
        // Waiting for an event such as "never" is a way to sleep forever, so only likely mistakes count.
        let hint = match event.text() {
            Some(name) if fired.iter().any(|one| one == name) => None,
            Some(name) => most_similar(name, fired.iter().map(String::as_str))
                .map(|name| format!("did you mean `{name}`?")),
            None => event.number().map(|_| "to wait for a number of seconds, use `events.sleep`".to_owned()),
        };
        let message = "`events.wait` waits for an event, and nothing fires this one";
        let finding = hint.map(|hint| Finding::new(event.at, FindingKind::UnknownEvent, message, hint));
        findings.extend(finding.map(|finding| finding.certain_if(event.number().is_some())));
    }
}
