//! Tests that results outlast the end of a run: by churn, by a lack of memory, or by a crash of splayd.

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

#[test]
#[ignore = "full tier: runs in real time"]
fn the_final_stop_of_churn_keeps_buffered_bytes() {
    let workspace = Workspace::with(
        "require 'splay.base' file = io.open('results/out', 'w') file:write('kept')
        events.run(function() events.sleep(60) end)",
    );
    workspace.write("app.churn", "at 0s join 2\nat 2s stop\n");
    let script = "\
        splay sim app.lua --sandbox --churn app.churn --results kept/sim\n\
        splay run app.lua --sandbox --churn app.churn --results kept/run\n\
        id=$(splay submit app.lua --churn app.churn --detach)\n\
        splay logs $id -f\n\
        splay results $id -o kept/testbed\n\
        cat kept/testbed/*/out kept/*/app/latest/files/*/* > all\n";
    inside(&workspace, 1, script).ended(0);
    assert_eq!(workspace.read("all").matches("kept").count(), 6);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_restarted_splayd_delivers_the_files_on_its_disk() {
    let workspace = Workspace::with(
        "require 'splay.base' file = io.open('results/out', 'w') file:write('kept') file:flush() print('written')
        events.run(function() events.sleep(60) end)",
    );
    let script = "\
        id=$(splay submit app.lua -n 2 --detach)\n\
        until [ $(splay logs $id | grep -c written) = 2 ]; do sleep 0.1; done\n\
        kill -9 $(cat $SPLAY_UP/splayd-1.pid)\n\
        splay logs $id -f\n\
        until [ $(find kept -name out | wc -l) = 2 ]; do splay results $id -o kept 2> said || sleep 0.2; done\n\
        find kept -name out | xargs cat > all\n";
    inside(&workspace, 1, script).ended(0);
    assert_eq!(workspace.read("all"), "keptkept");
    assert!(workspace.read("said").contains("instance 2 was lost"), "{}", workspace.read("said"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_run_that_outgrows_the_memory_keeps_its_samples() {
    let workspace = Workspace::with(
        "require 'splay.base' require('splay.measure').record('early', 7)
        events.run(function()
          local kept = {}
          for i = 1, 1e6 do kept[i] = ('x'):rep(1e5) .. i events.sleep(0.001) end
        end)",
    );
    let mut command = assert_cmd::Command::new("sh");
    command
        .args(["-c", "ulimit -v 3000000; exec \"$0\" sim app.lua -n 2"])
        .arg(assert_cmd::cargo::cargo_bin("splay"));
    command.current_dir(workspace.path());
    let outcome = Outcome::of(command).ended(5);
    assert!(outcome.err.contains("not enough memory: the run is using"), "{outcome:#?}");
    assert_eq!(workspace.summary()["stopped_by"], "out_of_memory");
    assert_eq!(workspace.result("samples.csv").matches("early").count(), 2);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn each_simulation_appends_its_rows_once() {
    let workspace = Workspace::with(
        "require 'splay.base'
        events.run(function()
          if job.position > 1 then return end
          for _, row in ipairs { 'a', 'b' } do
            local file = io.open('rows', 'a')
            for _ = 1, 5000 do events.sleep(0.01) end
            file:write(row)
            file:close()
          end
        end)",
    );
    for (words, runs) in
        [(["-n=3", "--seeds=1-20"], 20), (["-n=3", "--verify"], 1), (["-n=1", "--verify"], 1)]
    {
        workspace.write("rows", "head");
        Outcome::of(workspace.splay(&[&["sim", "app.lua"], &words[..]].concat())).ended(0);
        assert_eq!(workspace.read("rows"), format!("head{}", "ab".repeat(runs)), "{words:?}");
    }
}
