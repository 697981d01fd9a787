//! Opens the data that programs of release 0.1.0 wrote: `released/0.1.0` has archives of them, and the values in them.
//! The data of a controller that was stopped in order are among the controller's own tests.

mod command_lines;

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::testbed::programs;
use crate::support::{Outcome, Running, Workspace, eventually, free_ports};

fn unpack(name: &str) -> Workspace {
    let workspace = Workspace::new();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/released/0.1.0/{name}.tar.zst"));
    let archive = zstd::Decoder::new(std::fs::File::open(archive).expect("it is there")).expect("Zstandard");
    tar::Archive::new(archive).unpack(workspace.path()).expect("a good archive");
    workspace
}

fn expected(part: &str) -> Value {
    let all: Value = serde_json::from_str(include_str!("0.1.0/expected.json")).expect("JSON");
    all[part].clone()
}

/// Whether a present answer has all of an earlier one; it may have more fields.
fn has_all(now: &Value, then: &Value) -> bool {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(name, then)| now.get(name).is_some_and(|now| has_all(now, then)))
        }
        (Value::Array(now), Value::Array(then)) => {
            now.len() == then.len() && now.iter().zip(then).all(|(now, then)| has_all(now, then))
        }
        (Value::Number(now), Value::Number(then)) => now.as_f64() == then.as_f64(),
        _ => now == then,
    }
}

#[track_caller]
fn assert_has_all(now: &str, then: &Value) {
    let now: Value = serde_json::from_str(now).expect("JSON");
    assert!(has_all(&now, then), "was {then:#}\nand is {now:#}");
}

/// Starts a program that stands beside `splay`.
fn start(workspace: &Workspace, program: &str, words: &[&str]) -> Running {
    let child = Command::new(programs().with_file_name(program))
        .current_dir(workspace.path())
        .args(words)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("it was built with the workspace");
    Running::new(child)
}

#[test]
fn an_object_store_and_a_journal() {
    let workspace = unpack("stores");
    workspace.write("read.lua", include_str!("read.lua"));
    let outcome = Outcome::of(workspace.splay(&["lua", "read.lua"])).ended(0);
    assert_eq!(outcome.out, include_str!("0.1.0/read.txt"));
}

#[test]
fn key_stores() {
    let workspace = unpack("stores");
    // One has a snapshot and a log, the other a log alone.
    for folder in ["etcd", "etcd-log"] {
        let address = format!("127.0.0.1:{}", free_ports(1));
        let words = ["etcd", "--listen", &address, "--data-dir", folder, "--name", "snap"];
        let _server = workspace.start(&words);
        let get = |path: &str| {
            let mut reply = ureq::get(format!("http://{address}/v2/keys{path}")).call().ok()?;
            reply.body_mut().read_to_string().ok()
        };
        eventually("it answers", || get("/").is_some());
        let all = "/?recursive=true&sorted=true&quorum=true";
        assert_has_all(&get(all).expect("it answers"), &expected("etcd")[folder]);
        for (index, then) in
            (4..).zip(expected("etcd")[format!("{folder}, the past")].as_array().expect("a list"))
        {
            let past = format!("/?recursive=true&wait=true&waitIndex={index}");
            assert_has_all(&get(&past).expect("it answers"), then);
        }
    }
}

#[test]
fn a_recording_and_logins() {
    let workspace = unpack("stores");
    let listed = Outcome::of(workspace.splay(&["replay", "ring.rec", "--list"])).ended(0).out;
    assert_eq!(json!(listed.lines().collect::<Vec<_>>()), expected("recording"));

    let mut login = workspace.splay(&["login", "--json"]);
    login.env("XDG_CONFIG_HOME", workspace.path().join("client"));
    assert_has_all(&Outcome::of(login).ended(0).out, &expected("sessions"));
}

#[test]
fn results_of_runs_are_plotted() {
    let workspace = unpack("runs");
    for engine in ["run", "sim"] {
        for kind in ["ring", "graph"] {
            let words = ["plot", &format!("{engine}/stdin/latest"), kind, "-o", "-"];
            let picture = Outcome::of(workspace.splay(&words)).ended(0).out;
            assert!(picture.contains(&format!("{kind} of 5 instances")), "{picture}");
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_kept_testbed() {
    let workspace = unpack("up");
    let folder = workspace.path().display().to_string();
    let words = ["up", "-n", "1", "--data", &folder, "--exec", "splay", "jobs", "--json"];
    let mut command = workspace.splay(&words);
    programs();
    command.env("XDG_CONFIG_HOME", workspace.path());
    assert_has_all(&Outcome::of(command).ended(0).out, &expected("up"));
}

/// The controller was killed during a job, then its splayds: a part of the log is in their spools alone.
#[test]
fn reports_that_a_killed_controller_never_got() {
    let workspace = unpack("controller-killed");
    let then = expected("killed");
    let address = format!("127.0.0.1:{}", free_ports(1));
    let url = format!("https://{address}");
    workspace
        .write("controller.toml", &format!("listen = '{address}'\nurl = '{url}'\ndata = 'controller'\n"));
    let _controller = start(&workspace, "splay-controller", &["serve", "--config", "controller.toml"]);

    let mut fingerprint = String::new();
    let mut splayds = Vec::new();
    for name in ["splayd-1", "splayd-2", "splayd-3"] {
        let file = format!("{name}/controller.json");
        let mut joined: Value = serde_json::from_str(&workspace.read(&file)).expect("JSON");
        joined["url"] = json!(url);
        workspace.write(&file, &joined.to_string());
        fingerprint = joined["fingerprint"].as_str().expect("a text").to_owned();
        let first = free_ports(20);
        let ports = format!("{first}-{}", first + 19);
        splayds.push(start(
            &workspace,
            "splayd",
            &["run", "--data-directory", name, "--ports", &ports, "--max-instances", "20"],
        ));
    }
    let splay = |words: &[&str]| {
        let mut command = workspace.splay(words);
        command.env("XDG_CONFIG_HOME", workspace.path()).write_stdin("snapshot-admin");
        Outcome::of(command)
    };
    let login = ["login", &url, "-u", "admin", "--fingerprint", &fingerprint, "--password-stdin"];
    eventually("the controller lets its administrator in", || splay(&login).status == Some(0));

    let id = then["job"].as_str().expect("a text");
    let job =
        || -> Value { serde_json::from_str(&splay(&["job", id, "--json"]).ended(0).out).expect("JSON") };
    eventually("the job ends", || job()["state"] == then["state"]);
    assert_eq!(job()["why"], then["why"]);
    let lines = || -> Vec<String> {
        let log = splay(&["logs", id, "--json"]).ended(0).out;
        let line = |line: &str| -> Value { serde_json::from_str(line).expect("JSON") };
        let text = |line: Value| {
            let position = line["position"].as_u64().expect("a number");
            format!("[{position:>3}] {}", line["text"].as_str().expect("a text"))
        };
        log.lines().map(line).map(text).collect()
    };
    eventually("all lines arrive", || json!(lines()) == then["lines"]);
    let jobs: Value = serde_json::from_str(&splay(&["jobs", "--json"]).ended(0).out).expect("JSON");
    let mut others: Vec<&str> = jobs
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|job| job["id"].as_str())
        .filter(|job| *job != id)
        .collect();
    others.sort_unstable();
    assert_eq!(json!(others), then["other jobs"]);
}
