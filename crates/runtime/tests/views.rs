//! Reports of an instance's global `view` when it ends.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::real::RealDriver;
use splay_model::view::{Link, Peer, RingId, StateValue, View};
use splay_runtime::host::{Event, EventKind, InstanceConfig, InstanceMode, SandboxConfig, WorkerConfig};
use splay_runtime::program::Program;
use splay_runtime::worker::Worker;

/// Runs a program to its end, or stops it when nothing can happen any more. Returns its view, which must be
/// reported before the end.
fn view_in(mode: InstanceMode, source: &str) -> Option<View> {
    let heard: Rc<RefCell<(Option<View>, bool)>> = Rc::default();
    let output = heard.clone();
    let sink = move |report: Event| match report.what {
        EventKind::Viewed { view, .. } => {
            assert!(!output.borrow().1, "after the end");
            assert!(output.borrow_mut().0.replace(*view).is_none(), "twice");
        }
        EventKind::Ended { .. } => output.borrow_mut().1 = true,
        _ => {}
    };
    let config = WorkerConfig { slice: Some(Duration::from_secs(1)) };
    let mut worker = Worker::new(Box::new(RealDriver::new().expect("driver")), config, Box::new(sink));
    let program = Program::from_source("app.lua", source.as_bytes(), None).expect("compiles");
    worker.start(
        1,
        InstanceConfig {
            program: Arc::new(program),
            arguments: Vec::new(),
            job: None,
            mode,
            jit: false,
            compact: false,
            seed: Some(1),
            max_memory_bytes: Some(8 << 20),
        },
    );
    for _ in 0..20 {
        worker.step(Some(Duration::ZERO)).expect("steps");
    }
    drop(worker);
    let (view, ended) = heard.take();
    assert!(ended);
    view
}

fn view(source: &str) -> Option<View> {
    view_in(InstanceMode::Hosted, source)
}

/// Returns the one error of a view that declares `fields`.
fn trouble(fields: &str) -> String {
    let view = view(&format!("events = require 'splay.events' view = {{ {fields} }}")).expect("declared");
    assert_eq!(view.troubles.len(), 1, "{view:?}");
    view.troubles[0].to_string()
}

const WHOLE: &str = r#"
    local near, far = { ip = "10.0.0.1", port = 1, id = 7 }, { ip = "10.0.0.2", port = "2" }
    view = {
        id = function() return "0aff" end,
        size = 2 ^ 16,
        bits = 16,
        links = function() return {
            near, nil, { to = far, label = "l", kind = "k" }, { to = nil, kind = "k" }, "10.0.0.3:3",
            { to = { nil, far, false, near }, kind = "many" }, false, here = near,
        } end,
        parent = function() return nil end,
        label = 42,
        status = true,
        state = { term = 3, leader = near, log = { 1, "b", far }, own = print, [7] = 7 },
    }
"#;

