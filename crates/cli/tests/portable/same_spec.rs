//! Draws options, and gives them to a simulation as flags, as an experiment, as a stored spec and as the printed command.

use std::collections::BTreeSet;

use serde_json::Value;
use splay_model::seed::SplitMix64;
use splay_reporters::results::read;

use super::{says, shell, splay};
use crate::support::{Outcome, Workspace};

const PROGRAM: &str = "require 'splay.base'
local messages = require 'splay.messages'
print(job.me.port, #job.nodes, require('splay.groups').of(), os.getenv ~= nil, arg[1])
function messages.on.ping(from) print(from) end
messages.every(0.3, function() messages.send(misc.random_pick(job.nodes), 'ping', ('x'):rep(900)) end)
events.run()";

/// Each row is one choice among keys and values. An empty one leaves the default.
const CHOICES: [&[&str]; 18] = [
    &["instances=4", "instances=7", "instances=70"],
    &["for=2s", "for=1.140000001s"],
    &["", "latency=uniform(1ms,90ms)", "latency=20ms", "topology=regions"],
    &["", "jitter=1.23456ms"],
    &["", "loss=10%"],
    &["", "duplicate=0.2"],
    &["", "bandwidth=100kbps"],
    &["", "queueing=fifo", "queue=2"],
    &["", "first_port=99"],
    &["list_type=head", "list_type=random"],
    &["", "list_size=2"],
    &["", "groups=a=2,b=25%:up=50kbps", "groups=a=2:cores=3"],
    &["", "faults=crash.faults", "faults=twins.faults", "churn=leave.churn"],
    &["", "grace=1ms"],
    &["", "cpu_model=resume=1.5us", "cpu_model=send=2ms,receive=3ms,byte=0.5ns"],
    &["", "cores=2"],
    &["", "lua_states=shared", "lua_states=separate", "memory=9MB"],
    &["", "judge_after=9s", "check_time=3s"],
];

#[test]
#[ignore = "full tier: slow"]
fn flags_experiments_and_stored_specs_give_the_same_recording() {
    let mut hashes = BTreeSet::new();
    for seed in 1..=12 {
        let mut random = SplitMix64::new(seed);
        let mut drawn: Vec<(&str, &str)> = CHOICES
            .iter()
            .filter_map(|row| row[random.next_u64() as usize % row.len()].split_once('='))
            .collect();
        let has = |start: &str| drawn.iter().any(|(key, _)| key.starts_with(start));
        if has("queue") && !has("bandwidth") {
            drawn.push(("bandwidth", "1Mbps"));
        }
        let workspace = Workspace::with(PROGRAM);
        workspace.write("crash.faults", "at 0.5s crash 1 for 0.2s");
        workspace.write("twins.faults", "at 0s twin {2}");
        workspace.write("leave.churn", "at 0.5s leave 25%\nat 0.7s join 2");
        let hash_in = |folder: &str| {
            read::<Value>(&workspace.path().join(folder).join("simulation.json")).unwrap()["recording"]
                .as_str()
                .unwrap()
                .to_owned()
        };

        let flags: String =
            drawn.iter().map(|(key, value)| format!(" --{}={value}", key.replace('_', "-"))).collect();
        let line = format!("sim app.lua -q --seed={seed} --record=r.rec{flags} -- k=v");
        println!("splay {line}");
        splay(&workspace, &line).ended(0);
        let hash = hash_in("runs/app/latest");

        let spec: Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
        let printed: Vec<&str> =
            spec["command_line"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
        Outcome::of(workspace.splay(&printed[1..])).ended(0);
        assert_eq!(hash_in("runs/app/latest"), hash, "{printed:?}");

        let keys: String = drawn.iter().map(|(key, value)| format!("{key} = '{value}'\n")).collect();
        workspace
            .write("e.toml", &format!("app = 'app.lua'\nseeds = [{seed}]\n{keys}[arguments]\nk = 'v'\n"));
        splay(&workspace, "experiment run e.toml").ended(0);
        shell(&workspace, "cp $(find runs/experiments -name simulation.json) .; rm app.lua *.faults *.churn");
        assert_eq!(hash_in(""), hash);

        says(splay(&workspace, "replay r.rec"), 0, "as recorded:");
        assert!(hashes.insert(hash));
    }
}

#[test]
fn the_table_of_seeds_shows_what_the_program_printed() {
    let workspace = Workspace::with(
        "require 'splay.base'\nevents.run(function() events.sleep(200000) print '= late' end)",
    );
    says(splay(&workspace, "sim app.lua --seeds 1-2 --for 100h"), 0, "  = late\n");
    says(splay(&workspace, "sim app.lua --seeds 100-100 --for 1h"), 0, "seed 100 passed");
}
