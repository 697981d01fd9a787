//! Compares the checks over all nodes with a brute-force evaluation, under random crashes, restarts, churn and clock faults.
//! `SPLAY_CHECK_SEED=N` repeats one scenario.

use std::collections::BTreeMap;

use serde_json::Value;
use splay_model::seed::SplitMix64;

use crate::support::{Outcome, Workspace};

/// Times are in these fractions of a second, which floating point and microseconds both hold exactly.
const TICKS: u32 = 64;
const SECONDS: u32 = 20;
const NODES: u32 = 3;
const WITHIN: u32 = 2;

/// Each node exposes the next of its values once a second, and keeps the last one. 0 stands for nil.
const PROGRAM: &str = "require 'splay.base' local check = require 'splay.check'
local values, step = VALUES, 1
check.expose(function() local value = values[job.position][step] return value > 0 and value or nil end)
local function count(nodes, value)
  local found = 0
  for _, node in ipairs(nodes) do if node.state == value then found = found + 1 end end
  return found
end
CHECK
events.run(function()
  events.sleep(job.position / 64)
  while step < #values[job.position] do events.sleep(1) step = step + 1 end
  events.sleep(100)
end)";

/// The live nodes and their values.
type States = BTreeMap<u32, u32>;

/// The states from an instant on, and the latest start of a node.
struct Moment {
    at: u32,
    states: States,
    last_start: u32,
}

struct Scenario {
    values: Vec<Vec<u32>>,
    script: String,
    moments: Vec<Moment>,
}

impl Scenario {
    fn random(random: &mut SplitMix64) -> Scenario {
        let list = |random: &mut SplitMix64| (0..2 + random.below(6)).map(|_| random.below(3)).collect();
        let mut values: Vec<Vec<u32>> = (0..NODES).map(|_| list(random)).collect();
        if random.below(2) == 0 {
            values.iter_mut().for_each(|own| own.push(1));
        }
        let (mut script, mut changes, mut busy_until) = (String::new(), Vec::new(), [0; NODES as usize + 1]);
        let seconds = |at: u32| f64::from(at) / f64::from(TICKS);
        for index in 1..=6 {
            // Each fault has its own fraction of a second, so no two events fall into one instant.
            let (node, at) = (1 + random.below(NODES), (2 * index - 2 + random.below(2)) * TICKS + 8 * index);
            let back = at + (1 + random.below(4)) * TICKS + 4;
            let (from, to) = (seconds(at), seconds(back));
            let (rule, back) = match random.below(5) {
                0 => (format!("from {from}s to {to}s clock of {{{node}}} ahead 30s"), None),
                _ if busy_until[node as usize] > at => continue,
                1 => (format!("from {from}s to {to}s crash {{{node}}}"), Some(back)),
                2 => (format!("at {from}s leave {{{node}}}\nat {to}s join {{{node}}}"), Some(back)),
                3 => (format!("at {from}s restart {{{node}}}"), Some(at)),
                _ => (format!("at {from}s clock of {{{node}}} behind 3s"), None),
            };
            script += &format!("{rule}\n");
            if let Some(back) = back {
                changes.extend([(at, node, false), (back, node, true)]);
                busy_until[node as usize] = back;
            }
        }
        let mut starts: BTreeMap<u32, u32> = (1..=NODES).map(|node| (node, 0)).collect();
        let (mut moments, mut last_start) = (Vec::<Moment>::new(), 0);
        for at in 0..SECONDS * TICKS {
            for &(_, node, is_start) in changes.iter().filter(|change| change.0 == at) {
                starts.remove(&node);
                if is_start {
                    starts.insert(node, at);
                    last_start = at;
                }
            }
            let value = |(&node, &start): (&u32, &u32)| {
                let (own, step) = (&values[node as usize - 1], (at - start).saturating_sub(node) / TICKS);
                (node, own[(step as usize).min(own.len() - 1)])
            };
            moments.push(Moment { at, states: starts.iter().map(value).collect(), last_start });
        }
        Scenario { values, script, moments }
    }

    /// The moments at which the manual promises an evaluation: each change, each start, and each second.
    fn looks(&self) -> impl Iterator<Item = &Moment> {
        let is_new = |moment: &&Moment| {
            moment.at.is_multiple_of(TICKS)
                || moment.at == moment.last_start
                || moment.states != self.moments[moment.at as usize - 1].states
        };
        self.moments.iter().filter(is_new)
    }

    fn late(&self) -> impl Iterator<Item = &Moment> {
        let is_due = |moment: &&Moment| moment.at >= moment.last_start + WITHIN * TICKS;
        self.moments.iter().filter(is_due).filter(|moment| !moment.states.is_empty())
    }

