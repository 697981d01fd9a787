//! Slips in an experiment's file get a message that names them, and a sweep reuses only what still holds.

use crate::support::experiment::{column, experiment, says};
use crate::support::{Outcome, Workspace};

#[test]
fn a_slip_is_named_rather_than_its_consequence() {
    const PLOT: &str = "[[plot]]\nx = 'instances'\ny = 'duration'";
    let workspace = Workspace::with("");
    for (keys, status, message) in [
        ("seeds = 1-3\ninstances = 2", 4, "needs quotes, as in \"1-3\""),
        (&format!("nodes = [2, 4]\n{PLOT}"), 4, "unknown key `nodes`"),
        (&format!("seed = [1, 2]\ninstances = [2, 4]\n{PLOT}"), 4, "write seeds in `seeds`"),
        ("instances = 2\n[arguments]\nloss = '5%'", 4, "`loss` is under [arguments]"),
        ("", 0, "single instance"),
    ] {
        workspace.write("e.toml", &format!("app = 'app.lua'\n{keys}"));
        says(&experiment(&workspace, &["run", "e.toml"]).ended(status), message);
    }
    says(&experiment(&workspace, &["run", "app.lua"]).ended(2), "is a program");
}

#[test]
fn a_slip_beside_the_settings_of_a_layer_is_refused() {
    let workspace = Workspace::with(
        "require('splay.measure')('size', require('splay.layer').new('own', {}, { size = 1 }).p.size)",
    );
    let run = |arguments: &str| {
        workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 2\n[arguments]\n{arguments}"));
        experiment(&workspace, &["run", "e.toml"])
    };
    for (arguments, message) in [
        ("'own.size' = 2\nloss = '50%'", "`loss` is under [arguments]"),
        ("own.size = 2", "in quotes, as \"own.size\""),
        ("[arguments.own]\nsize = 2", "in quotes, as \"own.size\""),
        ("own.size = [2, 3]", "needs quotes"),
        ("[arguments.kademlia]\nk = 2", "in quotes, as \"kademlia.k\""),
        ("[[plot]]\nx = 'instances'\ny = 'size'\nseeds = '1-2'", "belongs above the first table"),
    ] {
        says(&run(arguments).ended(4), message);
    }
    run("'own.size' = 2\nmode = { fast = 1 }\n[arguments.style]\nplain = 1").ended(0);
    assert_eq!(column(&workspace, "size"), ["2"]);
}

#[test]
fn a_declared_parameter_may_have_the_name_of_an_option() {
    let workspace = Workspace::with("require('splay.cli').parameters { loss = 0 }");
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 2\n[arguments]\nloss = 1");
    assert!(!experiment(&workspace, &["run", "e.toml"]).ended(0).err.contains("loss"));
}

#[test]
fn a_run_is_repeated_when_a_variable_that_it_read_changes() {
    let workspace = Workspace::with("require('splay.measure')('fanout', tonumber(os.getenv 'FANOUT'))");
    workspace.write("e.toml", "app = 'app.lua'\nengine = 'run'\ninstances = 1");
    for (value, work) in [("3", "1 to do"), ("3", "0 of them missing"), ("6", "1 to do")] {
        let mut command = workspace.splay(&["experiment", "run", "e.toml"]);
        command.env("FANOUT", value).env("UNREAD", work);
        says(&Outcome::of(command).ended(0), work);
        assert_eq!(column(&workspace, "fanout"), [value]);
    }
}

#[test]
fn a_formula_is_drawn_over_boxes() {
    let workspace = Workspace::with("require('splay.measure')('hops', job.position)");
    let plot = "[[plot]]\nx = 'instances'\ny = 'hops'\nstyle = 'box'\nreference = { half = 'x / 2' }";
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = [6, 10]\n{plot}"));
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    let table = workspace.read("runs/experiments/e/plot-1.tidy.csv");
    let mut reader = csv::Reader::from_reader(table.as_bytes());
    let rows = reader.deserialize::<std::collections::BTreeMap<String, String>>().map(Result::unwrap);
    let of_formula = rows.filter(|row| row["source"] == "formula").map(|row| row["hops"].clone());
    assert_eq!(Vec::from_iter(of_formula), ["3", "5"], "{table}");
}

#[test]
fn a_run_that_is_killed_once_is_repeated() {
    let workspace = Workspace::new();
    let mark = workspace.path().join("was-killed");
    let kill = format!("os.execute 'mkdir {} && kill -9 $PPID'", mark.display());
    workspace.write("app.lua", &format!("{kill} require('splay.measure')('done', 1)"));
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 1");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(0), "repeating a run because");
    assert_eq!(column(&workspace, "done"), ["1"]);
}
