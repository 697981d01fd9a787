//! Tests the plots and tables of `splay experiment` with the programs that read them: pandas, pdflatex, Poppler and
//! matplotlib.

use std::time::Duration;

use assert_cmd::Command;

use crate::support::{Outcome, Workspace, is_installed, python_with};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/experiment/exports");
const RESULTS: &str = "runs/experiments/e";

/// `clients` requests in a second, each with the delay `clients` ms.
const PROGRAM: &str = r#"require "splay.base"
local measure = require "splay.measure"
local p = require("splay.cli").parameters { clients = 1, protocol = "" }
events.run(function()
  for n = 1, p.clients do measure("delay", p.clients / 1000, n % 2) end
  measure("noise", math.random())
  measure("availability", p.clients == 2 and 0.99996 or 0.999999)
  events.sleep(1)
end)
"#;

const EXPERIMENT: &str = r#"app = "app.lua"
seeds = "1-2"

[arguments]
clients = [2, 10]
protocol = ["=push", "α$ \"pull\" $"]

[[plot]]
x = "clients"
y = "delay"
by = "protocol"
title = "Größe ≤ 10"
x_label = "Clients"
y_label = "Delay"
y_unit = "ms"
y_times = 1000
"#;

fn workspace(experiment: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write("app.lua", PROGRAM);
    workspace.write("e.toml", experiment);
    workspace
}

fn experiment(workspace: &Workspace, action: &str, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["experiment", action, "e.toml"], words].concat()))
}

fn rows(outcome: &Outcome) -> Vec<&str> {
    outcome.out.lines().collect()
}

fn tool(workspace: &Workspace, program: &str, words: &[&str]) -> Outcome {
    let mut command = Command::new(program);
    command.args(words).current_dir(workspace.path()).timeout(Duration::from_secs(200));
    command.env("PYTHONDONTWRITEBYTECODE", "1").env("MPLBACKEND", "pdf");
    Outcome::of(command)
}

/// `SPLAY_ORACLE_SEED=N` tries another experiment.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn every_number_equals_that_of_pandas() {
    let Some(python) = python_with("pandas") else { return };
    let seed = std::env::var("SPLAY_ORACLE_SEED").unwrap_or_else(|_| "1".to_owned());
    let words = [&format!("{SCRIPTS}/oracle.py"), env!("CARGO_BIN_EXE_splay"), &seed];
    let outcome = tool(&Workspace::new(), &python, &words);
    assert_eq!(outcome.status, Some(0), "SPLAY_ORACLE_SEED={seed}: {}", outcome.err);
}

/// `SPLAY_ORACLE_SEED=N` tries other traces.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn reach_load_and_boxes_under_churn_equal_those_of_pandas() {
    let Some(python) = python_with("pandas") else { return };
    let seed = std::env::var("SPLAY_ORACLE_SEED").unwrap_or_else(|_| "1".to_owned());
    let words = [&format!("{SCRIPTS}/churn.py"), env!("CARGO_BIN_EXE_splay"), &seed];
    let outcome = tool(&Workspace::new(), &python, &words);
    assert_eq!(outcome.status, Some(0), "SPLAY_ORACLE_SEED={seed}: {}", outcome.err);
}

