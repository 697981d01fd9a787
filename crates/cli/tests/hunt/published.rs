//! Hunts the published bugs of `scripts/bench/bugs`, with the default seed and number of runs.

use std::time::Duration;

use serde_json::Value;

use super::subject::checkout;
use crate::support::{Outcome, Workspace};

#[test]
#[ignore = "full tier: slow"]
fn no_permanent_cut_keeps_a_client_from_a_working_leader() {
    let workspace = Workspace::with(include_str!("../../../../scripts/bench/bugs/election.lua"));
    Outcome::of(workspace.splay(&["hunt", "app.lua", "-n6", "--permanent", "--seed=90001", "--count=60"]))
        .ended(0);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn each_bug_is_found_and_its_run_passes_without_it() {
        let read =
            |name: &str| std::fs::read_to_string(checkout().join("scripts/bench/bugs").join(name)).unwrap();
        let table = read("bugs.tsv");
        let rows: Vec<Vec<&str>> = table.lines().skip(1).map(|line| line.split('\t').collect()).collect();
        assert!(!rows.is_empty());
        for row in rows {
            let (program, options) = row[1].split_once(' ').unwrap();
            let workspace = Workspace::with(&read(program));
            let mut command = workspace.splay(&["hunt", "app.lua", "--json"]);
            command.args(options.split(' ')).arg(format!("bug={}", row[0])).timeout(Duration::from_secs(900));
            let found =
                &serde_json::from_str::<Value>(&Outcome::of(command).ended(1).out).unwrap()["violation"];
            assert!(found["confirmed"] == true && found["after"]["rules"].as_u64() <= Some(10), "{found:#}");
            let words: Vec<&str> =
                found["command_line"].as_array().unwrap().iter().flat_map(Value::as_str).collect();
            Outcome::of(workspace.splay(&words[1..words.len() - 1])).ended(0);
        }
    }
}
