//! Tests the kinds of references, declared differences, the quick form and the control of an experiment.

use crate::support::{Outcome, Workspace};

/// Measures k, or 1 without its mechanism.
const PROGRAM: &str = r#"require "splay.base"
local p = require("splay.cli").parameters { k = 1, grows = true, extra = 0 }
require "splay.measure"("v", (p.grows and p.k or 1) + p.extra)
"#;

const EXPERIMENT: &str = r#"app = "app.lua"
seeds = "1-2"
deviations = ["It has <no> disk."]
[arguments]
k = [1, 2, 3]
[reference.Paper]
published = "Journal 1, 2000"
figure = "figure 4"
page = 3
values = "printed"
[reference.line]
model = "y = x"
[reference.old]
unverified = "It was not at hand."
[quick]
seeds = 1
arguments = { k = [2] }
[control]
name = "no growth"
arguments = { grows = false }
[[plot]]
x = "k"
y = "v"
reference = { Paper = "paper.csv", line = "x", old = "old.csv" }
tolerance = "2%"
differs = [{ reference = 5, measured = 3, cause = "No disk." }]
quick = { tolerance = "3% + 0.5" }
[[plot]]
histogram = "v"
by = "k"
quick = false
"#;

fn run(workspace: &Workspace, experiment: &str, words: &[&str]) -> Outcome {
    workspace.write("e.toml", experiment);
    workspace.write("paper.csv", "k,v\n1,1\n2,2\n3,5\n");
    workspace.write("old.csv", "k,v\n1,70\n");
    Outcome::of(workspace.splay(&[&["experiment", "run", "e.toml"], words].concat()))
}

#[track_caller]
fn contains(text: &str, parts: &[&str]) {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    parts.iter().for_each(|part| assert!(text.contains(part), "`{part}` in {text}"));
}

#[test]
fn references_show_their_kind_and_differences_their_cause() {
    let workspace = Workspace::with(PROGRAM);
    let outcome = run(&workspace, EXPERIMENT, &[]).ended(0);
    contains(
        &outcome.out,
        &["2 2 2 0 2 Paper (published) agrees", "3 5 3 0 2 Paper (published) differs, as declared"],
    );
    assert!(outcome.out.trim_end().ends_with("old (unverified)"), "{outcome:#?}");
    let verdict = "2 of 3 values within 2 % of the reference; 1 differs, as declared";
    let source = "Paper (published): Journal 1, 2000, figure 4, page 3; printed";
    contains(&outcome.err, &[verdict, "plot 1: differs: No disk.", source]);
    let legend = ["Paper (published)", "line (model)", "old (unverified)"];
    contains(&workspace.read("runs/experiments/e/plot-1.svg"), &legend);
    contains(
        &workspace.read("runs/experiments/e/report.html"),
        &[verdict, source, "It has &lt;no&gt; disk."],
    );

    let fewer = EXPERIMENT
        .split("[[plot]]\nhistogram")
        .next()
        .unwrap()
        .replace("measured = 3", "x = 2, measured = 3");
    contains(
        &run(&workspace, &fewer, &[]).ended(1).err,
        &["expects 3 for the reference 5, but no such value differs"],
    );
    assert!(!workspace.path().join("runs/experiments/e/plot-2.pdf").exists());

    let second = format!(
        "{EXPERIMENT}[[plot]]\ncdf = 'v'\nonly = {{ k = 2 }}\nreference = {{ line = '1' }}\ntolerance = 0\n"
    );
    run(&workspace, &second, &["--only=k=1"]).ended(0);

    // A declared difference excuses only its own value.
    let moved =
        run(&workspace, &EXPERIMENT.replace("[arguments]", "[arguments]\nextra = 0.1"), &["--only=k=3"])
            .ended(1);
    contains(
        &moved.err,
        &["0 of 1 values within 2 % of the reference; 1 differs;", "only the selected runs"],
    );
}

#[test]
#[ignore = "full tier: slow"]
fn a_control_has_to_differ() {
    let workspace = Workspace::with(PROGRAM);
    let quick = run(&workspace, EXPERIMENT, &["--quick"]).ended(0);
    contains(&quick.err, &[", 1 to do", "1 of 1 values within 3 % + 0.5", "experiments/e-quick/report.html"]);
    assert!(!workspace.path().join("runs/experiments/e-quick/plot-2.svg").exists());
    let control = run(&workspace, EXPERIMENT, &["--quick", "--control"]).ended(0);
    contains(&control.err, &["the control (no growth) differs from the reference"]);
    let blind = run(&workspace, &EXPERIMENT.replace("3% + 0.5", "50%"), &["--quick", "--control"]).ended(1);
    contains(&blind.err, &["the control (no growth) does not differ"]);
    // The protocol differs too, or the control has the same values.
    let idle = EXPERIMENT.replace("grows = false", "extra = 0");
    run(&workspace, &idle.replace("differs = ", "# "), &["--control"]).ended(1);
    run(&workspace, &idle.replace("differs = ", "control = { differs = [] }\ndiffers = "), &["--control"])
        .ended(1);
    // The control's argument replaces that of each level.
    let level = |k| format!("{k} = {{ arguments = {{ k = {k}, grows = true }} }}\n");
    let together = EXPERIMENT
        .replace("[arguments]\nk = [1, 2, 3]\n", &format!("[together.size]\n{}{}", level(1), level(2)));
    run(&workspace, &together.replace("{ k = [2] }", "{}"), &["--control"]).ended(0);
    // A control that measures nothing shows nothing.
    let broken = Workspace::with("assert(not arg[2])\nrequire 'splay.measure'('v', 2)");
    assert_ne!(run(&broken, EXPERIMENT, &["--quick", "--control"]).status, Some(0));
}