/// `SPLAY_ORACLE_SEED=N` tries another trace and warm-up.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn what_counts_under_churn_and_failures_equals_that_of_pandas() {
    let Some(python) = python_with("pandas") else { return };
    let seed = std::env::var("SPLAY_ORACLE_SEED").unwrap_or_else(|_| "1".to_owned());
    let words = [&format!("{SCRIPTS}/rules.py"), env!("CARGO_BIN_EXE_splay"), &seed];
    let outcome = tool(&Workspace::new(), &python, &words);
    assert_eq!(outcome.status, Some(0), "SPLAY_ORACLE_SEED={seed}: {}", outcome.err);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn the_labels_and_units_of_a_plot_leave_the_tables_alone() {
    let workspace = workspace(EXPERIMENT);
    assert!(experiment(&workspace, "run", &[]).ended(0).out.contains(" 0.002 ± 0\n"));
    let markdown = experiment(&workspace, "show", &["--format=markdown"]).ended(0);
    assert_eq!(rows(&markdown)[0], "| clients | protocol | runs | failed | delay |");
    assert_eq!(rows(&markdown)[2], "| 2 | =push | 2 | 0 | 0.002 ± 0 |");
    workspace.write("e.toml", &format!("{EXPERIMENT}reference = 'x'\n"));
    let cells = experiment(&workspace, "show", &["--format=csv"]).ended(0);
    assert_eq!(rows(&cells)[..2], ["clients,protocol,runs,failed,delay", "2,'=push,2,0,0.002 ± 0"]);
    assert!(workspace.read(&format!("{RESULTS}/plot-1.csv")).starts_with("line,clients,delay,margin\n"));
    let csv = experiment(&workspace, "show", &["--format=tidy"]).ended(0);
    assert_eq!(
        rows(&csv)[..2],
        ["clients,protocol,runs,failed,delay,delay.margin,delay.n", "2,'=push,2,0,0.002,0,2"]
    );
    assert_eq!(rows(&csv).len(), 5, "one table: {csv:#?}");
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_table_has_chosen_columns_and_a_factor_across() {
    let tables = r#"
[[table]]
name = "main"
columns = ["delay.p99", "availability"]
across = "clients"
labels = { availability = { label = "Up", unit = "%", times = 100 }, protocol = "Protocol", clients = "Clients", "delay.p99" = { unit = "ms", times = 1000 } }

[[table]]
columns = "delay.count"
only = { protocol = "=push" }
"#;
    let workspace = workspace(&format!("{EXPERIMENT}{tables}"));
    experiment(&workspace, "run", &[]).ended(0);
    let main = experiment(&workspace, "show", &["--format=markdown", "--table=main"]).ended(0);
    let header = "| Protocol | n | Clients = 2: delay.p99 (ms) | Clients = 2: Up (%) | Clients = 10: delay.p99 (ms) | \
                  Clients = 10: Up (%) |";
    assert_eq!(rows(&main)[0], header);
    assert_eq!(
        (rows(&main)[2], rows(&main).len()),
        ("| =push | 2 | 2 ± 0 | 99.996 ± 0 | 10 ± 0 | 99.9999 ± 0 |", 4)
    );
    let second = "clients,delay.count,delay.count.margin,delay.count.n\n2,2,0,2\n10,10,0,2\n";
    assert_eq!(workspace.read(&format!("{RESULTS}/table-2.csv")), second);
    assert!(
        workspace.read(&format!("{RESULTS}/table-main.tex")).contains("\\multicolumn{2}{c}{Clients = 10}")
    );
    let unknown = experiment(&workspace, "show", &["--table=mian"]).ended(2);
    assert!(unknown.err.contains("--table: there is no table `mian`; the file has main, 2"), "{unknown:#?}");

    experiment(&workspace, "pack", &[]).ended(0);
    tool(&workspace, "tar", &["xzf", "e.tar.gz"]).ended(0);
    let verify = || Outcome::of(workspace.splay(&["experiment", "verify", "e", "--count=1"]));
    verify().ended(0);
    workspace.write("e/results/table-2.csv", &second.replace("10,10", "10,11"));
    assert!(verify().ended(1).err.contains("results/table-2.csv does not follow"));
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_wrong_table_is_named_with_its_line() {
    let workspace = workspace("");
    for (keys, message) in [
        ("rows = 'clients'", "17: a table needs `columns`"),
        ("colums = 'delay'", "18: unknown key `colums` in a table; did you mean `columns`?"),
        (
            "columns = 'delay'\nrows = 'client'",
            "17: `client` is not a factor in this file; did you mean `clients`?",
        ),
        ("columns = 'delay'\nrows = 'clients'", "17: the levels of `protocol` ("),
        ("columns = 'delay'\nrows = 'clients'\nacross = 'clients'", "17: the table names `clients` twice"),
        (
            "columns = 'delay'\nonly = { clients = 3 }",
            "17: `only` selects nothing: clients has no level 3 (its levels: 2, 10)",
        ),
        ("columns = 'delay'\nname = '../x'", "19: `name` must be letters, digits, `-` and `_`"),
        ("columns = 'delay'\nname = '2'\n[[table]]\ncolumns = 'delay'", "20: two tables have the name `2`"),
        ("columns = 'delay'\nlabels = { dely = 'D' }", "17: `labels`: the table has no `dely`"),
        ("columns = 'delay'\nlabels = { delay = { times = 0 } }", "19: `times` must be a number above 0"),
        ("columns = 'dely'", "17: no run measures `dely`; did you mean `delay`?"),
    ] {
        workspace.write("e.toml", &format!("{EXPERIMENT}[[table]]\n{keys}\n"));
        let refused = experiment(&workspace, "run", &[]).ended(4);
        assert!(refused.err.contains(&format!("e.toml:{message}")), "{keys}: {refused:#?}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn matplotlib_draws_the_numbers_of_the_csv() {
        let Some(python) = python_with("pandas, matplotlib") else { return };
        let plots = [
            "x = 'protocol'\ny = 'noise'\npanels = 'clients'",
            "x = 'noise'\ny = 'delay'\nalong = 'clients'\nby = 'protocol'\nlog = 'y'\ny_unit = 'B'",
            "cdf = 'noise'\nby = 'clients'\npanels = 'protocol'\nreference = { uniform = 'x' }",
            "ccdf = 'noise'\nby = 'clients'\npanels = 'protocol'",
            "histogram = 'noise'\nbin = 0.25\nby = 'clients'\nonly = { protocol = '=push' }",
            "x = 'noise'\ny = 'delay'\nalong = 'protocol'\nby = 'clients'",
            "x = 'clients'\ny = 'noise'\nby = 'protocol'\nstyle = 'box'",
            "x = 'clients'\ny = 'delay'\nby = 'protocol'\nstyle = 'heatmap'",
        ];
        let workspace =
            workspace(&plots.iter().fold(EXPERIMENT.to_owned(), |all, plot| all + "\n[[plot]]\n" + plot));
        experiment(&workspace, "run", &[]).ended(0);
        assert!(!workspace.path().join(RESULTS).join("plot-1.py").exists());
        experiment(&workspace, "show", &["--matplotlib"]).ended(0);
        let drawn = tool(&workspace, &python, &[&format!("{SCRIPTS}/scripts.py"), RESULTS]).ended(0);
        assert_eq!(
            (rows(&drawn).len(), rows(&drawn)[0]),
            (9, "plot-1.py; =push; α\\$ \"pull\" \\$"),
            "{drawn:#?}"
        );
    }

    #[test]
    #[ignore = "long tier"]
    fn pdflatex_compiles_every_level_and_the_text_can_be_searched() {
        if !is_installed("pdflatex") || !is_installed("pdftotext") {
            return;
        }
        // ASCII, Latin, Greek, punctuation, arrows and mathematics, in levels of 300 characters.
        let ranges =
            ['\u{1}'..='\u{24f}', '\u{370}'..='\u{3ff}', '\u{2000}'..='\u{22ff}', '\u{2308}'..='\u{230b}'];
        let characters: Vec<char> = ranges.into_iter().flatten().chain(['◇', '平']).collect();
        let code = |character: &char| format!("\\u{:04x}", u32::from(*character));
        let mut names: Vec<String> =
            characters.chunks(300).map(|chunk| chunk.iter().map(code).collect()).collect();
        names.extend(["[0,10)", "*", "--fast", "two\\nlines", "\\\\input{x}"].map(str::to_owned));
        let levels: Vec<String> =
            names.iter().enumerate().map(|(at, name)| format!("\"{name}\" = {at}")).collect();
        let workspace = workspace(&format!(
            "app = 'app.lua'\nseeds = '1-2'\n[arguments]\nprotocol = {{ {} }}\n\
         [[plot]]\ncdf = 'noise'\ntitle = 'Größe ≤ 10'\nonly = {{ protocol = '*' }}\ny_label = 'upright words'\n\
         [[table]]\ncolumns = ['noise', 'availability']\nlabels = {{ availability = {{ times = 1e-12 }} }}\n\
         [[table]]\ncolumns = ['noise', 'delay']\nacross = 'protocol'\n",
            levels.join(", ")
        ));
        experiment(&workspace, "run", &[]).ended(0);
        let shown = experiment(&workspace, "show", &["--format=latex"]).ended(0);
        assert!(shown.out.is_ascii() && shown.err.contains("pdflatex lacks the characters"), "{shown:#?}");
        // The second table is only set, because no page is as wide.
        let document = format!(
            "\\documentclass{{article}}\\usepackage{{graphicx}}\\tracinglostchars=3\\begin{{document}}\n\
         \\includegraphics{{{RESULTS}/plot-1.pdf}}\n\n\\input{{{RESULTS}/table-1.tex}}\n\
         \\setbox0\\vbox{{\\input{{{RESULTS}/table-2.tex}}}}\\end{{document}}\n"
        );
        workspace.write("paper.tex", &document);
        tool(&workspace, "pdflatex", &["-interaction=nonstopmode", "-halt-on-error", "paper.tex"]).ended(0);
        let text = tool(&workspace, "pdftotext", &["paper.pdf", "-"]).ended(0);
        for part in ["Größe ≤ 10", "upright words", "[0,10)", "--fast", "two; lines", "\\input{x}"] {
            assert!(text.out.contains(part) && text.err.is_empty(), "{part}: {text:#?}");
        }
    }
}
