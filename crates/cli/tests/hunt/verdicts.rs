//! Tests how a hunt treats the verdict of `proof.judge`, and the faults of `check.assume_no`.

use serde_json::Value;

use crate::support::{Outcome, Workspace};

const MISSING: &str = "the verdict: the first instance gave none before the run ended";

/// A program that runs `prelude` and then judges a property with this body. `age()` is the age of the instance.
fn judging(prelude: &str, property: &str) -> Workspace {
    Workspace::with(&format!(
        r#"require "splay.base"
        local rpc, proof, check = require "splay.urpc", require "splay.proof", require "splay.check"
        local started = misc.time()
        local function age() return misc.time() - started end
        events.run(function()
          assert(rpc.server(job.me))
          {prelude}
          proof.judge {{ what = "it", rpc = rpc, limit = 5, property = function() {property} end }}
        end)"#
    ))
}

/// Hunts with faults until 6 s, so that the limit of the judge ends at 17 s.
fn hunt(workspace: &Workspace, more: &[&str], status: i32) -> (String, Value) {
    let words = [&["hunt", "app.lua", "-n", "2", "--for", "10s", "--json"], more].concat();
    let outcome = Outcome::of(workspace.splay(&words)).ended(status);
    (outcome.err, serde_json::from_str(&outcome.out).expect("JSON"))
}

/// The name and message of the violation in the run without faults, which `splay sim` has repeated.
fn violation(workspace: &Workspace) -> String {
    let found = &hunt(workspace, &["--count", "1"], 1).1["violation"];
    assert_eq!(found["confirmed"], true, "{found}");
    format!("{}: {}", found["name"].as_str().unwrap(), found["message"].as_str().unwrap())
}

#[test]
fn the_time_limit_allows_for_the_configured_loss() {
    let workspace = judging("", "return age() > 9, proof.loss_allowance() .. ' s'");
    for (loss, verdict, status) in [
        ("--loss=0%", "wrong: 0 s", 1),
        ("--loss=1%", "correct: 7 s", 0),
        ("--loss=1% --loss-burst=4", "correct: 925 s", 0),
    ] {
        let line = format!("sim app.lua --judge-after=1s {loss}");
        let outcome = Outcome::of(workspace.splay(&Vec::from_iter(line.split(' ')))).ended(status);
        assert!(outcome.out.contains(verdict), "{line}: {outcome:#?}");
    }
}

#[test]
fn each_run_has_a_verdict_whatever_happens_to_the_judge() {
    let workspace = judging("", "return proof.alive(rpc)");
    assert_eq!(hunt(&workspace, &["--count", "100"], 0).1["verdicts"], 100);
    assert_eq!(hunt(&workspace, &["--count", "1"], 0).1["verdicts"], 1);
}

#[test]
fn a_verdict_before_the_last_fault_does_not_count() {
    let workspace = judging("", "return age() < 3, 'too old'");
    assert_eq!(Outcome::of(workspace.splay(&["sim", "app.lua"])).ended(0).lines(), ["it correct: too old"]);
    assert_eq!(violation(&workspace), "the verdict: it wrong: too old");
}

#[test]
fn the_limit_begins_after_the_backoff_of_tcp() {
    hunt(&judging("", "return age() > 16.5"), &["--count", "1"], 0);
    assert_eq!(violation(&judging("", "return age() > 18.5, 'late'")), "the verdict: it wrong: late");
}

#[test]
fn an_unfinished_property_gets_more_time() {
    hunt(&judging("", "return age() > 500, 'busy', 'unfinished'"), &["--count", "1"], 0);
    assert_eq!(
        violation(&judging("", "return false, 'busy', 'unfinished'")),
        "the verdict: it unfinished: busy"
    );
}

#[test]
fn no_instance_gives_up_while_a_late_judge_ends_the_others() {
    let workspace = judging("", "events.sleep(tonumber(arg[1])) return true");
    // The others first ask between 35 and 45 s; a call takes 0.9 s each way.
    for seconds in ["34", "36", "38"] {
        let words = ["sim", "app.lua", "-n", "40", "--latency", "900ms", "--", seconds];
        Outcome::of(workspace.splay(&words)).ended(0);
    }
}