#[test]
fn maps_sets_and_records_in_the_state_are_written_out() {
    let shown = |table: &str| {
        let source = format!("local t = {table} view = {{ state = {{ t = t }} }}");
        match view(&source).expect("declared").state.remove("t") {
            Some(StateValue::Text(text)) => text,
            other => panic!("{table}: {other:?}"),
        }
    };
    assert_eq!(shown("{ b = 'x', a = 1.5, ['c d'] = false }"), r#"{["c d"] = false, a = 1.5, b = "x"}"#);
    assert_eq!(shown("{ [10] = true, [9] = true }"), "{[9] = true, [10] = true}");
    assert_eq!(shown("{ { term = 1 }, { term = 2, to = { 3 } } }"), "{{term = 1}, {term = 2, to = {3}}}");
    assert_eq!(shown("{ [{ ip = '10.0.0.2', port = 7 }] = print }"), "{[10.0.0.2:7] = function}");
    assert_eq!(shown("{} t.t = t"), "{t = {t = {t = {t = {...}}}}}");
    let long = shown("{} for i = 1, 1000 do t[-i] = i end");
    assert!(long.matches('=').count() == 256 && long.ends_with(", ...}"), "{long}");
}

#[test]
fn every_field_is_read() {
    let peer = |n: u16, id| Peer { ip: format!("10.0.0.{n}"), port: n, id };
    let near = || peer(1, Some(RingId::Number(7.0)));
    let link = |to, kind: Option<&str>| Link { to, label: None, kind: kind.map(str::to_owned) };
    let expected = View {
        id: Some(RingId::Digits("0aff".into())),
        size: Some(65_536.0),
        bits: Some(16),
        links: Some(vec![
            link(near(), None),
            Link { label: Some("l".into()), ..link(peer(2, None), Some("k")) },
            link(peer(3, None), None),
            link(peer(2, None), Some("many")),
            link(near(), Some("many")),
            link(near(), None),
        ]),
        parent: Some(None),
        label: Some("42".into()),
        status: Some("true".into()),
        state: BTreeMap::from([
            ("[7]".into(), StateValue::Number(7.0)),
            ("leader".into(), StateValue::Node(near())),
            ("log".into(), {
                let text = StateValue::Text("b".into());
                StateValue::List(vec![StateValue::Number(1.0), text, StateValue::Node(peer(2, None))])
            }),
            ("term".into(), StateValue::Number(3.0)),
        ]),
        troubles: Vec::new(),
    };
    assert_eq!(view(WHOLE), Some(expected.clone()));
    let directory = tempfile::tempdir().expect("a folder");
    let sandbox = SandboxConfig::new(directory.path().to_owned());
    assert_eq!(view_in(InstanceMode::Sandboxed(sandbox), WHOLE), Some(expected));
}

#[test]
fn it_is_read_however_the_instance_ends() {
    let ends = [
        "os.exit(3)",
        "error('bad')",
        "events.run(function() events.exit() end)",
        "events.run(function() os.exit() end)",
        "events.run(function() events.sleep(1000) end)",
        "local t = {} for i = 1, 1e7 do t[i] = {} end",
    ];
    for end in ends {
        let view = view(&format!(
            "events = require 'splay.events' local n = 0 \
             view = {{ label = function() return 'n is ' .. n end, parent = false }} n = n + 1 {end}"
        ));
        let view = view.unwrap_or_else(|| panic!("{end}"));
        assert_eq!((view.label.as_deref(), view.parent), (Some("n is 1"), None), "{end}");
    }
}

#[test]
fn other_globals_called_view_mean_nothing() {
    for source in ["", "view = 3", "view = { { ip = 'x', port = 1 } }", "function view() end"] {
        assert_eq!(view(source), None, "{source}");
    }
    assert_eq!(view_in(InstanceMode::Interpreter, WHOLE), None);
}

#[test]
fn errors_name_their_field_and_other_fields_are_read() {
    let waits = "it waits, which `view` functions aren't allowed to do";
    assert_eq!(trouble("links = function() events.sleep(1) end"), format!("view.links: {waits}"));
    assert_eq!(trouble("links = function() coroutine.yield() end"), format!("view.links: {waits}"));
    assert_eq!(trouble("label = function() os.exit(3) end"), format!("view.label: {waits}"));
    assert_eq!(trouble("id = function() error('oops', 0) end"), "view.id: oops");
    assert_eq!(trouble("id = function() error({}) end"), "view.id: (error object is a table value)");
    assert_eq!(trouble("id = {}"), "view.id: number or text of digits expected, got table");
    assert_eq!(trouble("id = 'xyz'"), "view.id: \"xyz\" is neither a decimal nor a hexadecimal number");
    assert_eq!(trouble("id = -1"), "view.id: -1 is not a ring position");
    assert_eq!(trouble("size = 0"), "view.size: 0 is not a size");
    assert_eq!(trouble("links = 3"), "view.links: table of nodes expected, got number");
    assert_eq!(trouble("links = { {}, {} }"), "view.links: a link is a node, or a table with nodes in `to`");
    assert_eq!(trouble("links = { { ip = 'a' } }"), "view.links: node a needs a `port`");
    assert_eq!(trouble("parent = 7"), "view.parent: node expected, got number");
    let view = view("view = { id = 1, size = true, label = 'x' }").expect("declared");
    assert_eq!((view.id, view.label.as_deref()), (Some(RingId::Number(1.0)), Some("x")));
    assert_eq!(view.troubles[0].to_string(), "view.size: number expected, got boolean");
}

#[test]
fn an_endless_function_is_cut_and_memory_is_limited() {
    let view = view("view = { id = 1, links = function() while true do end end, label = 'x' }");
    let view = view.expect("declared");
    assert_eq!((view.id, view.label), (Some(RingId::Number(1.0)), None));
    let output = view.troubles[0].to_string();
    assert!(output.starts_with("view.links: app.lua:1: ran longer than 1s"), "{output}");
    assert_eq!(trouble("label = function() return ('x'):rep(1e9) end"), "view.label: not enough memory");
}
