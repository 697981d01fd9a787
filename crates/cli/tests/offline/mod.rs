//! Compares churn that takes nodes offline with a model that goes second by second, on all three engines.

use std::collections::BTreeSet;
use std::ops::Range;

use splay_model::seed::SplitMix64;

use crate::support::{Outcome, Workspace};
use crate::testbed::reports::{fields, submit};

const GREETER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/offline/greeter.lua");

/// A node's state in each second: `u` for up, `o` for offline and `-` for stopped. Node 5 returns, and then goes for good.
const STATES: [&str; 5] = ["uuuuu", "uoouu", "u--uu", "-uouu", "uouoo"];

#[derive(Debug, Default)]
struct Case {
    states: Vec<String>,
    /// The seconds in which a fault crashes the second node, and pauses the third.
    crashed: Range<usize>,
    paused: Range<usize>,
    /// Greetings arrive in the following second.
    is_slow: bool,
}

impl Case {
    fn seconds(&self) -> usize {
        self.states[0].len()
    }

    fn state(&self, node: usize, second: usize) -> u8 {
        self.states[node - 1].as_bytes()[second]
    }

    fn is_crashed(&self, node: usize, second: usize) -> bool {
        node == 2 && self.crashed.contains(&second)
    }

    fn runs(&self, node: usize, second: usize) -> bool {
        let is_paused = node == 3 && self.paused.contains(&second);
        second < self.seconds()
            && self.state(node, second) == b'u'
            && !self.is_crashed(node, second)
            && !is_paused
    }

    fn workspace(&self) -> Workspace {
        let mut trace = String::new();
        for states in &self.states {
            let mut was_up = false;
            for (second, state) in states.bytes().enumerate() {
                if std::mem::replace(&mut was_up, state == b'u') != was_up {
                    trace += &format!("{second}{} ", if state == b'o' { "o" } else { "" });
                }
            }
            trace += "\n";
        }
        let workspace = Workspace::with(&std::fs::read_to_string(GREETER).unwrap());
        workspace.write("churn", &trace);
        workspace
    }

    fn expected_lines(&self) -> BTreeSet<String> {
        let (mut lines, nodes) = (BTreeSet::new(), 1..=self.states.len());
        for node in nodes.clone() {
            let mut ticks = 0;
            for second in 0..self.seconds() {
                if self.state(node, second) == b'-' || self.is_crashed(node, second) {
                    ticks = 0;
                }
                if !self.runs(node, second) {
                    continue;
                }
                ticks += 1;
                let others = nodes.clone().filter(|other| *other != node);
                let live = Vec::from_iter(others.clone().filter(|other| self.state(*other, second) == b'u'));
                lines.insert(format!("{node} has {ticks} ticks in second {second}"));
                lines.insert(format!("{node} sees {live:?} in second {second}"));
                for other in others {
                    if self.state(other, second) != b'o'
                        && self.runs(other, second + usize::from(self.is_slow))
                    {
                        lines.insert(format!("{other} hears {node} of second {second}"));
                    }
                }
            }
        }
        lines
    }

    /// `slack` is the share of the run by which a node's time as a live node may be off.
    fn assert_followed(&self, workspace: &Workspace, slack: f64) {
        let lines = fields(workspace, "output", "line");
        let mut found = BTreeSet::from_iter(lines.iter().map(|line| line.as_str().unwrap().to_owned()));
        let mut expected = self.expected_lines();
        // A paused node gets its greetings later, which the model leaves out.
        for lines in [&mut found, &mut expected] {
            lines.retain(|line| self.paused.is_empty() || !line.starts_with("3 hears"));
        }
        assert_eq!(Vec::from_iter(found.symmetric_difference(&expected)), [""; 0], "{self:?}");
        let summary = workspace.summary();
        for node in 1..=self.states.len() {
            let is_live =
                |second: &usize| self.state(node, *second) == b'u' && !self.is_crashed(node, *second);
            let expected = (0..self.seconds()).filter(is_live).count() as f64 / self.seconds() as f64;
            let found = summary["per_instance"][node - 1]["live"].as_f64().unwrap();
            assert!((found - expected).abs() <= slack, "node {node} is live for {found}: {self:?}");
        }
    }
}

