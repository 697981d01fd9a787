//! The commands of docs/operating/upkeep.md, one after the other, while a job runs and after it has ended.

use std::time::Duration;

use crate::support::testbed::programs;
use crate::support::{Outcome, Workspace, free_ports};
use assert_cmd::Command;

const PROGRAM: &str = r#"
require "splay.base"
events.run(function()
  for n = 1, 20 do print("line " .. n) events.sleep(0.1) end
  local file = assert(io.open("results/done.txt", "w"))
  file:write(job.position)
  file:close()
end)
"#;

/// Before the commands a job runs, unless the controller is being moved.
const BEFORE: &str = r#"
if [ -n "$controller" ]; then
  job=$(splay submit job.lua -n 2 --detach)
  until splay job "$job" --json | grep -q '"running": 2'; do sleep 0.05; done
fi
"#;

/// Afterwards the job ends, with every line and result.
const AFTER: &str = r#"
if [ -n "$controller" ]; then
  until splay job "$job" --json | grep -q '"ended_at": [0-9]'; do sleep 0.1; done
  [ "$(splay logs "$job" | grep -c 'line ')" = 40 ]
  splay results "$job" -o "$job"
  echo "results: $(cat "$job"/*/done.txt)"
fi
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn upgrades_backups_and_moves_lose_nothing() {
    let page = include_str!("../../../../docs/operating/upkeep.md");
    // The opening example has a testbed of its own, and runs with those of the other pages.
    let (_, page) = page.split_once("\n## ").expect("the page has sections");
    let blocks: Vec<&str> =
        page.split("```sh\n").skip(1).map(|rest| rest.split("```").next().expect("a block ends")).collect();
    let workspace = Workspace::new();
    workspace.write("job.lua", PROGRAM);
    let first = free_ports(41);
    std::fs::create_dir(workspace.path().join("tmp")).expect("a folder");
    let mut script = format!(
        "address=127.0.0.1:{first}\ndeclare -A ports=([lab-1]={}-{} [lab-2]={}-{})\n",
        first + 1,
        first + 20,
        first + 21,
        first + 40
    );
    script.push_str(include_str!("upkeep/machines.sh"));
    for block in &blocks {
        let here = workspace.path().display().to_string();
        let block = block.replace("/var/lib/splay-controller", &format!("{here}/lib"));
        script.push_str(BEFORE);
        script.push_str(&block.replace("/var/tmp", &format!("{here}/tmp")));
        script.push_str(AFTER);
    }
    let programs = programs();
    let path = format!(
        "{}:{}",
        programs.parent().expect("in a folder").display(),
        std::env::var("PATH").unwrap_or_default()
    );
    let mut command = Command::new("bash");
    command
        .args(["-euc", &script])
        .current_dir(workspace.path())
        .env("PATH", path)
        .env("XDG_CONFIG_HOME", workspace.path())
        .timeout(Duration::from_secs(120));
    let outcome = Outcome::of(command).ended(0);
    let whole = outcome.out.lines().filter(|line| *line == "results: 12").count();
    // Between the two halves of a move there is no controller.
    assert_eq!((whole, blocks.len()), (5, 6), "{outcome:#?}");
    assert!(
        outcome.err.contains(" still has ") && outcome.err.contains(" in use"),
        "the upgrade did not wait for the job: {outcome:#?}"
    );
}
