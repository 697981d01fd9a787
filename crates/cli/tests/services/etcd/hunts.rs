//! Hunts each of `splay.etcd.patterns`, using the programs and checks in `hunts/`.

use crate::support::{Outcome, Workspace};

fn hunt_every_pattern(runs: &str) {
    for pattern in ["lock", "lease", "election", "barrier", "counter", "registry"] {
        let program = format!("{}/tests/services/etcd/hunts/{pattern}.lua", env!("CARGO_MANIFEST_DIR"));
        let words = ["hunt", &program, "-n", "4", "--for", "2m", "--seed", "1", "--count", runs];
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

#[test]
fn a_write_that_timed_out_is_not_retransmitted_later() {
    let program = r#"require "splay.base"
local etcd = require "splay.etcd"
events.run(function()
  if job.position == 1 then return assert(etcd.serve(2379)) end
  local url = ("http://%s:2379"):format(job.nodes[1].ip)
  local client = etcd.new { host = url, peer = url, timeout = 1 }
  events.sleep(0.5)
  assert(client:set("/key", "early"))
  events.sleep(1)
  client:set("/key", "late")
  events.sleep(50)
  print(client:get("/key").body.node.value)
end)
"#;
    let words =
        ["sim", "app.lua", "-n", "2", "--for", "60s", "--faults", "from 1s to 10s drop from {2} to {1}"];
    let outcome = Outcome::of(Workspace::with(program).splay(&words)).ended(0);
    assert!(outcome.out.ends_with(" early\n"), "{outcome:#?}");
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn the_patterns_survive_a_long_hunt() {
        super::hunt_every_pattern("200");
    }
}