fn fixed_case(is_slow: bool) -> Case {
    Case { states: STATES.map(str::to_owned).into(), is_slow, ..Case::default() }
}

fn random_case(random: &mut SplitMix64) -> Case {
    let mut states = vec!["u".repeat(14)];
    for _ in 0..5 {
        let mut own = String::from("u");
        while own.len() < 14 {
            let last = own.chars().last().unwrap();
            own.push(match (last, random.below(6)) {
                ('u', 0 | 1) => 'o',
                ('u', 2) => '-',
                (_, 0..=2) => 'u',
                _ => last,
            });
        }
        states.push(own);
    }
    let mut period = || {
        let from = 1 + random.below(8) as usize;
        from..from + 1 + random.below(4) as usize
    };
    Case { states, crashed: period(), paused: period(), is_slow: random.below(2) == 0 }
}

#[test]
fn offline_nodes_keep_their_memory_and_miss_their_messages() {
    for seed in 1..=25 {
        let case = random_case(&mut SplitMix64::new(seed));
        let Case { crashed, paused, .. } = &case;
        let faults = format!(
            "--faults=from {}s to {}s crash {{2}}; from {}s to {}s pause {{3}}",
            crashed.start, crashed.end, paused.start, paused.end
        );
        let latency = if case.is_slow { "--latency=700ms" } else { "--latency=uniform(1ms,99ms)" };
        let mode = ["--sandbox", "--lua-states=shared"][seed as usize % 2];
        let words =
            ["sim", "app.lua", "--churn=churn", "--groups=peers=100%", "--for=14s", &faults, latency, mode];
        let workspace = case.workspace();
        Outcome::of(workspace.splay(&words)).ended(0);
        case.assert_followed(&workspace, 1e-9);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn offline_nodes_on_real_sockets() {
    for (is_slow, option) in [(false, "--sandbox"), (true, "--faults=at 0s delay 700ms")] {
        let case = fixed_case(is_slow);
        let workspace = case.workspace();
        let words =
            ["run", "app.lua", "--churn=churn", "--groups=peers=100%", "--for=5s", "--workers=2", option];
        Outcome::of(workspace.splay(&words)).ended(0);
        case.assert_followed(&workspace, 0.08);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn offline_nodes_on_a_testbed() {
    let case = fixed_case(false);
    let workspace = case.workspace();
    submit(&workspace, "--churn churn --groups peers=100% --for 5s").ended(0);
    case.assert_followed(&workspace, 0.08);
}

#[test]
fn checks_observers_and_random_faults_leave_offline_nodes_out() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local check, observer = require "splay.check", require "splay.observer"
        local seen
        check.expose(function() return job.position end)
        check.global("count", function(nodes)
          if #nodes ~= seen then print("checks see " .. #nodes) end
          seen = #nodes
          return true
        end)
        function here() return true end
        events.run(function()
          events.sleep(1.5)
          if job.position == 1 then print("observers see " .. misc.size(observer.look "here")) end
          events.sleep(3)
          print(job.position .. " survived")
          events.sleep(9)
        end)"#,
    );
    workspace.write("churn", "0\n0 1o 3\n0 1o 3\n");
    let words = ["sim", "app.lua", "--churn=churn", "--faults=at 2s crash 100%", "--for=9s"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    let seen = ["checks see 3", "checks see 1", "observers see 1", "checks see 0", "checks see 2"];
    assert_eq!(outcome.lines(), [&seen[..], &["2 survived", "3 survived"]].concat());
    assert!(workspace.result("counters.csv").contains("\n1,1,"));
}

#[test]
fn nodes_that_could_not_return_are_refused() {
    let workspace = Workspace::with("");
    for (rule, problem) in [
        ("from 0s to 9s sessions exponential(1s) offline", "`offline` needs `downtimes`"),
        ("at 9s stop offline", "`stop` ends every node"),
    ] {
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n3", "--churn", rule])).ended(4);
        assert!(outcome.err.contains(problem), "{outcome:?}");
    }
}
