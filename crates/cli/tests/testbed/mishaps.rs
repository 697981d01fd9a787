//! Tests that a testbed tells the truth after mishaps: dead threads, slow readers, crashed splayds and changed machines.

use std::time::Duration;

use crate::support::testbed::{inside, programs};
use crate::support::{Outcome, Workspace, has_namespaces};

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_that_lost_its_threads_is_no_success() {
    let workspace = Workspace::new();
    workspace.write("lost.lua", "require 'splay.base'\nevents.run(function() error('on purpose') end)");
    // A single argument is a line for the shell.
    let line = "splay submit lost.lua -n 3 --wait; echo status $?; splay job $(splay jobs --json | \
                grep -o '\"id\": \"[^\"]*' | cut -d '\"' -f 4)";
    programs();
    let mut command = workspace.splay(&["up", "-n", "1", "--exec", line]);
    command.env("XDG_CONFIG_HOME", workspace.path()).timeout(Duration::from_secs(60));
    let outcome = Outcome::of(command).ended(0);
    assert!(
        outcome.err.contains(" ended with failures: 3 instances, 3 failed; 3 threads died of errors\n"),
        "{outcome:#?}"
    );
    assert!(outcome.out.contains("state       ended with failures"), "{outcome:#?}");
    assert!(outcome.out.contains(" error: lost.lua:2: on purpose\n"), "{outcome:#?}");
    assert!(!outcome.out.contains(" DIE "), "{outcome:#?}");
    assert!(outcome.out.contains("status 1\n"), "{outcome:#?}");
    assert!(!outcome.out.contains("3 finished"), "{outcome:#?}");
    let ended =
        |line: &&str| line.contains(" failed ") && line.ends_with("a thread died: lost.lua:2: on purpose");
    assert_eq!(outcome.out.lines().filter(ended).count(), 3, "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn no_instance_counts_twice_after_a_splayd_has_crashed() {
    let workspace = Workspace::new();
    workspace.write("alive.lua", "require 'splay.base' events.run(function() events.sleep(60) end)");
    workspace.write("six.trace", &"0 20\n".repeat(6));
    // The instances move to a splayd that has had none of the job.
    let script = "\
        splay node splayd-2 --drain\n\
        id=$(splay submit alive.lua --churn six.trace --detach)\n\
        until splay job $id | grep -q '6 running'; do sleep 0.1; done\n\
        splay node splayd-2 --undrain\n\
        sleep 7\n\
        kill -9 $(cat $SPLAY_UP/splayd-1.pid)\n\
        splay logs $id -f > /dev/null\n\
        splay job $id --json > job.json\n\
        splay job $id --counters --json > counters.json\n";
    inside(&workspace, 2, script).ended(0);
    let read =
        |name: &str| -> serde_json::Value { serde_json::from_str(&workspace.read(name)).expect("JSON") };
    let moved = read("job.json")["churn"]["moved"].as_u64();
    assert!(moved.is_some_and(|moved| moved > 0), "{:#}", read("job.json"));
    let live = |row: &serde_json::Value| row["live"].as_u64().expect("a number");
    let live: Vec<u64> = read("counters.json").as_array().expect("rows").iter().map(live).collect();
    assert!(live.len() > 10 && live.iter().all(|live| *live <= 6) && live.contains(&6), "{live:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn counters_have_the_seconds_before_a_crash() {
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function() events.sleep(2.7) print('late') events.sleep(4) end)",
    );
    let script = "\
        id=$(splay submit app.lua -n 4 --detach)\n\
        until [ $(splay logs $id | grep -c late) = 4 ]; do sleep 0.1; done\n\
        kill -9 $(cat $SPLAY_UP/splayd-1.pid)\n\
        splay logs $id -f > /dev/null\n\
        splay job $id --counters --json > counters.json\n";
    inside(&workspace, 2, script).ended(0);
    let rows: serde_json::Value = serde_json::from_str(&workspace.read("counters.json")).expect("JSON");
    assert_eq!([&rows[0]["live"], &rows[1]["live"], &rows[5]["live"]], [4, 4, 2], "{rows:#}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_thread_that_lacks_memory_names_the_limit() {
    let source =
        "require 'splay.base' events.run(function() local t = {} for n = 1, 1e9 do t[n] = { n } end end)";
    let outcome = inside(&Workspace::with(source), 1, "splay submit app.lua --memory 8MB --wait").ended(1);
    assert!(outcome.err.contains("instance 1 hit the limit max_memory_bytes"), "{outcome:#?}");
}

/// Gives a testbed an `/etc` of its own. Another file takes the place of `/etc/hosts` while a job runs.
const REPLACE_HOSTS: &str = r#"
mkdir etc
cp /etc/passwd /etc/group /etc/ld.so.cache etc
echo 'hosts: files' >etc/nsswitch.conf
echo '127.0.0.8 moving.example' >etc/hosts
mount --bind etc /etc
"$0" up -n 1 --exec sh -ec '
  id=$(splay submit app.lua --detach)
  until splay logs $id | grep -q before; do sleep 0.1; done
  echo 127.0.0.9 moving.example >etc/hosts.new
  mv etc/hosts.new etc/hosts
  splay logs $id -f'
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn a_running_job_finds_names_after_their_file_was_replaced() {
    if !rustix::process::geteuid().is_root() || !has_namespaces() {
        return splay_testing::skip("only root can give splayd another /etc");
    }
    let workspace = Workspace::with(
        r#"require "splay.base"
        local function address() return tostring((socket.dns.toip("moving.example"))) end
        events.run(function()
          print("before " .. address())
          while address() == "127.0.0.8" do events.sleep(0.1) end
          print("after " .. address())
        end)"#,
    );
    let mut command = assert_cmd::Command::new("unshare");
    command.args(["--mount", "sh", "-ec", REPLACE_HOSTS]).arg(programs()).current_dir(workspace.path());
    command.env("XDG_CONFIG_HOME", workspace.path()).timeout(Duration::from_secs(120));
    let outcome = Outcome::of(command).ended(0);
    assert!(
        outcome.out.contains("before 127.0.0.8") && outcome.out.contains("after 127.0.0.9"),
        "{outcome:#?}"
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_local_testbed_outlives_a_revoked_splayd() {
    let script = "splay node $(splay nodes | awk 'NR == 2 { print $1 }') --revoke; sleep 5; splay submit epidemic -n 2 --wait";
    let outcome = inside(&Workspace::new(), 2, script).ended(0);
    assert!(outcome.err.contains("it stays stopped"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_name_of_a_revoked_machine_that_has_joined_again_means_the_new_splayd() {
    let script = "\
        splay node splayd-2 --revoke\n\
        splay join-tokens add > token\n\
        splayd run --join @token --name splayd-2 --data-directory again 2> again.log &\n\
        trap 'kill $!' EXIT\n\
        until splay nodes | grep -q 'splayd-2 .*online'; do sleep 0.1; done\n\
        splay node splayd-2 --json\n";
    let outcome = inside(&Workspace::new(), 2, script).ended(0);
    assert!(outcome.out.contains("\"state\": \"online\""), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn missing_results_are_named_and_are_no_success() {
    let workspace = Workspace::new();
    // The controller cannot store a file and a folder of one name.
    let program = "for _, name in ipairs { 'x', 'x/y', 'z' } do\n\
                   local file = io.open('results/' .. name, 'w') file:write(name) file:close() end";
    workspace.write("files.lua", program);
    let script = "\
        splay submit files.lua --wait -q || echo submit $?\n\
        id=$(splay jobs --json | grep -o '\"id\": \"[^\"]*' | cut -d '\"' -f 4)\n\
        splay results $id -o got || echo results $?\n\
        find got -type f | sort";
    let outcome = inside(&workspace, 1, script).ended(0);
    assert_eq!(outcome.out, "submit 16\nresults 16\ngot/1/x\ngot/1/z\n", "{outcome:#?}");
    for line in
        ["1 result file is missing: `splay results j", "instance 1: `x/y` is missing: the instance has left"]
    {
        assert!(outcome.err.contains(line), "{line}: {outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_splayd_that_has_crashed_is_named_beside_the_results() {
    let workspace =
        Workspace::with("require 'splay.base' print('up') events.run(function() events.sleep(60) end)");
    let script = "\
        id=$(splay submit app.lua -n 2 --factor 1 --detach)\n\
        until [ $(splay logs $id --kind out | wc -l) = 2 ]; do sleep 0.1; done\n\
        splay results $id --instance 3 > /dev/null\n\
        kill -9 $(cat $SPLAY_UP/splayd-1.pid)\n\
        until splay job $id | grep -q ' lost '; do sleep 0.1; done\n\
        splay kill $id > /dev/null\n\
        splay logs $id -f > /dev/null\n\
        other=$(splay job $id | awk '$2 == \"splayd-2\" { print $1 }')\n\
        splay results $id -o got || echo all $?\n\
        splay results $id -o got --instance $other && echo other $?";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert_eq!(outcome.out, "all 16\nother 0\n", "{outcome:#?}");
    for line in [
        "splay: --instance: the job's last instance is 2\nsplay: the job is still running",
        "splay: splayd-1 failed or fell silent during the job",
    ] {
        assert!(outcome.err.contains(line), "{line}: {outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn results_with_unusable_names_are_missing() {
    let workspace = Workspace::with(
        r"for _, name in ipairs { 'a\tb', 'line\n.csv', 'caf\233', ('n'):rep(300), '../up', 'good' } do
          assert(io.open('results/' .. name, 'w')):close() end",
    );
    let script = "splay submit app.lua --detach > id; splay logs $(cat id) -f; splay results $(cat id) -o got || echo $?; ls got/1";
    let outcome = inside(&workspace, 1, script).ended(0);
    assert_eq!(outcome.out, "16\ngood\n", "{outcome:#?}");
    for text in [
        r"`a\tb` is",
        r"`line\n.csv` is",
        r"`caf\xe9` is",
        r"`results\..\up` is",
        "5 result files are missing",
    ] {
        assert!(outcome.err.contains(text), "{text}: {outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_last_life_of_an_instance_leaves_its_file_whole() {
    let workspace = Workspace::with(
        "local file, mark = io.open('results/out', 'w'), ('%16.0f'):format(require('splay.misc').time() * 1e6)
         file:write(mark:rep(500000)) file:close() print(mark)",
    );
    workspace.write("lives.trace", "0 0.15 0.16 0.3 0.31 3");
    let script = "\
        id=$(splay submit app.lua --churn lives.trace --memory 100MB --max-disk 100MB --detach)\n\
        splay logs $id -f --kind out | tail -n 1\n\
        splay results $id -o got";
    let outcome = inside(&workspace, 1, script).ended(0);
    let mark = outcome.out.split_whitespace().last().expect("a line");
    assert!(workspace.read("got/1/out") == mark.repeat(500_000), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_huge_file_is_refused_before_it_is_read() {
    let workspace = Workspace::new();
    workspace.write("a.lua", "print(1)");
    let script = "truncate -s 30G huge.bin; ulimit -v 4000000; splay submit a.lua --file huge.bin || echo $?";
    let outcome = inside(&workspace, 1, script).ended(0);
    assert_eq!(outcome.out, "9\n", "{outcome:#?}");
    assert!(outcome.err.contains("max_upload_bytes); the largest file is huge.bin"), "{outcome:#?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn all_lines_come_although_the_job_has_long_ended() {
        let workspace = Workspace::new();
        workspace.write("many.lua", "for n = 1, 20000 do print(n) end");
        // The reader stops near the end, when the command knows that the job has ended. It stops for longer than the command waits
        // for further lines.
        let script = "splay submit many.lua -n 20 --wait | awk 'NR == 390000 { system(\"sleep 13\") } END { print NR }'";
        let outcome = inside(&workspace, 2, script).ended(0);
        assert_eq!(outcome.out.trim(), "400000", "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_drained_splayds_instances_take_free_seats_beside_the_running_ones() {
    let workspace = Workspace::with(
        "require 'splay.base' assert(require 'socket'.bind('*', job.me.port)) \
         events.run(function() print('listening') events.sleep(60) end)",
    );
    let script = "\
        id=$(splay submit app.lua --churn six.trace --factor 1 --detach)\n\
        await() { until [ $(splay logs $id | grep -c listening) = $1 ]; do [ $SECONDS -lt 40 ]; sleep 0.1; done; }\n\
        await 6\n\
        splay node splayd-1 --drain\n\
        await 9\n\
        splay job $id --json > job.json\n";
    workspace.write("six.trace", &"0 50\n".repeat(6));
    inside(&workspace, 2, script).ended(0);
    let job: serde_json::Value = serde_json::from_str(&workspace.read("job.json")).unwrap();
    let members = job["members"].as_array().unwrap();
    assert_eq!(members.iter().filter(|member| member["splayd_name"] == "splayd-2").count(), 6, "{job:#}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_says_that_its_only_machine_stalled_and_that_its_process_crashed() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() print('up') events.sleep(2) end)");
    let script = "\
        disturb() {\n\
          rm -rf runs; splay submit app.lua -n 1 --wait --results runs & job=$!\n\
          until grep -qs up runs/app/latest/instances/1.log; do sleep 0.05; done\n\
          jobd=$(pgrep -P $(cat $SPLAY_UP/splayd-1.pid) -f jobd); eval \"$1\"\n\
          wait $job || echo status $?\n\
        }\n\
        disturb 'kill -STOP $jobd; sleep 2; kill -CONT $jobd'\n\
        disturb 'kill -ABRT $jobd'\n";
    let outcome = inside(&workspace, 1, script).ended(0);
    let statuses: Vec<&str> = outcome.out.lines().filter(|line| line.starts_with("status")).collect();
    assert_eq!(statuses, ["status 16", "status 1"], "{outcome:#?}");
    for text in ["splayd-1 was suspended or stalled for", "the job crashed on splayd-1: killed by signal 6"] {
        assert!(outcome.err.contains(text), "{outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn every_engine_says_that_the_disk_refused_writes_even_if_the_program_ignores_that() {
    if !has_namespaces() {
        return splay_testing::skip("a small disk needs namespaces");
    }
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function() \
           local file = assert(io.open('data', 'w')) \
           for _ = 1, arg[1] do file:write(('x'):rep(1e6)) end \
           file:close() os.remove('data') events.exit() end)",
    );
    let script = r#"PATH=$(dirname "$0"):$PATH
        mkdir small; mount -t tmpfs -o size=30m small small; cd small; export TMPDIR=$PWD
        for megabytes in 1 40; do
          for engine in sim run; do splay $engine ../app.lua -n 1 -- $megabytes; echo "status $?"; done
          splay up -n 1 --exec "splay submit ../app.lua -n 1 --wait -- $megabytes"; echo "status $?"
        done"#;
    let mut command = assert_cmd::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", script]).arg(programs());
    command.current_dir(workspace.path()).env("XDG_CONFIG_HOME", workspace.path());
    command.timeout(Duration::from_secs(120));
    let outcome = Outcome::of(command).ended(0);
    let statuses: Vec<&str> = outcome.out.lines().filter_map(|line| line.strip_prefix("status ")).collect();
    assert_eq!(statuses, ["0", "0", "0", "16", "16", "16"], "{outcome:#?}");
    assert_eq!(outcome.err.matches("refused some of the program's writes").count(), 3, "{outcome:#?}");
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_refused_write_is_noticed_whichever_call_empties_the_buffer() {
    if !has_namespaces() {
        return splay_testing::skip("a small disk needs namespaces");
    }
    let workspace = Workspace::with(
        "local file = assert(io.open('small/data', 'w+')) \
         file:write('hello') file[arg[1]](file, arg[2]) file:close()",
    );
    let script = r#"mkdir small; mount -t tmpfs -o size=64k small small
        head -c 100000 /dev/zero > small/filler
        for call in 'seek set' 'read line' 'read number' 'setvbuf no'; do
          "$0" run app.lua -n 1 -- $call; echo "status $?"
        done"#;
    let mut command = assert_cmd::Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", script]).arg(programs());
    command.current_dir(workspace.path()).env("XDG_CONFIG_HOME", workspace.path());
    command.timeout(Duration::from_secs(120));
    let outcome = Outcome::of(command).ended(0);
    assert_eq!(outcome.out.matches("status 16\n").count(), 4, "{outcome:#?}");
    assert_eq!(outcome.err.matches("refused some of the program's writes").count(), 4, "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn waiting_for_a_job_whose_instances_found_no_seat_is_no_success() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() print('up') events.sleep(60) end)");
    // Each splayd has 30 seats.
    workspace.write("forty.trace", &"0 10\n".repeat(40));
    let script = "\
        touch lines; splay submit app.lua --churn forty.trace --factor 1 --wait > lines & job=$!\n\
        until [ $(grep -c up lines) -ge 40 ]; do [ $SECONDS -lt 40 ]; sleep 0.1; done\n\
        splay node splayd-1 --revoke\n\
        wait $job || echo status $?\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert!(outcome.out.contains("status 16\n"), "{outcome:#?}");
    assert!(outcome.err.contains("warning: the churn differed from its schedule: no seat"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_gets_the_standby_ports_of_a_job_with_churn() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() print('up') events.sleep(60) end)");
    workspace
        .write("bind.lua", "require 'splay.base' assert(require 'socket'.bind('*', job.me.port)):close()");
    workspace.write("twenty.trace", &"0 50\n".repeat(20));
    // Of a splayd's 90 ports, the first job uses 10 and holds 10 more, and the second needs 72.
    let script = "\
        id=$(splay submit app.lua --churn twenty.trace --factor 1 --detach)\n\
        until [ $(splay logs $id --kind out | wc -l) = 20 ]; do [ $SECONDS -lt 40 ]; sleep 0.1; done\n\
        splay submit bind.lua -n 9 --ports 8 --factor 1 --splayd splayd-1 --strict --wait\n";
    inside(&workspace, 2, script).ended(0);
}
