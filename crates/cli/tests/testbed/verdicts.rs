//! Tests that a job has one verdict however it ends, and that its results say under which conditions it was measured.

use serde_json::Value;

use crate::support::testbed::{inside, programs};
use crate::support::{Outcome, Workspace, is_installed};

/// Instance 2 reads nil after instance 1's write has finished.
const STALE_READ: &str = r#"require "splay.base"
local check, rpc = require "splay.check", require "splay.rpc"
local history = check.history("register", "register")
check.reachable("never")
function write() history:invoke("write", 1):ok() return true end
rpc.server(job.me.port)
events.run(function()
  if job.position == 2 then
    while not rpc.call(job.nodes[1], "write") do events.sleep(0.1) end
    print("has written")
    events.sleep(1)
    history:invoke("read"):ok(nil)
    print("has read")
  end
  events.sleep(600)
end)"#;

const LAST_JOB: &str = "$(splay jobs --last 1 | awk 'NR == 2 { print $1 }')";

fn json(workspace: &Workspace, name: &str) -> Value {
    serde_json::from_str(&workspace.read(name)).expect("JSON")
}

/// The states of checks, in the order of their names.
fn states(checks: &Value) -> Vec<&str> {
    let mut checks: Vec<&Value> = checks.as_array().expect("a list").iter().collect();
    checks.sort_by_key(|check| check["name"].as_str());
    checks.iter().map(|check| check["state"].as_str().expect("a word")).collect()
}