#[test]
fn a_missing_verdict_is_a_violation() {
    assert_eq!(violation(&judging("", "error('oh', 0)")), "the verdict: it raised an error: oh");
    for (prelude, property) in
        [("", "events.sleep(1e6)"), ("if job.position == 1 then return end", "return true")]
    {
        assert_eq!(violation(&judging(prelude, property)), MISSING);
    }
}

#[test]
fn a_run_that_never_reaches_the_judge_is_a_violation() {
    let barrier = "events.sleep(2) if job.position == 2 or not proof.alive(rpc) then return end";
    let more = ["--count", "40", "--kinds", "partition"];
    let (_, report) = hunt(&judging(barrier, "return true"), &more, 1);
    let found = &report["violation"];
    assert!(MISSING.ends_with(found["message"].as_str().unwrap()) && found["confirmed"] == true, "{found}");
}

#[test]
fn a_judge_that_begins_after_the_run_is_no_pass() {
    let (notes, _) = hunt(&judging("events.sleep(11)", "return false"), &["--count", "2"], 5);
    assert!(notes.contains("nothing was checked"), "{notes}");
    hunt(&judging("proof.announce() events.sleep(11)", "return false"), &["--count", "2"], 1);
}

#[test]
fn an_error_before_the_last_fault_does_not_count() {
    hunt(&judging("", "return assert(age() > 3)"), &["--count", "1"], 0);
}

#[test]
fn the_verdict_waits_for_the_faults_of_the_user() {
    let workspace = judging("", "return age() < 7.5, 'too old'");
    let hunt_until = |end: &str, status| {
        workspace.write("cut.faults", &format!("from 7s to {end} partition {{2}} from rest"));
        hunt(&workspace, &["--count", "1", "--faults", "cut.faults"], status).0
    };
    hunt_until("9s", 1);
    assert!(hunt_until("20s", 5).contains("the verdict is not checked: the faults last until 20s"));
}

#[test]
fn shrinking_keeps_the_reason_of_a_verdict() {
    let workspace = judging("", "return false, #job.nodes == 1 and 'alone' or 'broken'");
    assert_eq!(violation(&workspace), "the verdict: it wrong: broken");
}

#[test]
fn a_program_that_ends_before_the_faults_is_unchecked() {
    let workspace = judging("events.thread(function() events.sleep(3) os.exit(0) end)", "return true");
    let (notes, _) = hunt(&workspace, &["--count", "2"], 5);
    assert!(
        notes.contains("the verdict is not checked: the application finishes before the faults end at 6s"),
        "{notes}"
    );
}

#[test]
fn after_faults_waits_only_in_a_hunt() {
    let workspace = judging("print(proof.after_faults(), math.floor(age()))", "return true");
    let first_line = |words: &[&str]| Outcome::of(workspace.splay(words)).ended(0).lines()[0].to_owned();
    assert_eq!(first_line(&["sim", "app.lua"]), "false\t0");
    assert_eq!(first_line(&["sim", "app.lua", "--judge-after", "7s"]), "true\t7");
}

#[test]
fn declared_faults_are_left_out_unless_they_are_asked_for() {
    let restarted = "if job.position == 1 and started > job.started then check.unreachable('a restart') end";
    for faults in ["crash restart clock", "crash:1 restart:1 clock:1"] {
        let workspace =
            judging(&format!("check.assume_no('{faults}', 'it forgets') {restarted}"), "return true");
        let (notes, _) = hunt(&workspace, &["--count", "60"], 0);
        assert_eq!(
            notes,
            format!("splay: note: skipping `{faults}` faults: it forgets (override with --kinds)\n")
        );
        hunt(&workspace, &["--count", "60", "--kinds", "restart"], 1);
    }
}

#[test]
fn a_declaration_is_no_check_and_names_known_kinds() {
    let declaring =
        |faults: &str| Workspace::with(&format!("require 'splay.check'.assume_no('{faults}', 'why')"));
    hunt(&declaring("crash"), &["--count", "2"], 5);
    let outcome = Outcome::of(declaring("rain").splay(&["hunt", "app.lua"])).ended(2);
    assert!(outcome.err.contains("check.assume_no: unknown fault kind `rain`"), "{outcome:?}");
}
