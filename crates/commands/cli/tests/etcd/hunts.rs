//! Hunts each of `splay.etcd.patterns`, using the programs and checks in `hunts/`.

use crate::support::{Outcome, Workspace};

fn hunt_every_pattern(runs: &str) {
    for pattern in ["lock", "lease", "election", "barrier", "counter", "registry"] {
        let program = format!("{}/tests/etcd/hunts/{pattern}.lua", env!("CARGO_MANIFEST_DIR"));
        let words =
            ["hunt", &program, "-n", "4", "--for", "2m", "--failures", "--seed", "1", "--seeds", runs];
        let workspace = Workspace::new();
        let mut command = workspace.splay(&words);
        command.timeout(std::time::Duration::from_secs(900));
        Outcome::of(command).ended(0);
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_patterns_survive_a_short_hunt() {
    hunt_every_pattern("5");
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn the_patterns_survive_a_long_hunt() {
        super::hunt_every_pattern("200");
    }
}