    /// The time of the simulation's first violation.
    fn simulate(&self, check: &str, lua_states: &str) -> Option<u32> {
        let values = format!("{:?}", self.values).replace('[', "{").replace(']', "}");
        let workspace = Workspace::with(&PROGRAM.replace("VALUES", &values).replace("CHECK", check));
        workspace.write("app.faults", &format!("at 99s loss 1%\n{}", self.script));
        let (nodes, limit) = (format!("-n{NODES}"), format!("--for={SECONDS}s"));
        let words = ["sim", "app.lua", &nodes, &limit, "--faults=app.faults", "--lua-states", lua_states];
        let outcome = Outcome::of(workspace.splay(&words));
        assert!(!outcome.err.contains("the global check"), "{outcome:#?}");
        let events = workspace.read("runs/app/latest/events.jsonl");
        let mut events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let violation = events.find(|event| event["event"] == "violated");
        assert_eq!(outcome.status, Some(i32::from(violation.is_some())), "{outcome:#?}");
        let at = violation.map(|event| (event["at"].as_f64().unwrap() * f64::from(TICKS)).round() as u32);
        at.filter(|at| *at < SECONDS * TICKS)
    }
}

fn count(states: &States, value: u32) -> usize {
    states.values().filter(|own| **own == value).count()
}

/// Compares the time of the first violation, and checks that some scenarios pass and some don't.
fn compare(check: &str, brute_force: impl Fn(&Scenario) -> Option<u32>) {
    let chosen = std::env::var("SPLAY_CHECK_SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    let seeds = chosen.map_or(1..=24, |seed| seed..=seed);
    let mut violated = Vec::new();
    for seed in seeds {
        let scenario = Scenario::random(&mut SplitMix64::new(seed));
        let (right, lua_states) = (brute_force(&scenario), ["separate", "shared"][seed as usize % 2]);
        let (values, script) = (&scenario.values, &scenario.script);
        assert_eq!(
            scenario.simulate(check, lua_states),
            right,
            "SPLAY_CHECK_SEED={seed}: {values:?}\n{script}"
        );
        violated.push(right.is_some());
    }
    assert!(chosen.is_some() || violated.contains(&true) && violated.contains(&false), "{violated:?}");
}

#[test]
#[ignore = "full tier: slow"]
fn a_condition_that_remembers_sees_every_state_once() {
    let check = "local seen, total = {}, 0
        check.global('few', function(nodes)
          local key = ''
          for _, node in ipairs(nodes) do key = key .. node.position .. '=' .. tostring(node.state) .. ' ' end
          if not seen[key] then seen[key], total = true, total + 1 end
          return total < 16
        end)";
    compare(check, |scenario| {
        let mut seen = std::collections::BTreeSet::new();
        scenario
            .looks()
            .find(|moment| seen.insert(&moment.states) && seen.len() == 16)
            .map(|moment| moment.at)
    });
}

#[test]
#[ignore = "full tier: slow"]
fn a_condition_measures_time_with_the_true_clock() {
    let check = "local since
        check.global('a 2 soon', function(nodes)
          since = count(nodes, 2) == 0 and (since or misc.time()) or nil
          return not since or misc.time() - since < 5.001
        end)";
    compare(check, |scenario| {
        let mut since = None;
        let is_late = |moment: &&Moment| {
            since = (count(&moment.states, 2) == 0).then(|| since.unwrap_or(moment.at));
            since.is_some_and(|since| moment.at - since > 5 * TICKS)
        };
        scenario.looks().find(is_late).map(|moment| moment.at)
    });
}

#[test]
#[ignore = "full tier: slow"]
fn a_condition_of_one_node_outlives_it() {
    let check = "if job.position == 1 then
        check.global('not both', function(nodes) return count(nodes, 2) < 2 end)
    end";
    compare(check, |scenario| {
        scenario.looks().find(|moment| count(&moment.states, 2) >= 2).map(|moment| moment.at)
    });
}

#[test]
#[ignore = "full tier: slow"]
fn nodes_agree_from_their_deadline_on() {
    let differs = |states: &States| states.values().min() != states.values().max();
    let check = format!("check.converges('equal', {WITHIN})");
    compare(&check, |scenario| {
        scenario.late().find(|moment| differs(&moment.states)).map(|moment| moment.at)
    });
}

#[test]
#[ignore = "full tier: slow"]
fn a_goal_holds_from_its_deadline_on() {
    let check = format!("check.converges('a 1', {WITHIN}, function(nodes) return count(nodes, 1) > 0 end)");
    compare(&check, |scenario| {
        scenario.late().find(|moment| count(&moment.states, 1) == 0).map(|moment| moment.at)
    });
}
