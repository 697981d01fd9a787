//! Where and how the runs of an experiment execute: engines as a factor, machines, modes and the environment.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use crate::support::experiment::{column, experiment, says};
use crate::support::testbed::{inside, programs};
use crate::support::{Outcome, Workspace};

/// Takes the place of ssh: every host is this machine, with a fresh environment and the login script `HOST.profile`.
const SSH: &str = r#"#!/bin/sh
while [ $# -gt 0 ]; do
  case $1 in --) shift; break ;; -[oplFiJ]) shift 2 ;; -*) shift ;; *) break ;; esac
done
[ ! -e "$1.profile" ] || . "./$1.profile"
shift
exec env -i HOME="$(dirname "$0")" PATH=/usr/bin:/bin sh -c "$*"
"#;

pub fn measuring(expression: &str, keys: &str) -> Workspace {
    let workspace = Workspace::with(&format!(
        "require 'splay.base' events.run(function() require 'splay.measure'('value', {expression}) end)"
    ));
    workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}\n"));
    workspace
}

pub fn with_ssh(workspace: &Workspace, words: &[&str]) -> Outcome {
    programs();
    let folder = workspace.path().join("bin");
    std::fs::create_dir_all(&folder).unwrap();
    workspace.write("bin/ssh", SSH);
    std::fs::set_permissions(folder.join("ssh"), std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = workspace.splay(&[&["experiment"], words].concat());
    command.env("PATH", format!("{}:/usr/bin:/bin", folder.display())).env("FANOUT", "8");
    command.timeout(Duration::from_secs(120));
    Outcome::of(command)
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_simulation_and_a_testbed_share_one_table_and_one_plot() {
    let keys = "engine = ['sim', 'testbed']\ninstances = [2, 3]\nfor = '5s'\n\
                plot = [{ x = 'instances', y = 'value.count', by = 'engine' }]";
    let workspace = measuring("(io.open('results/note', 'w') or true) and 1", keys);
    let first = inside(&workspace, 2, "splay experiment run e.toml; splay experiment pack e.toml").ended(0);
    says(&first, "were measured on splay up -n 2 on ");
    assert_eq!(column(&workspace, "engine"), ["sim", "testbed", "sim", "testbed"]);
    assert_eq!(column(&workspace, "value.count"), ["2", "2", "3", "3"]);
    let plot = workspace.read("runs/experiments/e/plot-1.tidy.csv");
    assert!(plot.contains("sim") && plot.contains("testbed"), "{plot}");
    let job = &column(&workspace, "id")[1];
    assert_eq!(workspace.read(&format!("runs/experiments/e/runs/{job}/files/2/results/note")), "");
    let splayd = column(&workspace, "run.hosts")[1].split("; ").next().unwrap().to_owned();
    assert!(!splayd.is_empty() && workspace.read("runs/experiments/e/report.html").contains(&splayd));

    says(&inside(&workspace, 2, "splay experiment run e.toml").ended(0), " 0 of them missing");
    says(&inside(&workspace, 1, "splay experiment run e.toml --dry-run").ended(0), "2 runs are missing");
    says(&experiment(&workspace, &["verify", "e.tar.gz"]).ended(0), "2 of 4 runs repeated: every recording");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_of_a_testbed_is_out_of_date_when_its_module_appears_or_changes() {
    let workspace = measuring(
        "select(2, pcall(function() return require 'm' end)) == 7 and 7 or 0",
        "engine = 'testbed'",
    );
    let script = "splay experiment run e.toml; echo 'return 6' > m.lua; splay experiment run e.toml
                  echo 'return 7' > m.lua; splay experiment run e.toml";
    let outcome = inside(&workspace, 1, script).ended(0);
    says(&outcome, "m.lua has appeared");
    says(&outcome, "m.lua has changed");
    assert_eq!(column(&workspace, "value"), ["7"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_of_a_testbed_records_the_content_of_the_files_that_were_sent() {
    let workspace = measuring("io.open('data'):read '*n'", "engine = 'testbed'\nfile = 'data'");
    workspace.write("data", "7");
    inside(&workspace, 1, "splay experiment run e.toml").ended(0);
    let record = workspace.read(&format!("runs/experiments/e/runs/{}/run.json", column(&workspace, "id")[0]));
    // printf 7 | sha256sum
    assert!(record.contains("7902699be42c8a8e46fbbb4501726517e86b22c56a189f7625a6da49081b2451"), "{record}");
}

#[test]
fn a_plot_says_when_the_engine_counts_per_node() {
    let keys = "seeds = '1-2'\ninstances = [1, 2]\n\
                plot = [{ x = 'instances', y = 'messages' }, { x = 'instances', y = 'value' }]";
    let workspace = measuring("1", keys);
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), ", 4 to do");
    let plot = |name| workspace.read(&format!("runs/experiments/e/plot-{name}"));
    assert!(plot("1.svg").contains(">messages per node<") && plot("1.svg").contains(">2 seeds<"));
    assert!(!plot("2.svg").contains("per node") && !plot("1.csv").contains("per node"));
}

#[test]
fn each_engine_can_have_keys_of_its_own() {
    let workspace = measuring("1", "engine = ['sim', 'run']\nduplicate = '1%'");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(4), "put it in a level of [together.NAME]");
    let keys = "instances = 2\n[together.where]\nmodel = { duplicate = '1%' }\nreal = { engine = 'run' }";
    let workspace = measuring("1", keys);
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    assert_eq!([column(&workspace, "engine"), column(&workspace, "duplicate")], [["sim", "run"], ["1%", ""]]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_runs_belong_to_their_machines_like_jobs_of_a_testbed() {
    let workspace = measuring("tonumber(os.getenv 'FANOUT') or 3", "engine = 'run'\ninstances = 1");
    with_ssh(&workspace, &["run", "e.toml"]).ended(0);
    assert_eq!(column(&workspace, "value"), ["8"]);

    let remote = with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:b,a"]).ended(0);
    for text in [", 1 to do", "don't count for ssh:a,b", "read the environment variable FANOUT"] {
        says(&remote, text);
    }
    assert_eq!([column(&workspace, "value"), column(&workspace, "run.machines")], [["3"], ["ssh:a,b"]]);

    workspace.write("hosts", "a\nb\n");
    says(&with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:@hosts"]).ended(0), " 0 of them missing");
    workspace.write("hosts", "c\n");
    says(&with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:@hosts"]).ended(0), ", 1 to do");

    experiment(&workspace, &["pack", "e.toml"]).ended(0);
    says(
        &experiment(&workspace, &["verify", "e.tar.gz"]).ended(2),
        "their tables and plots follow from runs.csv",
    );
    says(&experiment(&workspace, &["clean", "e.toml"]).ended(0), "splay: deleted 0 runs that");
    says(&experiment(&workspace, &["show", "e.toml"]).ended(0), "were measured on ssh:c");
    says(
        &experiment(&workspace, &["show", "e.toml", "--on", "ssh:b,a"]).ended(0),
        "were measured on ssh:a,b",
    );
    says(
        &experiment(&workspace, &["show", "e.toml", "--on", "ssh:d"]).ended(1),
        "no stored run was measured on ssh:d",
    );
}

#[test]
fn all_sizes_run_in_the_mode_of_the_largest() {
    let options = |workspace: &Workspace, key: &str| {
        let read = |id: &String| workspace.read(&format!("runs/experiments/e/runs/{id}/options.json"));
        let ids = column(workspace, "id");
        Vec::from_iter(
            ids.iter()
                .map(|id| serde_json::from_str::<serde_json::Value>(&read(id)).unwrap()[key].to_string()),
        )
    };
    let workspace = measuring("1", "instances = [2, 64]");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    assert_eq!(options(&workspace, "lua_states"), ["\"separate\""; 2]);
    workspace.write("e.toml", "app = 'app.lua'\ninstances = [2, 64, 65]");
    says(
        &experiment(&workspace, &["run", "e.toml", "--only", "instances=2"]).ended(0),
        "needs --lua-states=shared",
    );
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), ", 2 to do");
    assert_eq!(options(&workspace, "lua_states"), ["\"shared\""; 3]);

    let churn = measuring("1", "churn = { few = 'at 0s join 2', many = 'at 0s join 70' }\nfor = '1s'");
    experiment(&churn, &["run", "e.toml"]).ended(0);
    assert_eq!(options(&churn, "lua_states"), ["\"shared\""; 2]);

    for shared in ["instances = 2\nlua_states = 'shared'", "churn = 'at 0s join 70'\nfor = '1s'"] {
        let tuned = measuring("1", &format!("garbage = '50%'\n{shared}"));
        experiment(&tuned, &["run", "e.toml"]).ended(0);
        assert_eq!(options(&tuned, "garbage_percent"), ["50"]);
    }

    let real = measuring("1", "engine = 'run'\ninstances = [2, 65]");
    experiment(&real, &["run", "e.toml"]).ended(0);
    assert_eq!(options(&real, "jit"), ["false"; 2]);
}

#[test]
fn the_key_jit_turns_the_compiler_of_a_simulation_on_or_off() {
    for (keys, flag, expected) in [
        ("", "", "[false,null]"),
        ("jit = true", " --jit", "[true,null]"),
        ("jit = false", " --jit=off", "[false,true]"),
        ("jit = 'off'", " --jit=off", "[false,true]"),
    ] {
        let workspace = measuring("1", &format!("seeds = [1]\n{keys}"));
        let listed = experiment(&workspace, &["run", "e.toml", "--dry-run"]).ended(0).out;
        assert_eq!(listed, format!("splay sim app.lua --seed=1{flag}\n"));
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        let file = format!("runs/experiments/e/runs/{}/options.json", column(&workspace, "id")[0]);
        let options: serde_json::Value = serde_json::from_str(&workspace.read(&file)).unwrap();
        assert_eq!(serde_json::json!([options["jit"], options["jit_off"]]).to_string(), expected, "{keys}");
    }
}

#[test]
fn a_warning_of_a_run_reaches_the_report() {
    let workspace = measuring(
        "1",
        "seeds = '1-2'\ninstances = 2\nfor = '2s'\nfaults = 'at 0s pause {2} for 0.1s; at 9s crash {1}'",
    );
    let outcome = experiment(&workspace, &["run", "e.toml"]).ended(0);
    says(&outcome, "warning in 2 runs: ");
    assert!(workspace.read("runs/experiments/e/report.html").contains("warning in 2 runs: "));
}

#[test]
fn absurdly_many_runs_are_refused_before_they_are_planned() {
    let factors: String = (0..9).map(|name| format!("a{name} = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]\n")).collect();
    let workspace = measuring("1", &format!("[arguments]\n{factors}"));
    for action in ["run", "show", "clean", "pack"] {
        says(&experiment(&workspace, &[action, "e.toml"]).ended(4), "asks for 1000000000 runs");
    }
}

#[test]
fn a_setting_of_a_layer_is_no_unknown_parameter() {
    let workspace = Workspace::with(
        "require 'splay.base' require('splay.cli').parameters { wait = 2 } assert(io.open 'data')\n\
         require('cyclon').start {} events.run()",
    );
    workspace.write("data", "");
    workspace
        .write("e.toml", "app = 'app.lua'\ninstances = 8\nfor = '1s'\narguments = { 'cyclon.c' = [4, 6] }");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    workspace.write("e.toml", "app = 'app.lua'\narguments = { 'cyclon.c' = 4, wiat = 1 }");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(4), "unknown parameter `wiat`");
}

#[test]
fn no_two_columns_of_the_summary_have_one_name() {
    let keys = "instances = 1\narguments = { runs = [1, 2] }";
    let workspace = measuring("require 'splay.measure'('failed', 1) or 1", keys);
    for format in ["csv", "tidy"] {
        let table = experiment(&workspace, &["run", "e.toml", "--format", format]).ended(0).out;
        let names: Vec<&str> = table.lines().next().unwrap().split(',').collect();
        assert_eq!(names[..3], ["runs", "runs_", "failed"]);
        assert!(names.contains(&"failed.mean"), "{names:?}");
    }
}