#[test]
#[ignore = "full tier: runs in real time"]
fn every_command_shows_the_same_verdict_after_a_kill_or_the_time_limit() {
    for (limit, stop, unreached) in [("4s", "true", "violated"), ("1m", "splay kill $id", "never_exercised")]
    {
        let workspace = Workspace::with(STALE_READ);
        let script = format!(
            "splay submit app.lua --groups a=2:down=1Mbit --for {limit} --wait --results runs >out &
             until grep -qs 'has read' out; do sleep 0.1; done
             id={LAST_JOB}
             {stop}
             wait $! || echo status $?
             until splay jobs | grep -q ' violated '; do sleep 0.1; done
             splay job $id --checks --json >checks.json
             splay logs $id -f 2>followed
             splay delete $id
             splay results $id -o saved 2>&1 || echo download $?
             kill -9 $(cat $SPLAY_UP/controller.pid)
             until splay job $id --json >job.json; do sleep 0.1; done
             splay job $id"
        );
        let outcome = inside(&workspace, 2, &script).ended(0);
        for text in [
            "status 1\n",
            "have been removed",
            "download 16\n",
            "checks      violated\n",
            "is not linearizable",
            "a=2:down=1",
        ] {
            assert!(outcome.out.contains(text), "{text}: {outcome:#?}");
        }
        assert!(workspace.read("followed").contains("violated checks: "));
        for checks in [
            &workspace.summary()["checks"],
            &json(&workspace, "job.json")["checks"],
            &json(&workspace, "checks.json"),
        ] {
            assert_eq!(states(checks), [unreached, "violated"], "{outcome:#?}");
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_stored_verdict_uses_the_level_and_the_sessions() {
    let source = STALE_READ
        .replace(r#""register")"#, r#""register", { level = arg[1] }):session("ann")"#)
        .replace("check.reachable(\"never\")", "")
        .replace("events.sleep(600)", "events.sleep(job.position == 1 and 1 or 0) os.exit(0)");
    let workspace = Workspace::with(&source);
    let script = format!(
        "for level in serializable causal; do
           splay submit app.lua -n 2 --wait --results runs -- $level || echo status $?
           until splay job {LAST_JOB} --json >$level.json && grep -q '\"outcome\"' $level.json; do sleep 0.1; done
         done
         splay check runs/app/latest/histories/register.json || true"
    );
    let outcome = inside(&workspace, 2, &script).ended(0);
    assert_eq!(outcome.out.matches("status 1\n").count(), 1, "{outcome:#?}");
    assert!(outcome.out.contains("register.json: violated"), "{outcome:#?}");
    for (level, state) in [("serializable", "held"), ("causal", "violated")] {
        let checks = &json(&workspace, &format!("{level}.json"))["checks"];
        assert_eq!(states(checks), [state], "{outcome:#?}");
        assert!(checks[0]["outcome"].as_str().unwrap().contains(&format!("level `{level}`")), "{checks}");
    }
}

/// Sets the system's clock back by a minute once the file `stepped` exists.
const STEPPING_CLOCK: &str = r#"
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t id, struct timespec *time) {
  int before = errno, is_stepped = id == CLOCK_REALTIME && !access("stepped", F_OK);
  errno = before;
  if (syscall(SYS_clock_gettime, id, time)) return -1;
  time->tv_sec -= 60 * is_stepped;
  return 0;
}"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn a_step_of_the_clock_does_not_hide_a_stale_read() {
    if !is_installed("cc") {
        return splay_testing::skip("needs a C compiler");
    }
    let workspace = Workspace::with(STALE_READ);
    workspace.write("step.c", STEPPING_CLOCK);
    for words in ["run app.lua -n 2 --for 3s", "up -n 2 --exec splay submit app.lua -n 2 --for 4s --wait"] {
        let script = format!(
            r#"rm -f stepped out; cc -shared -fPIC -o step.so step.c
               LD_PRELOAD=$PWD/step.so "$0" {words} >out &
               until grep -qs 'has written' out || ! kill -0 $!; do sleep 0.05; done
               touch stepped; wait $!"#
        );
        let mut command = assert_cmd::Command::new("bash");
        command.args(["-ec", &script]).arg(programs()).current_dir(workspace.path());
        command.env("XDG_CONFIG_HOME", workspace.path());
        let outcome = Outcome::of(command).ended(1);
        assert!(outcome.err.contains("violated checks: `never`, `register`"), "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn results_record_their_host_and_warn_of_files_in_memory() {
    let Ok(memory) = tempfile::tempdir_in("/dev/shm") else { return splay_testing::skip("needs /dev/shm") };
    let workspace = Workspace::with("require('splay.journal').open('log'):append('entry')");
    let kernel = rustix::system::uname().release().to_string_lossy().into_owned();
    std::os::unix::fs::symlink(memory.path(), workspace.path().join("runs")).unwrap();
    programs();
    for words in [
        "run app.lua -n 1 --sandbox",
        "up -n 1 --data runs/up --exec splay submit app.lua --wait --results runs",
    ] {
        let mut command = workspace.splay(&words.split(' ').collect::<Vec<_>>());
        command.env("XDG_CONFIG_HOME", workspace.path());
        let outcome = Outcome::of(command).ended(0);
        assert!(workspace.summary()["warnings"].to_string().contains("in memory (tmpfs)"), "{outcome:#?}");
        let hosts = json(&workspace, "runs/app/latest/hosts.json");
        assert_eq!([&hosts[0]["file_system"], &hosts[0]["kernel"]], ["tmpfs", &kernel]);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn fetching_results_shows_progress_and_outlives_the_controller() {
    let workspace = Workspace::with(
        "require 'splay.base'
         if job.position == 2 then return events.run(function() events.sleep(600) end) end
         for n = 1, 200 do local file = io.open('results/' .. n, 'w') file:write(('x'):rep(5000)) file:close() end",
    );
    let script = format!(
        "splay submit app.lua -n 2 --wait --results runs 2>errors &
         until grep -qs 'fetching result files: 1.0 MB so far' errors; do sleep 0.1; done
         splay kill {LAST_JOB} >/dev/null
         until [ -e runs/app/latest/machines.csv ]; do sleep 0.01; done
         kill -9 $(cat $SPLAY_UP/controller.pid)
         wait $! || cat errors >&2
         cat runs/app/latest/files/1/results/* | wc -c"
    );
    let outcome = inside(&workspace, 1, &script).ended(0);
    assert_eq!(outcome.out, "1000000\n", "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_words_of_a_kill_never_make_it_a_time_limit() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(100) end)");
    let script =
        "splay kill $(splay submit app.lua --detach --at 2100-01-01) --reason 'it reached its time limit' >&2
        splay submit app.lua --for 1s --wait >&2
        splay jobs --json";
    let outcome = inside(&workspace, 1, script).ended(0);
    let jobs: Vec<Value> = serde_json::from_str(&outcome.out).unwrap();
    let causes: Vec<_> = jobs.iter().map(|job| job["kill_cause"].as_str()).collect();
    assert_eq!(causes, [Some("request"), Some("time_limit")], "{outcome:#?}");
}
