//! Tests help texts, completions and manual pages.

use crate::support;

use std::path::Path;

use crate::support::{Outcome, Workspace};
use assert_cmd::Command;

const COMMANDS: [&str; 9] = ["run", "lua", "repl", "attach", "new", "test", "doc", "completions", "man"];

/// Kubernetes pulls an image without a tag from a public registry, even if the node has it.
#[test]
fn manifests_name_the_image_of_this_version() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/kubernetes");
    let (image, policy) =
        (concat!("image: splay:", env!("CARGO_PKG_VERSION")), "imagePullPolicy: IfNotPresent");
    let mut containers = 0;
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for pair in lines.windows(2).filter(|pair| pair[0].starts_with("image: ")) {
            assert_eq!(pair, [image, policy], "{}", path.display());
            containers += 1;
        }
    }
    assert!(containers >= 5, "{containers}");
}

#[test]
fn every_help_has_examples() {
    let workspace = Workspace::new();
    let mut commands = listed(&support::testbed::programs().with_file_name("splay"));
    commands.extend(["check", "expand", "stats", "plot", "convert"].map(|own| format!("splay churn {own}")));
    assert!(commands.len() > 40, "{commands:?}");
    for command in commands {
        let words: Vec<&str> = command.split(' ').skip(1).chain(["--help"]).collect();
        let outcome = Outcome::of(workspace.splay(&words)).ended(0);
        assert!(outcome.out.contains("Examples:"), "{command}: {}", outcome.out);
    }
    let help = Outcome::of(workspace.splay(&["run", "--help"])).ended(0).out;
    for expected in ["Exit status:", "--list-type", "--for", "runs/<app>/", "Ctrl-C"] {
        assert!(help.contains(expected), "{expected} in {help}");
    }
}

/// The commands in a program's help.
fn listed(program: &Path) -> Vec<String> {
    let mut command = Command::new(program);
    command.args(if program.ends_with("splay") { &["help", "--all"][..] } else { &["--help"] });
    let help = Outcome::of(command).ended(0).out;
    let name = program.file_name().expect("a program").to_string_lossy().into_owned();
    let list = help.split_once("Commands:\n").expect("a list of commands").1;
    list.lines()
        .take_while(|line| *line != "Options:")
        // Titles of groups are not indented; continued descriptions are indented more.
        .filter(|line| line.starts_with("  ") && !line.starts_with("   "))
        .filter_map(|line| line.split_whitespace().next())
        .filter(|command| *command != "help")
        .map(|command| format!("{name} {command}"))
        .collect()
}

#[test]
fn without_a_command_help_is_shown() {
    let outcome = Outcome::of(Workspace::new().splay(&[])).ended(2);
    assert!(outcome.err.contains("Usage: splay") || outcome.out.contains("Usage: splay"), "{outcome:?}");
}

#[test]
fn version() {
    let outcome = Outcome::of(Workspace::new().splay(&["--version"])).ended(0);
    let version = format!("splay {}", env!("CARGO_PKG_VERSION"));
    // An optimised build also names its commit.
    assert!(
        outcome.out.strip_prefix(&version).is_some_and(|rest| rest == "\n" || rest.starts_with(" (")),
        "{outcome:?}"
    );
}

#[test]
fn completions_for_each_shell() {
    let workspace = Workspace::new();
    for shell in ["bash", "zsh", "fish"] {
        let outcome = Outcome::of(workspace.splay(&["completions", shell])).ended(0);
        assert!(outcome.out.contains("first-port"), "{shell}");
        for command in COMMANDS {
            assert!(outcome.out.contains(command), "{shell} does not know {command}");
        }
        assert!(outcome.out.contains("splitstream"), "{shell} does not know the applications");
    }
    Outcome::of(workspace.splay(&["completions", "tcl"])).ended(2);
}

#[test]
fn manual_pages() {
    let workspace = Workspace::new();
    let page = Outcome::of(workspace.splay(&["man"])).ended(0).out;
    assert!(page.contains(".TH splay 1"), "{page}");
    Outcome::of(workspace.splay(&["man", "pages"])).ended(0);
    assert!(workspace.read("pages/splay-run.1").contains("first\\-port"));
    for command in COMMANDS {
        // Examples keep their lines.
        let page = workspace.read(&format!("pages/splay-{command}.1"));
        assert!(page.contains("\n.SH NOTES\n.nf\nExamples:\n"), "{command}");
    }
    assert!(!workspace.path().join("pages/splay-help.1").exists());
    assert!(workspace.read("pages/splay-apps.1").contains("splitstream"));
}

#[test]
fn the_page_of_options_has_every_option_and_default_of_the_help() {
    let workspace = Workspace::new();
    let page = Outcome::of(workspace.splay(&["man", "--markdown"])).ended(0).out.replace('\\', "");
    let mut commands = listed(&support::testbed::programs());
    commands.extend(["splay experiment run", "splay users add"].map(str::to_owned));
    let (mut options, mut defaults) = (0, 0);
    for command in commands {
        let (_, rest) = page.split_once(&format!("\n## {command}\n")).expect(&command);
        let section = rest.split("\n## ").next().unwrap();
        let words: Vec<&str> = command.split(' ').skip(1).chain(["--help"]).collect();
        let help = Outcome::of(workspace.splay(&words)).ended(0).out;
        let help = help.split("\nExamples:").next().unwrap();
        for line in help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --")) {
            let usage = line.trim_start().split("  ").next().unwrap().trim_end_matches("...");
            if usage != "-h, --help" {
                assert!(section.contains(&format!("\n| `{usage}")), "{command}: {usage}");
                options += 1;
            }
        }
        let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
        for rest in help
            .split("[default: ")
            .skip(1)
            .filter(|rest| !rest.starts_with("\"\"") && !rest.starts_with(']'))
        {
            let default = rest.split(']').next().unwrap();
            assert!(section.contains(&format!("[default: {default}]")), "{command}: {default}");
            defaults += 1;
        }
    }
    assert!(options > 400 && defaults > 100, "{options} options, {defaults} defaults");
}

#[test]
fn files_are_completed_as_files() {
    let workspace = Workspace::new();
    let script = Outcome::of(workspace.splay(&["completions", "zsh"])).ended(0).out;
    for line in [
        "::app -- An application to run first. Its threads keep running while the prompt is open:_files",
        ":app -- The application'\\''s Lua file:_files",
        ":_files -/",
    ] {
        assert!(script.contains(line), "{line}: {script}");
    }
}

#[test]
fn kubernetes_repeats_evicted_parts_and_no_failed_ones() {
    let manifest = include_str!("../../../../packaging/kubernetes/experiment.yaml");
    let condition = |action: &str| manifest.split_once(&format!("- action: {action}\n"))?.1.lines().next();
    assert!(condition("Ignore").unwrap().contains("DisruptionTarget"));
    // A part with a failed run ends with status 1.
    assert!(condition("FailIndex").unwrap().contains("operator: In, values: [1, "));
}
