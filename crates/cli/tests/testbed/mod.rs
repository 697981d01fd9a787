//! Tests the testbed commands. Each test has a testbed of real processes.

mod faults;
mod folder;
mod leaving_nodes;
mod mishaps;
mod network;
pub mod reports;
mod terminal;
mod upgrade;
mod upkeep;
mod verdicts;

use crate::support;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::support::testbed::{app, inside, programs};
use crate::support::{Outcome, Workspace};

const TALKER: &str = r#"
require "splay.base"
local first = ...
events.run(function()
  print("plain " .. job.position .. " " .. (job.env.MODE or "none") .. " " .. tostring(first))
  log:warning("careful " .. job.position)
  log:debug("hidden " .. job.position)
  if job.position == 1 then
    local file = assert(io.open("results/found.txt", "w"))
    file:write("treasure")
    file:close()
  end
  events.sleep(0.3)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn hello_and_a_ring() {
    let script = format!(
        "splay submit {} -n 5 --wait\nsplay submit {} -n 20 --wait\nsplay jobs --json",
        app("docs/code/hello/hello.lua"),
        app("apps/chord.lua")
    );
    let outcome = inside(&Workspace::new(), 3, &script).ended(0);
    assert!(outcome.out.contains("this is instance"), "{outcome:#?}");
    assert!(outcome.out.contains("ring correct: 20 nodes"), "{outcome:#?}");
    let jobs = &outcome.out[outcome.out.find("[\n").expect("JSON")..];
    let jobs: serde_json::Value = serde_json::from_str(jobs).expect("JSON");
    let ended =
        |job: &serde_json::Value| (job["state"].as_str().map(str::to_owned), job["finished"].as_u64());
    let ended: Vec<_> = jobs.as_array().expect("a list").iter().map(ended).collect();
    assert_eq!(ended, [(Some("ended".into()), Some(5)), (Some("ended".into()), Some(20))]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn lines_are_filtered_options_arrive_results_come_back() {
    let workspace = Workspace::new();
    workspace.write("talker.lua", TALKER);
    let script = "\
        id=$(splay submit talker.lua -n 3 --env MODE=fast --detach -- first)\n\
        splay logs $id -f > followed\n\
        splay logs $id --instance 2 --kind out > two\n\
        splay logs $id --level warning > warnings\n\
        splay logs $id --grep hidden -o found.log\n\
        splay logs $id --tail 1 --json > last\n\
        splay results $id -o out\n\
        splay resubmit $id --wait --quiet\n\
        splay job $id > about\n";
    inside(&workspace, 2, script).ended(0);
    let texts = |name: &str| {
        let mut lines: Vec<String> = workspace
            .read(name)
            .lines()
            .map(|line| support::without_prefix(line).1.trim_start().to_owned())
            .collect();
        lines.sort();
        lines
    };
    assert!(workspace.read("followed").contains("plain 1 fast first"), "{}", workspace.read("followed"));
    assert_eq!(texts("two"), ["plain 2 fast first"]);
    let warnings = texts("warnings");
    assert_eq!(warnings.len(), 3, "{warnings:?}");
    assert!(warnings.iter().all(|line| line.contains("careful")), "{warnings:?}");
    assert!(workspace.read("found.log").lines().all(|line| line.contains("hidden")));
    assert_eq!(workspace.read("last").lines().count(), 1);
    assert_eq!(workspace.read("out/1/found.txt"), "treasure");
    assert!(workspace.read("about").contains("3 finished"), "{}", workspace.read("about"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn an_experiment_has_samples_and_counters() {
    let workspace = Workspace::new();
    workspace.write(
        "steps.lua",
        r#"
require "splay.base"
local measure = require "splay.measure"
local rpc = require "splay.rpc"
function step() return "done" end
events.run(function()
  rpc.server(job.me)
  for n = 1, 24 do
    events.sleep(0.1)
    if job.position == 1 then measure("step", n) assert(rpc.call(job.nodes[2], "step")) end
  end
  events.sleep(0.5)
  events.exit()
end)
"#,
    );
    let plots = "[[plot]]\nx = \"time\"\ny = \"calls\"\n\n[[plot]]\ncdf = \"step\"\n";
    workspace.write(
        "steps.toml",
        &format!("app = \"steps.lua\"\nengine = \"testbed\"\nseeds = \"1-2\"\ninstances = [4]\n\n{plots}"),
    );
    let script = "splay experiment run steps.toml\n\
        for table in samples counters; do gzip -dc runs/experiments/steps/$table.csv.gz > $table; done\n";
    inside(&workspace, 2, script).ended(0);
    assert_eq!(workspace.read("samples").lines().count(), 1 + 2 * 24);
    let counters = workspace.read("counters");
    assert!(counters.starts_with("run,seconds,live,messages,bytes,calls,drops,cpu_seconds\n"), "{counters}");
    let mut runs: BTreeMap<&str, Vec<Vec<f64>>> = BTreeMap::new();
    for line in counters.lines().skip(1) {
        let (run, row) = line.split_once(',').expect("columns");
        runs.entry(run)
            .or_default()
            .push(row.split(',').map(|value| value.parse().unwrap_or(-1.0)).collect());
    }
    assert_eq!(runs.len(), 2);
    for rows in runs.values() {
        let second = &rows[1];
        // Four live instances, and a call every tenth of a second.
        assert_eq!((second[0], second[1]), (2.0, 4.0), "{counters}");
        assert!(second[2] >= 5.0 && second[4] >= 5.0 && second[6] > 0.0, "{counters}");
        assert_eq!(rows.iter().map(|row| row[4]).sum::<f64>(), 24.0, "{counters}");
    }
}

/// `for` ends a run on every engine, and that is no failure.
#[test]
#[ignore = "full tier: runs in real time"]
fn an_experiment_ends_after_its_time() {
    let workspace = Workspace::new();
    workspace.write(
        "ticks.lua",
        "require 'splay.base'\nlocal measure = require 'splay.measure'\n\
         events.run(function() measure('tick', 7) events.periodic(1, function() end) end)\n",
    );
    for engine in ["sim", "run", "testbed"] {
        let name = format!("{engine}.toml");
        workspace.write(
            &name,
            &format!("app = \"ticks.lua\"\nengine = \"{engine}\"\ninstances = 3\nfor = \"2s\"\n"),
        );
    }
    let script =
        "for engine in sim run testbed; do splay experiment run $engine.toml 2> errors || exit; done\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    let rows: Vec<&str> = outcome.out.lines().filter(|line| !line.contains("runs")).collect();
    assert_eq!(rows.len(), 3, "{outcome:#?}");
    assert!(rows.iter().all(|row| row.split_whitespace().last() == Some("7")), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_job_of_a_killed_experiment_ends() {
    let workspace = Workspace::with("require 'splay.base'\nevents.run(function() events.sleep(600) end)\n");
    workspace.write("e.toml", "app = 'app.lua'\nengine = 'testbed'\ninstances = 2\n");
    let script = "splay experiment run e.toml & experiment=$!\n\
        until splay jobs | grep -q running; do sleep 0.1; done\n\
        kill -9 $experiment\n\
        for _ in $(seq 200); do splay jobs > jobs; grep -q killed jobs && break; sleep 0.1; done\n";
    inside(&workspace, 2, script).ended(0);
    assert!(workspace.read("jobs").contains("killed"), "{}", workspace.read("jobs"));
}

#[test]
#[ignore = "full tier: slow"]
fn all_engines_write_the_same_tables() {
    let workspace = Workspace::new();
    workspace.write(
        "app.lua",
        "require 'splay.base'\nprint 'measured latency 20 ms'\n\
         events.run(function() require 'splay.measure'('round trip', tonumber(io.open('data/size'):read()), 'a\\nb') end)\n",
    );
    std::fs::create_dir(workspace.path().join("data")).expect("a folder");
    workspace.write("data/size", "5");
    for (name, engine, sent) in [
        ("sim", "sim", ""),
        ("run", "run", ""),
        ("file", "testbed", "file = 'data/size'"),
        ("folder", "testbed", "file = 'data'"),
    ] {
        workspace.write(
            &format!("{name}.toml"),
            &format!("app = 'app.lua'\nengine = '{engine}'\ninstances = 2\n{sent}"),
        );
    }
    let script = "for size in 5 7; do echo $size > data/size\n\
        for name in sim run file folder; do splay experiment run $name.toml || exit; done\ndone\n\
        gzip -d runs/experiments/*/*.csv.gz\n";
    inside(&workspace, 2, script).ended(0);
    let table = |name: &str, table: &str| {
        let text = workspace.read(&format!("runs/experiments/{name}/{table}.csv"));
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let rows: Vec<BTreeMap<String, String>> =
            reader.deserialize().map(|row| row.expect("a row")).collect();
        (text.lines().next().expect("a header").to_owned(), rows)
    };
    for (name, engine) in [("sim", "sim"), ("run", "run"), ("file", "testbed"), ("folder", "testbed")] {
        assert_eq!(table(name, "runs").1[0]["engine"], engine);
        for other in ["samples", "counters", "instances"] {
            assert_eq!(table(name, other).0, table("sim", other).0, "{name}");
        }
        let (samples, instances) = (table(name, "samples").1, table(name, "instances").1);
        let samples: Vec<_> =
            samples.iter().map(|row| ["measure", "value", "key"].map(|column| &row[column])).collect();
        assert_eq!(samples, [["round trip", "7.0", "a\nb"]; 2], "{name}");
        let instances: Vec<_> = instances.iter().map(|row| [&row["instance"], &row["calls_made"]]).collect();
        assert_eq!(instances, [["1", "0"], ["2", "0"]], "{name}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_experiment_of_the_guide_runs_on_all_engines() {
    let workspace = Workspace::new();
    let read =
        |name: &str| std::fs::read_to_string(app(&format!("docs/code/experiment/{name}"))).expect(name);
    for name in ["gossip.lua", "figures.lua"] {
        workspace.write(name, &read(name));
    }
    // Smaller and shorter, and without the loss that only a simulation has.
    let mut experiment = read("gossip.toml");
    for (from, to) in [
        ("1-10", "1"),
        ("[100, 1000]", "[10]"),
        ("instances = 1000", "instances = 10"),
        ("from 10s to 30s", "from 1s to 3s"),
        ("40s", "5s"),
        ("loss = [\"0%\", \"5%\"]", ""),
        ("loss = \"5%\", ", ""),
        ("\"push\", \"rumor\", ", ""),
    ] {
        assert!(experiment.contains(from), "{from}");
        experiment = experiment.replace(from, to);
    }
    let engines = ["sim", "run", "testbed"];
    for engine in engines {
        workspace.write(&format!("{engine}.toml"), &experiment.replace("\"sim\"", &format!("\"{engine}\"")));
    }
    inside(&workspace, 2, "for name in sim run testbed; do splay experiment run $name.toml; done").ended(0);
    for engine in engines {
        let table = workspace.read(&format!("runs/experiments/{engine}/runs.csv"));
        let mut reader = csv::Reader::from_reader(table.as_bytes());
        let starts = |row: csv::Result<BTreeMap<String, String>>| {
            let row = row.expect("a row");
            assert!(row["delivery"].parse::<f64>().is_ok_and(|delivery| delivery > 0.0), "{table}");
            (row["churn"].clone(), row["started.count"].parse().expect("a number"))
        };
        let starts: BTreeMap<String, f64> = reader.deserialize().map(starts).collect();
        assert_eq!((starts["none"], starts["storm"]), (10.0, 13.0), "{engine}: {table}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_of_broken_instances_ends_by_itself() {
    let workspace = Workspace::new();
    workspace.write(
        "broken.lua",
        "require 'splay.base'\nrpc = require 'splay.rpc'\nevents.run(function()\n  rpc.server(job.me)\n  events.sleep(0.5)\n  local n = arg[1] + 1\nend)\n",
    );
    // Another thread of it waits for its next turn: it is at work.
    workspace.write(
        "slow.lua",
        "require 'splay.base'\nevents.run(function()\n  events.periodic(60, function() print('turn') end)\n  error('first')\nend)\n",
    );
    let script = "\
        slow=$(splay submit slow.lua --detach)\n\
        kept=$(splay submit broken.lua -n 2 --keep-broken --detach -- word)\n\
        status=0; splay submit broken.lua -n 3 --wait -- word || status=$?; echo status $status\n\
        splay jobs --json > jobs\n\
        until splay job $kept > kept; grep -q idle kept; do sleep 0.3; done\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert!(outcome.out.contains("status 11\n"), "{outcome:#?}");
    let jobs: serde_json::Value = serde_json::from_str(&workspace.read("jobs")).expect("JSON");
    let states = [0, 1, 2].map(|job| jobs[job]["state"].as_str().expect("a state"));
    assert_eq!(states, ["running", "running", "failed"], "{jobs:#}");
    let why = "only idle servers are left: the first thread of every live instance has died of an error";
    assert_eq!((&jobs[2]["why"], &jobs[2]["failed"]), (&why.into(), &3.into()), "{jobs:#}");
    assert!(workspace.read("kept").contains(why), "{}", workspace.read("kept"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_is_found_by_its_name_the_start_of_its_identifier_or_as_the_latest() {
    let workspace = Workspace::new();
    workspace.write("short.lua", "print('short one')");
    workspace.write("idle.lua", "require 'splay.base' events.run(function() events.sleep(600) end)");
    let script = "\
        short=$(splay submit short.lua --detach)\n\
        splay logs latest -f > by-latest\n\
        idle=$(splay submit idle.lua --detach)\n\
        splay logs short > by-name\n\
        splay logs ${short:0:9} > by-start\n\
        splay results short\n\
        test \"$(splay kill latest)\" = \"killing $idle\"\n\
        again=$(splay resubmit short --detach)\n\
        splay job latest | grep $again\n\
        status=0; splay delete short 2> refusal || status=$?; test $status = 9\n\
        grep \"fits 2 jobs.* $again, $short\" refusal\n\
        splay logs $short > kept\n\
        splay delete ${short:0:9} | grep $short\n";
    inside(&workspace, 1, script).ended(0);
    for file in ["by-latest", "by-name", "by-start", "kept"] {
        assert!(workspace.read(file).contains("short one"), "{file}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn failed_instances_come_first() {
    let workspace = Workspace::new();
    workspace.write("one.lua", "require 'splay.base'\nif job.position == 44 then error('on purpose') end\n");
    let script = "\
        id=$(splay submit one.lua -n 45 --detach)\n\
        until splay jobs --active | grep -q 'no jobs'; do sleep 0.2; done\n\
        splay job $id > about\n";
    inside(&workspace, 2, script).ended(0);
    let about = workspace.read("about");
    let first = about.lines().skip_while(|line| !line.contains("INSTANCE")).nth(1).expect("an instance");
    assert!(first.trim_start().starts_with("44 ") && first.contains("one.lua:2: on purpose"), "{about}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn refusals_are_one_line_and_a_status() {
    let workspace = Workspace::new();
    workspace.write("idle.lua", "require 'splay.base' events.run(function() events.sleep(60) end)");
    workspace.write(
        "header.lua",
        "--[[\nBEGIN SPLAY RESSOURCES RESERVATION\nnb_spalyds 3\nEND SPLAY RESSOURCES RESERVATION\n]]",
    );
    workspace.write("fails.lua", "error('on purpose')");
    let script = "\
        try() { local want=$1; shift; local got=0; \"$@\" >out 2>err || got=$?; \
          if [ $got != $want ]; then echo \"$*: $got, not $want\"; cat err; exit 99; fi; tail -n 1 err; }\n\
        try 4 splay submit header.lua\n\
        try 2 splay submit idle.lua -n 0\n\
        try 9 splay job nothing\n\
        try 1 splay submit fails.lua --wait\n\
        truncate -s 65M large && try 9 splay submit idle.lua --file large\n\
        try 12 splay submit idle.lua -n 500 --strict --wait\n\
        SPLAY_TOKEN=wrong try 8 splay jobs\n\
        try 7 env SPLAY_CONTROLLER=https://127.0.0.1:1 splay jobs\n\
        echo long-enough | try 0 splay users add ann\n\
        export XDG_CONFIG_HOME=$PWD/ann\n\
        echo wrong-password | try 8 splay login $SPLAY_CONTROLLER -u ann --fingerprint $SPLAY_FINGERPRINT\n\
        echo long-enough | try 7 splay login $SPLAY_CONTROLLER -u ann --fingerprint $(printf 'ab%.0s' {1..32})\n\
        echo long-enough | try 7 splay login $SPLAY_CONTROLLER -u ann\n\
        echo long-enough | try 0 splay login $SPLAY_CONTROLLER -u ann --name lab --fingerprint $SPLAY_FINGERPRINT\n\
        stat -c %a ann/splay/controllers.json\n\
        id=$(splay submit idle.lua --detach)\n\
        asann() { env -u SPLAY_CONTROLLER -u SPLAY_TOKEN \"$@\"; }\n\
        try 8 asann splay kill $id\n\
        try 8 asann splay users add eve --role admin < /dev/stdin <<< long-enough\n\
        splay kill $id --reason 'enough of it'\n\
        try 10 bash -c \"until splay job $id | grep -q killed; do sleep 0.2; done; exit 10\"\n\
        splay job $id\n\
        try 0 asann splay logout\n\
        try 8 asann splay jobs\n";
    let outcome = inside(&workspace, 1, script).ended(0);
    let out = &outcome.out;
    for expected in [
        "splay: header.lua:3: unknown key `nb_spalyds` (did you mean `nb_splayds`?)",
        "splay: invalid value '0' for '--instances <N>': must be at least 1",
        "splay: refused: ",
        "accepts at most 67.1 MB (max_upload_bytes)",
        "failed",
        "nothing is listening there",
        "is not the one that was trusted",
        "pass --fingerprint ",
        "enough of it",
    ] {
        assert!(out.contains(expected), "{expected}: {outcome:#?}");
    }
    assert!(out.contains("\n600\n"), "{outcome:#?}");
    assert!(!out.contains("wrong-password") && !outcome.err.contains("wrong-password"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn churn_is_replayed_and_a_killed_controller_comes_back() {
    let workspace = Workspace::new();
    workspace
        .write("alive.lua", "require 'splay.base' events.run(function() print('up') events.sleep(60) end)");
    workspace.write("day.trace", "0 6\n0 2 4 6\n1 3\n0 6\n");
    let script = "\
        id=$(splay submit alive.lua --churn day.trace --detach)\n\
        until splay job $id | grep -q '^state  *running'; do sleep 0.1; done\n\
        kill -9 $(cat $SPLAY_UP/controller.pid)\n\
        until splay jobs > jobs; do sleep 0.1; done\n\
        splay logs $id -f > lines\n\
        splay job $id --json > job.json\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert!(outcome.err.contains("controller was killed by signal 9; starting it again"), "{outcome:#?}");
    assert_eq!(
        workspace.read("lines").lines().filter(|line| line.ends_with(" up")).count(),
        5,
        "{}",
        workspace.read("lines")
    );
    let job: serde_json::Value = serde_json::from_str(&workspace.read("job.json")).expect("JSON");
    assert_eq!(job["state"], "ended");
    assert_eq!((&job["churn"]["steps"], &job["churn"]["done"]), (&10.into(), &10.into()), "{job:#}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn nothing_is_left() {
    use rustix::process::Signal;
    let workspace = Workspace::new();
    programs();
    for signal in [Signal::TERM, Signal::HUP, Signal::KILL] {
        let folder = workspace.path().join(format!("kept-{}", signal.as_raw()));
        let kept = folder.to_string_lossy().into_owned();
        let mut command = std::process::Command::new(programs());
        command.args(["up", "-n", "1", "--data", &kept]);
        command.env("XDG_CONFIG_HOME", workspace.path()).stdin(std::process::Stdio::null());
        let child = command.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::piped()).spawn();
        let mut running = support::Running::new(child.expect("it starts"));
        let mut url = String::new();
        let out = running.child.stdout.as_mut().expect("a pipe");
        std::io::BufRead::read_line(&mut std::io::BufReader::new(out), &mut url).expect("a line");
        assert!(url.starts_with("https://127.0.0.1:"), "{url}");
        let sessions =
            || std::fs::read_to_string(workspace.path().join("splay/controllers.json")).expect("sessions");
        assert!(sessions().contains(url.trim()));
        let pids = ["controller.pid", "splayd-1.pid"].map(|name| {
            let text = std::fs::read_to_string(folder.join(name)).expect("a pid");
            text.trim().to_owned()
        });
        running.signal(signal);
        let outcome = running.wait();
        if signal != Signal::KILL {
            assert_eq!(outcome.status, Some(0), "{outcome:#?}");
            assert!(!sessions().contains(url.trim()));
        }
        let begun = Instant::now();
        for pid in pids {
            // An ended process may still wait for its new parent to read its status.
            let runs = || {
                std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
            };
            while runs() {
                assert!(begun.elapsed() < Duration::from_secs(30), "{pid} still runs after {signal:?}");
                std::thread::sleep(Duration::from_millis(50));
            }
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_kept_testbed_keeps_its_address() {
    let workspace = Workspace::new();
    programs();
    let up = || {
        let words = ["up", "-n", "1", "--data", "kept", "--exec", "printenv", "SPLAY_CONTROLLER"];
        let mut command = workspace.splay(&words);
        command.env("XDG_CONFIG_HOME", workspace.path());
        Outcome::of(command).ended(0).out
    };
    let first = up();
    assert!(first.starts_with("https://127.0.0.1:"), "{first}");
    assert_eq!(up(), first);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_is_shared() {
    let workspace = Workspace::new();
    workspace.write("idle.lua", "require 'splay.base' events.run(function() events.sleep(60) end)");
    let script = "\
        node=$(splay nodes --json | sed -n 's/.*\"name\": \"\\(.*\\)\".*/\\1/p' | head -n 1)\n\
        splay node $node --drain | grep -q 'online since .*, drained'\n\
        splay users limit admin --seats 5\n\
        first=$(splay submit idle.lua -n 4 --detach)\n\
        until splay job $first | grep -q '^state  *running'; do sleep 0.2; done\n\
        second=$(splay submit idle.lua -n 2 --detach)\n\
        splay job $second\n\
        splay usage\n\
        splay node $node --undrain\n\
        splay users\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    for expected in [
        "admin may now hold 5 seats",
        "queued (admin holds 4 of 5 allowed seats, and 2 more are needed)",
        "queue       place 1\n",
        "seats held  4 by admin until ",
        "SEAT-HOURS",
    ] {
        assert!(outcome.out.contains(expected) || outcome.err.contains(expected), "{expected}: {outcome:#?}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_guide_is_true() {
    let guide = include_str!("../../../../docs/course/testbed.md");
    let mut script = format!("ln -s {:?} docs; ln -s {:?} apps\n", app("docs"), app("apps"));
    let mut outputs = Vec::new();
    for (index, rest) in guide.split("```sh\n").skip(1).enumerate() {
        let (commands, rest) = rest.split_once("```\n\n```text\n").expect("a command has its output");
        script.push_str(&format!("{{\n{commands}}} >printed-{index} 2>&1\n"));
        outputs.extend(rest.split("```").next());
    }
    let workspace = Workspace::new();
    inside(&workspace, 3, &script).ended(0);
    assert!(outputs.len() >= 4);
    for (index, shown) in outputs.into_iter().enumerate() {
        let printed = workspace.read(&format!("printed-{index}"));
        assert!(
            crate::guide::transcript::same(shown, &printed),
            "expected\n{shown}--- but it printed\n{printed}"
        );
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_reference_names_every_key_that_differs_from_its_option() {
    use splay_engines::job::option_files;
    let reference = include_str!("../../../../docs/operating/jobs.md");
    for &(key, flag) in option_files::keys() {
        let flag = flag.get_long().unwrap();
        let differs = key.replace('_', "-") != flag
            || splay_engines::input::header::OLD_KEYS.iter().any(|(_, name)| *name == key);
        let row = format!("| `{key}` | `--{flag}` |");
        assert_eq!(reference.contains(&row), differs, "{row}");
    }
}
