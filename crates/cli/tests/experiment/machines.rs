//! A sweep doesn't blame the program for its machines, or mistake one set of machines for another.

use std::os::unix::fs::PermissionsExt;

use crate::experiment::engines::{measuring, with_ssh};
use crate::support::experiment::{column, experiment, says};
use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

/// A string of 200 MB, which takes twice that while it's built.
const HUNGRY: &str = "#('x'):rep(2e8)";

const SMALL: &str = "ulimit -v 400000";

#[test]
#[ignore = "full tier: runs in real time"]
fn a_small_host_loses_its_runs_to_the_others() {
    let workspace = measuring(HUNGRY, "engine = 'run'\nseeds = '1-4'");
    workspace.write("b.profile", SMALL);
    let sweep = with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:a,b"]).ended(0);
    says(&sweep, "b gets no more runs");
    assert_eq!(column(&workspace, "run.hosts"), ["a"; 4]);
    let repeated = column(&workspace, "run.trouble");
    let repeated = repeated.iter().filter(|trouble| trouble.starts_with("repeated because b "));
    assert!((2..=3).contains(&repeated.count()), "{sweep:#?}");
    assert!(workspace.read("runs/experiments/e/report.html").contains("repeated because b "));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_program_cannot_hide_that_its_host_is_too_small() {
    let workspace =
        measuring(&format!("(pcall(function() return {HUNGRY} end) and 1 or 0)"), "seeds = '1-2'");
    workspace.write("b.profile", SMALL);
    with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:a,b"]).ended(0);
    assert_eq!(column(&workspace, "run.hosts"), ["a"; 2]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_run_that_fits_nowhere_has_failed_but_only_once_that_is_known() {
    let workspace = measuring(HUNGRY, "seeds = '1'");
    workspace.write("a.profile", SMALL);
    workspace.write("b.profile", "echo 'it is down' >&2; exit 255");
    let sweep = || with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:a,b"]);
    says(&sweep().ended(14), "the machines left 1 run without a result");
    assert_eq!(column(&workspace, "status"), ["14"]);
    assert!(workspace.read("runs/experiments/e/report.html").contains("without a result: a "));

    workspace.write("b.profile", SMALL);
    let again = sweep().ended(1);
    says(&again, "1 run failed");
    assert!(!again.err.contains("no more runs"), "{again:#?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn timings_from_different_processors_bring_a_warning() {
    let workspace = measuring("1", "engine = 'run'\ninstances = [1, 2]\nseeds = '1'");
    assert!(!experiment(&workspace, &["run", "e.toml"]).ended(0).err.contains("processors"));
    let hosts = format!("runs/experiments/e/runs/{}/hosts.json", column(&workspace, "id")[0]);
    workspace.write(&hosts, &workspace.read(&hosts).replace("\"cpu\": \"", "\"cpu\": \"Older "));
    // With its checksums, the edited run would count as damaged.
    std::fs::remove_file(workspace.path().join(hosts).with_file_name("crc32.json")).unwrap();
    says(&experiment(&workspace, &["show", "e.toml"]).ended(0), "mix timings from different processors");
    assert!(workspace.read("runs/experiments/e/report.html").contains("1 run on Older "));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn runs_on_kubernetes_belong_to_their_context() {
    let workspace = measuring("1", "engine = 'testbed'\nseeds = '1'");
    let name = "kubernetes context=lab namespace=default pods=3 cpu=1 memory=2Gi";
    inside(&workspace, 1, &format!("SPLAY_MACHINES='{name}' splay experiment run e.toml")).ended(0);
    for (context, missing) in [("lab", "0 runs are missing"), ("teaching", "1 run is missing")] {
        workspace
            .write("kubectl", &format!("#!/bin/sh\necho '{{\"contexts\": [{{\"name\": \"{context}\"}}]}}'"));
        std::fs::set_permissions(workspace.path().join("kubectl"), std::fs::Permissions::from_mode(0o755))
            .unwrap();
        let mut command = workspace.splay(&["experiment", "run", "e.toml", "--on=kubernetes", "--dry-run"]);
        command.env("PATH", workspace.path());
        says(&Outcome::of(command).ended(0), missing);
    }
    says(&experiment(&workspace, &["show", "e.toml", "--on", "kubernetes:--context lab"]).ended(0), name);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_plot_marks_the_faults_of_runs_on_other_machines() {
    let keys = "seeds = '1-2'\nfaults = 'at 1s pause {1} for 1s'\n[[plot]]\nx = 'time'\ny = 'value'";
    let workspace = measuring("events.sleep(3) and 1 or 1", keys);
    with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:a,b"]).ended(0);
    assert!(workspace.read("runs/experiments/e/plot-1.svg").contains(">pause<"));
}

/// An expression that runs `code` in only the first run that evaluates it.
fn once(workspace: &Workspace, code: &str) -> String {
    let marker = workspace.path().join("marker");
    format!(
        "(function() local ffi = require 'ffi' \
           ffi.cdef 'int mkdir(const char *, int); int raise(int); \
             void __assert_fail(const char *, const char *, int, const char *);' \
           if ffi.C.mkdir('{}', 448) == 0 then {code} end return 1 end)()",
        marker.display()
    )
}

#[test]
#[ignore = "full tier: runs in real time"]
fn repeats_hide_neither_a_rare_abort_nor_a_rare_runaway() {
    let abort = "ffi.C.__assert_fail('has_room', 'ring.c', 7, 'put')";
    let runaway = "local kept = {} for n = 1, 1000 do kept[n] = ('x'):rep(1e7 + n) end";
    for (code, reason) in [(abort, "Assertion `has_room' failed"), (runaway, "not enough memory")] {
        let markers = Workspace::new();
        let workspace = measuring(&once(&markers, code), "engine = 'run'\nseeds = '1-2'");
        workspace.write("a.profile", SMALL);
        workspace.write("b.profile", SMALL);
        let sweep = with_ssh(&workspace, &["run", "e.toml", "--on", "ssh:a,b"]).ended(1);
        says(&sweep, reason);
        says(&sweep, "1 run failed");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_run_that_was_told_to_end_stays_missing() {
    let markers = Workspace::new();
    let workspace =
        measuring(&once(&markers, "ffi.C.raise(15) events.sleep(9)"), "engine = 'run'\nseeds = '1'");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(14), "ended the run with a signal");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), "1 to do");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_suspended_run_is_repeated() {
    let suspend = "os.execute('mkdir marker && kill -STOP $PPID && sleep 2 && kill -CONT $PPID')";
    let elapsed =
        format!("(function() local began = misc.time() {suspend} return misc.time() - began end)()");
    let workspace = measuring(&elapsed, "engine = 'run'\nseeds = '1'");
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    let trouble = &column(&workspace, "run.trouble")[0];
    assert!(trouble.starts_with("repeated because the machine was suspended or stalled"), "{trouble}");
    assert!(column(&workspace, "value")[0].parse::<f64>().unwrap() < 2.0);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn runs_count_only_for_requests_that_resolve_in_the_same_way() {
    let workspace = measuring("1", "engine = 'testbed'\nseeds = '1'");
    let plan = |on: &str, constraint: Option<&str>| {
        let mut command = workspace.splay(&["experiment", "run", "e.toml", "--dry-run", "--on", on]);
        command.env("PATH", workspace.path()).envs(constraint.map(|value| ("SALLOC_CONSTRAINT", value)));
        Outcome::of(command).ended(0)
    };
    inside(&workspace, 1, "SPLAY_MACHINES='slurm nodes=1' splay experiment run e.toml").ended(0);
    says(&plan("slurm:-N 1 --mail-type=END", None), "0 runs are missing");
    says(&plan("slurm:-N 1", Some("new")), "don't count for slurm nodes=1 -C new");

    for entry in std::fs::read_dir(workspace.path().join("runs/experiments/e/runs")).unwrap() {
        let path = entry.unwrap().path().join("run.json");
        let record = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, record.replacen('{', r#"{"resolved_machines": "slurm nodes=1 -C old","#, 1))
            .unwrap();
    }
    says(&plan("slurm:-N 1", Some("old")), "0 runs are missing");
    says(&plan("slurm:-N 1", Some("new")), "1 run is missing");
    says(&plan("slurm:-N 1", None), "don't count for slurm nodes=1 #2");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_damaged_run_is_not_replaced_by_one_from_other_machines() {
    let workspace = measuring("1", "engine = 'testbed'\nseeds = '1'");
    for name in ["older", "newer"] {
        inside(&workspace, 1, &format!("SPLAY_MACHINES={name} splay experiment run e.toml")).ended(0);
    }
    let id = column(&workspace, "id").remove(0);
    for name in ["samples.csv.gz", "run.json"] {
        workspace.write(&format!("runs/experiments/e/runs/{id}/{name}"), "");
        says(&experiment(&workspace, &["show", "e.toml"]).ended(3), &format!("{id}/{name}"));
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn show_follows_an_ssh_name_to_its_present_host() {
    let workspace = measuring("1", "engine = 'run'\nseeds = '1'");
    let shown = |command: &str, on: &str| {
        let outcome = with_ssh(&workspace, &[command, "e.toml", "--on", on]).ended(0);
        (column(&workspace, "id").remove(0), outcome)
    };
    let (earlier, _) = shown("run", "ssh:a");
    let path = format!("runs/experiments/e/runs/{earlier}/run.json");
    let mut record: serde_json::Value = serde_json::from_str(&workspace.read(&path)).unwrap();
    record["resolved_machines"] = "ssh:retired".into();
    workspace.write(&path, &record.to_string());
    let (present, _) = shown("run", "ssh:a");
    assert_ne!(present, earlier);

    let (id, outcome) = shown("show", "ssh:a");
    assert_eq!(id, present);
    says(&outcome, "reports on them: ssh:a #1");
    assert_eq!(shown("show", "ssh:a #1").0, earlier);
}

#[test]
fn a_run_that_c_code_ends_has_failed_until_it_is_repeated() {
    let markers = Workspace::new();
    let code = "ffi.cdef 'void exit(int);' ffi.C.exit(0)";
    let workspace = measuring(&once(&markers, code), "instances = 1\nseeds = '1-2'");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(1), "exit(0)");
    let mut statuses = column(&workspace, "status");
    statuses.sort();
    assert_eq!(statuses, ["0", "1"]);
    says(&experiment(&workspace, &["run", "e.toml"]).ended(1), "--again");
    experiment(&workspace, &["run", "e.toml", "--again"]).ended(0);
}
