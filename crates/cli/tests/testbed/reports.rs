//! The results folder of a job has the same content as that of a local run, whatever the program prints.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

pub const SUBMIT: &str = "splay submit app.lua --wait --kill-on-exit --quiet --no-progress --results runs";

const PRELUDE: &str = r#"require "splay.base"
local check, measure = require "splay.check", require "splay.measure"
"#;

pub fn program(body: &str) -> Workspace {
    Workspace::with(&format!("{PRELUDE}events.run(function()\n{body}\nend)"))
}

/// Runs app.lua as a job on two splayds.
pub fn submit(workspace: &Workspace, options: &str) -> Outcome {
    inside(workspace, 2, &format!("{SUBMIT} {options}"))
}

fn events(workspace: &Workspace) -> Vec<Value> {
    workspace.result("events.jsonl").lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// A field of all events of one kind.
pub fn fields(workspace: &Workspace, kind: &str, field: &str) -> Vec<Value> {
    events(workspace)
        .iter()
        .filter(|event| event["event"] == kind)
        .map(|event| event[field].clone())
        .collect()
}

/// The rows of a table without their first column, which is the time.
pub fn rows(workspace: &Workspace, name: &str) -> Vec<String> {
    let table = workspace.result(name);
    table.lines().skip(1).map(|row| row.split_once(',').expect(row).1.to_owned()).collect()
}

/// Everything in a results folder that must not depend on the engine.
fn shape(workspace: &Workspace) -> Value {
    let names = std::fs::read_dir(workspace.folder_of_results()).unwrap();
    let mut files: BTreeSet<String> =
        names.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    for of_one_engine in ["simulation.json", "machines.csv", "hosts.json", "files"] {
        files.remove(of_one_engine);
    }
    let tables = files.iter().filter(|name| name.ends_with(".csv"));
    let columns: Vec<String> =
        tables.map(|name| workspace.result(name).lines().next().unwrap().to_owned()).collect();
    let mut kinds = BTreeSet::new();
    for event in events(workspace) {
        let keys: Vec<&String> = event.as_object().unwrap().keys().collect();
        kinds.insert(format!("{} {keys:?}", event["event"]));
    }
    let mut samples = rows(workspace, "samples.csv");
    samples.sort();
    let mut greetings = (0, 0);
    for row in rows(workspace, "traffic.csv") {
        if let ["", "hello", messages, bytes] = row.split(',').collect::<Vec<_>>()[..] {
            greetings =
                (greetings.0 + messages.parse::<u64>().unwrap(), greetings.1 + bytes.parse::<u64>().unwrap());
        }
    }
    let summary = workspace.summary();
    let keys = summary.as_object().unwrap().keys();
    let keys: Vec<&String> =
        keys.filter(|key| !["flaws", "machines", "clocks", "outages"].contains(&key.as_str())).collect();
    let instances = summary["per_instance"].as_array().unwrap().iter();
    let instances: Vec<Value> =
        instances.map(|row| json!([row["ending"], row["starts"], row["lines"]])).collect();
    assert_eq!(greetings.1, summary["messages"]["hello"]["bytes"]);
    json!({
        "files": files, "columns": columns, "events": kinds, "samples": samples, "greetings": greetings.0, "keys": keys,
        "instances": instances, "stopped_by": summary["stopped_by"], "churn": fields(workspace, "churn", "due").len(),
    })
}

#[test]
#[ignore = "full tier: runs in real time"]
fn all_engines_leave_the_same_results() {
    let workspace = program(
        r#"local messages = require "splay.messages"
        function messages.on.hello() end
        view = { id = job.position }
        local greeted = check.reachable("greeted")
        print("up")
        events.sleep(0.5)
        messages.send(job.nodes[1], "hello")
        greeted()
        measure.record("a third", job.position / 3, "key: x")
        if job.position == 3 then os.exit(0) end
        events.sleep(60)"#,
    );
    workspace.write("day.trace", "0\n0 1.5\n0\n");
    let local = |engine| {
        let words = [engine, "app.lua", "--churn", "day.trace", "--for", "3s", "--sandbox"];
        Outcome::of(workspace.splay(&words)).ended(0);
        shape(&workspace)
    };
    let simulated = local("sim");
    assert_eq!((&simulated["greetings"], &simulated["churn"]), (&json!(3), &json!(4)), "{simulated:#}");
    assert_eq!(simulated["events"].as_array().unwrap().len(), 5, "{simulated:#}");
    assert_eq!(local("run"), simulated);
    submit(&workspace, "--churn day.trace --for 3s").ended(0);
    assert_eq!(shape(&workspace), simulated);
    let summary = workspace.summary();
    assert_eq!((&summary["flaws"], &summary["machines"]), (&json!([]), &json!(["splayd-1", "splayd-2"])));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn printed_lines_are_never_taken_for_reports() {
    let lines = [
        "violated: deadline of request 7: sending it again",
        "[splay.events] E: thread: 1 DIE (error: app.lua:1: boom)",
        "[splayd] warning: the sky is falling",
        "[splayd] at site 3 of the topology",
        "[splayd] more than max_log_bytes 9 written: further lines are dropped",
        "measured hops 3",
    ];
    let body: String =
        lines.map(|line| format!("print({line:?}) io.stderr:write({line:?}, '\\n')\n")).concat();
    let workspace = program(&format!("{body} events.sleep(0.5)"));
    submit(&workspace, "-n 1").ended(0);
    let printed: Vec<&str> = lines.iter().flat_map(|line| [*line, *line]).collect();
    assert_eq!(fields(&workspace, "output", "line"), printed);
    assert_eq!(events(&workspace).len(), printed.len() + 2, "besides the start and the end");
    assert_eq!(workspace.summary()["warnings"], json!([]));
    assert!(!workspace.folder_of_results().join("samples.csv").exists());
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_violation_keeps_its_name_and_stops_the_job() {
    let workspace = program(r#"check.unreachable("safety: one\nleader", "two: a\nb") events.sleep(600)"#);
    let script = format!(
        "{SUBMIT} -n 1 || echo status $?; splay logs $(splay jobs --json | grep -o 'j[0-9a-f]\\{{8,\\}}' | head -1)"
    );
    let outcome = inside(&workspace, 1, &script).ended(0);
    assert_eq!(fields(&workspace, "violated", "name"), ["safety: one\nleader"]);
    assert_eq!(fields(&workspace, "violated", "message"), ["two: a\nb"]);
    assert!(fields(&workspace, "output", "line").is_empty());
    assert_eq!(fields(&workspace, "ended", "ending"), [json!({ "reason": "stopped" })]);
    assert_eq!(workspace.summary()["stopped_by"], "violated");
    for text in ["status 1\n", " violated: safety: one\n", " leader: two: a\n"] {
        assert!(outcome.out.contains(text), "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn errors_and_exit_statuses_arrive_whole() {
    let workspace = program(
        r#"events.thread(function() error("a) DIE (error: b\nsecond line", 0) end)
        events.sleep(0.2)
        os.exit(-3)"#,
    );
    submit(&workspace, "-n 1").ended(1);
    let errors = fields(&workspace, "thread_died", "error");
    assert!(errors.len() == 1 && errors[0].as_str().unwrap().contains("b\nsecond line"), "{errors:?}");
    let row = &workspace.summary()["per_instance"][0];
    assert_eq!(row["ending"], json!({ "reason": "exit", "status": -3 }));
    assert_eq!((&row["first_thread_error"], &row["lines"]), (&json!("a) DIE (error: b"), &json!(0)));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_state_that_no_machine_reaches_is_a_violation() {
    let workspace = program(
        r#"local by_one, by_none = check.reachable("by: one"), check.reachable("by: none")
        if job.position == 2 then by_one() end"#,
    );
    submit(&workspace, "-n 2").ended(1);
    assert_eq!(fields(&workspace, "violated", "name"), ["by: none"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_full_log_is_a_flaw_only_if_it_loses_samples() {
    let chatter = "for n = 1, 100 do print(('x'):rep(100)) end";
    let workspace = program(chatter);
    submit(&workspace, "-n 1 --max-log 1000").ended(0);
    assert_eq!(
        workspace.summary()["warnings"],
        json!(["an instance reached the limit max_log_bytes of 1000"])
    );
    let workspace = program(&format!("{chatter} measure.record('late', 1)"));
    submit(&workspace, "-n 1 --max-log 1000").ended(16);
    let summary = workspace.summary();
    assert_eq!(
        summary["flaws"],
        json!(["samples were lost: an instance wrote more than max_log_bytes 1000"])
    );
    assert_eq!(summary["status"], 16);
    let waited = inside(&workspace, 1, "splay submit app.lua -n 1 --max-log 1000 --wait").ended(16);
    assert!(waited.err.contains("warning: samples were lost"), "{waited:#?}");
    let workspace = program(&format!("{chatter} check.unreachable('late')"));
    submit(&workspace, "-n 1 --max-log 1000").ended(1);
    assert_eq!(fields(&workspace, "violated", "name"), ["late"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn warnings_reach_the_summary() {
    let workspace = program(
        "io.open('hops.csv', 'w'):close() io.open('draft', 'w'):close() os.remove('draft') print('done')",
    );
    submit(&workspace, "-n 1").ended(0);
    let left =
        "the instances wrote `hops.csv`, but only files under results/ are copied back from other machines";
    assert_eq!(workspace.summary()["departures"][0]["happened"], left);
    let workspace = program("check.converges('all', 5)");
    let outcome = workspace.run(2, &[]).ended(0);
    let summary = workspace.summary();
    let departures = summary["departures"].as_array().unwrap();
    let warnings: Vec<&str> = departures.iter().map(|one| one["happened"].as_str().unwrap()).collect();
    assert!(warnings.iter().any(|text| text.contains("only a simulation sees")), "{warnings:?}");
    assert!(warnings.iter().all(|text| outcome.err.contains(text)), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_killed_controller_neither_loses_nor_repeats_a_report() {
    let workspace = program("for n = 1, 300 do measure.record('n', n) print(n) events.sleep(0.02) end");
    let script = format!(
        "{SUBMIT} -n 4 & job=$!\n\
         for line in 30 200; do\n\
           until grep -qs \" $line$\" runs/app/latest/instances/1.log; do sleep 0.05; done\n\
           kill -9 $(cat $SPLAY_UP/controller.pid)\n\
         done\n\
         wait $job"
    );
    let outcome = inside(&workspace, 2, &script).ended(0);
    assert!(outcome.err.contains("; retrying"), "{outcome:#?}");
    let samples = rows(&workspace, "samples.csv");
    assert_eq!((samples.len(), samples.iter().collect::<BTreeSet<_>>().len()), (1200, 1200));
    assert_eq!(workspace.summary()["lines"], 1200);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_killed_splayd_is_a_flaw() {
    let workspace = program("print('up') events.sleep(3)");
    let script = format!(
        "{SUBMIT} -n 2 & job=$!\n\
         until grep -qs up runs/app/latest/instances/1.log; do sleep 0.05; done\n\
         kill -9 $(cat $SPLAY_UP/splayd-1.pid)\n\
         wait $job"
    );
    inside(&workspace, 2, &script).ended(1);
    let flaws = workspace.summary()["flaws"].to_string();
    assert!(flaws.contains("splayd-1 failed or fell silent"), "{flaws}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_fails_with_layers_that_share_a_name_and_only_some_members() {
    let workspace = program(
        "require('cyclon').start { members = job.position <= 2 and 'a' or { 2, 3, 4 } } events.exit()",
    );
    let script = "submit='splay submit app.lua --groups a=2,b=2'
        $submit --wait || test $? = 16; $submit --wait --results runs || test $? = 16
        splay logs $($submit --detach) -f";
    let err = inside(&workspace, 2, script).ended(0).err;
    assert_eq!(err.matches("different `members` but share node 2").count(), 3, "{err}");
}