#[test]
fn mistakes_in_any_form_are_named_before_the_first_run() {
    let workspace = Workspace::with(PROGRAM);
    for (from, to, message) in [
        ("page = 3\n", "", "e.toml:6: a published reference needs `page`"),
        ("\"printed\"", "\"remembered\"", "e.toml:6: `values` must be \"printed\" or \"read off the plot\""),
        (
            "model = \"y = x\"",
            "model = \"y = x\"\npage = 1",
            "e.toml:13: `page` is not a valid key for a reference that is model",
        ),
        ("model = ", "modell = ", "e.toml:11: a reference needs exactly one of"),
        (
            "[reference.line]",
            "[reference.lines]",
            "e.toml:21: the reference `line` has no [reference.\"line\"]",
        ),
        (
            "Paper = \"paper.csv\", line = \"x\", ",
            "",
            "e.toml:21: `tolerance`: an unverified reference gets no verdict",
        ),
        ("name = \"no growth\"\n", "", "e.toml:18: [control] needs a `name`"),
        ("seeds = 1\n", "seeds = \"one\"\n", "e.toml:16: `seeds`"),
        ("measured = 3", "ours = 3", "e.toml:26: `differs` is a list of tables"),
        ("quick = false", "quick = 1", "e.toml:31: `quick` must be a table"),
        ("{ tolerance = \"3%", "{ tolerence = \"3%", "e.toml:27: unknown key `tolerence`"),
    ] {
        contains(&run(&workspace, &EXPERIMENT.replace(from, to), &[]).ended(4).err, &[message]);
    }
    contains(
        &run(&workspace, "app = \"app.lua\"", &["--quick"]).ended(2).err,
        &["--quick: e.toml has no [quick]"],
    );
    assert!(!workspace.path().join("runs/experiments/e/runs").exists());
}

/// No instance may repeat the numbers of an instance in another run, or intervals over seeds are too narrow.
#[test]
fn seeds_are_independent() {
    let workspace = Workspace::with("require 'splay.measure'('v', math.random(2 ^ 40))");
    run(&workspace, "app = \"app.lua\"\nseeds = \"0-4\"\ninstances = 4\n[[plot]]\ncdf = \"v\"", &[]).ended(0);
    // A row for each distinct value.
    assert_eq!(workspace.read("runs/experiments/e/plot-1.csv").lines().count() - 1, 20);
    assert!(workspace.read("runs/experiments/e/report.html").contains("--seed=3"));
}

#[test]
fn an_archive_verifies_paths_in_errors_and_its_pictures() {
    let workspace =
        Workspace::with("print(pcall(function() error('x') end))\nrequire 'splay.measure'('v', 1)");
    run(&workspace, "app = \"app.lua\"\n[[plot]]\ncdf = \"v\"", &[]).ended(0);
    let experiment = |words: &[&str]| Outcome::of(workspace.splay(&[&["experiment"], words].concat()));
    experiment(&["pack", "e.toml"]).ended(0);
    experiment(&["verify", "e.tar.gz"]).ended(0);
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["xf", "e.tar.gz"]).current_dir(workspace.path()).status().unwrap().success());
    workspace.write("e/results/plot-1.svg", "<svg/>");
    workspace.write("e/results/comparison.json", "{}");
    contains(
        &experiment(&["verify", "e"]).ended(1).err,
        &["plot-1.svg does not match the runs' results", "the verdicts in results/ do not follow"],
    );
}

#[test]
fn a_heading_names_its_own_factor_and_ignores_that_of_a_plot() {
    let file = "app = 'app.lua'\n[[plot]]\ncdf = 'v'\nx_times = 1000\nx_label = 'thousandths'\n[[table]]\ncolumns = ['v']\nlabels = { v = 'mean' }";
    contains(&run(&Workspace::with(PROGRAM), file, &[]).ended(0).out, &["n mean 1 1"]);
    let scaled = file.replace("'mean'", "{ times = 100 }");
    contains(&run(&Workspace::with(PROGRAM), &scaled, &[]).ended(0).out, &["v × 100 1 100"]);
}

#[test]
fn a_run_without_an_end_and_a_changed_program_are_reported() {
    let workspace = Workspace::with("require 'splay.base'\nevents.run(function() events.sleep(1e6) end)");
    contains(&run(&workspace, "app = \"app.lua\"", &[]).ended(1).err, &["after the default limit of 1 h"]);
    assert!(!run(&workspace, "app = \"app.lua\"\nfor = \"1h\"", &[]).ended(0).err.contains("default limit"));
    workspace.write("app.lua", "");
    let stale = Outcome::of(workspace.splay(&["experiment", "show", "e.toml"])).ended(1);
    contains(&stale.err, &["no stored run matches the current files"]);
}
