//! Tests the help of every command of the three programs: its length, its groups of options, and its examples.

mod completions_and_manuals;
mod doc;
mod hints;
mod spellings;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use assert_cmd::Command;

use crate::support::testbed::programs;
use crate::support::{Outcome, Workspace, free_ports, is_installed};

/// Two screens of 24 lines.
const MAX_SHORT_HELP_LINES: usize = 48;

/// Helps whose examples run at the same time. Most examples wait more than they compute.
const THREADS: usize = 4;

/// Examples with one of these texts need another machine, a login, an installation or a minute. They are only parsed.
const ONLY_PARSED: &[&str] = &[
    "splay bench",
    "0.0.0.0",
    "10.0.0.",
    "example.org:",
    "/etc/",
    "/var/lib/",
    "/backup/",
    "history.edn",
    "lxyssl",
    "splay libs remove",
    "splay login lab",
    "splay logout",
    "splay traffic",
    "splay users password\n",
    "splay-controller serve",
    "splay-controller token",
    "splay-controller user",
    "splayd ",
];

/// Examples with one of these texts serve until they are stopped, or take minutes. They run in the background, until
/// the next such example or the end of their help.
const LONG_RUNNING: &[&str] = &[
    "-- stay",
    "--budget",
    "chord/path-length",
    "splay etcd",
    "splay hunt raft -n 5\n",
    "splay nbd -U",
    "splay nbd -p",
    "splay objstore serve",
    "splay replay chord.rec --page",
    "splay up\n",
    "splay up --data",
];

/// Ports in examples. Free ones replace them.
const PORTS: [&str; 5] = ["2379", "4001", "7001", "7480", "10809"];

/// Programs that examples call, and that may be missing.
const OTHER_PROGRAMS: [&str; 2] = ["curl", "nbdinfo"];

/// Names in examples of things in a testbed, and a command that creates such a thing and prints its real name.
const PLACEHOLDERS: [(&str, &str); 6] = [
    ("j81b2d4a09c7", "splay submit chord -n 4 --detach -- stay"),
    ("j3f0c9a1b2d4", "id=$(splay submit chord -n 4 --etcd --detach); splay logs $id -f >&2; echo $id"),
    ("t3f0c9a1b2d4", "splay tokens add old >&2; splay tokens | awk '/ old / { print $1 }'"),
    ("k3f0c9a1b2d4", "splay join-tokens add >&2; splay join-tokens | awk 'END { print $1 }'"),
    ("lab-07", "splay nodes | awk 'NR == 2 { print $1 }'"),
    (" ann", "echo secret-words | splay users add ann >&2; echo ' ann'"),
];

/// The functions of a script that runs examples. Its folder has the empty folder `empty`.
const FUNCTIONS: &str = r#"
set -eo pipefail
output=$PWD/output
cd empty
stop() { [ -z "$started" ] || { kill $started; wait $started; } || true; started=; }
trap stop EXIT
announce() { echo "example: $1" >&2; }
run() { announce "$1"; eval "$1" </dev/null >/dev/null; }
run_with_password() { announce "$1"; eval "$1" <<<secret-words >/dev/null; }
parse() (
  announce "$1"
  for name in splay splayd splay-controller; do eval "$name() { command $name \"\$@\" --help; }"; done
  eval "$1" </dev/null >/dev/null
)
start() {
  stop
  announce "$1"
  : >"$output"
  eval "exec $1" </dev/null >"$output" 2>&1 &
  started=$!
  # Servers print a line when they are ready.
  for _ in $(seq 100); do [ ! -s "$output" ] || break; sleep 0.1; done
  sleep 1
  kill -0 $started 2>/dev/null || wait $started || { cat "$output" >&2; false; }
}
"#;

/// The output of a command, such as `splay churn check`, for `-h` or `--help`.
fn help(command: &str, option: &str) -> String {
    let mut words = command.split(' ');
    let mut process = Command::new(programs().with_file_name(words.next().expect("a program")));
    // The main help is the same for both options.
    let option = if (command, option) == ("splay", "--help") { "help --all" } else { option };
    process.args(words).args(option.split(' ')).env("COLUMNS", "100");
    Outcome::of(process).ended(0).out
}

/// The indented lines below a title such as `Options:`, up to the next title.
fn section<'a>(help: &'a str, title: &str) -> Vec<&'a str> {
    let below = help.lines().skip_while(|line| line.strip_suffix(':') != Some(title)).skip(1);
    below.take_while(|line| !is_title(line)).filter(|line| line.starts_with("  ")).collect()
}

fn is_title(line: &str) -> bool {
    line.ends_with(':') && !line.starts_with(' ')
}

/// The names in some lines of a list of commands. Continued summaries are indented more.
fn names<'a>(lines: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let entries = lines.into_iter().filter(|line| !line.starts_with("   "));
    entries.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help").collect()
}

/// The commands in a help, whose list may have several titles.
fn listed_commands(help: &str) -> Vec<&str> {
    let list = help.lines().skip_while(|line| *line != "Commands:");
    names(
        list.take_while(|line| !["Arguments:", "Options:"].contains(line))
            .filter(|line| line.starts_with("  ") && !line.starts_with("  splay ")),
    )
}

/// A command and all commands below it.
fn with_subcommands(command: &str) -> Vec<String> {
    let text = help(command, "--help");
    let below = listed_commands(&text).into_iter();
    let below = below.flat_map(|name| with_subcommands(&format!("{command} {name}")));
    std::iter::once(command.to_owned()).chain(below).collect()
}

fn all_commands() -> Vec<String> {
    let commands: Vec<String> =
        ["splay", "splayd", "splay-controller"].into_iter().flat_map(with_subcommands).collect();
    assert!(commands.len() > 90, "{commands:?}");
    commands
}

/// The long options of a group.
fn options<'a>(help: &'a str, group: &str) -> BTreeSet<&'a str> {
    let entries = section(help, group).into_iter().filter(|line| !line.starts_with("       "));
    let words = entries.filter_map(|line| line.split_whitespace().find(|word| word.starts_with("--")));
    words.filter_map(|word| word.split('[').next()).collect()
}

#[test]
#[ignore = "full tier: slow"]
fn short_help_fits_two_screens() {
    let lengths = all_commands().into_iter().map(|command| (help(&command, "-h").lines().count(), command));
    let too_long: Vec<_> = lengths.filter(|(lines, _)| *lines > MAX_SHORT_HELP_LINES).collect();
    assert_eq!(too_long, []);
}

#[test]
fn the_main_help_fits_a_screen_and_names_every_command() {
    let workspace = Workspace::new();
    let main = Outcome::of(workspace.splay(&["--help"])).ended(0).out;
    for word in ["-h", "help"] {
        assert_eq!(Outcome::of(workspace.splay(&[word])).ended(0).out, main);
    }
    assert!(main.lines().count() <= 24 && main.lines().all(|line| line.len() <= 80), "{main}");
    let first = ["new", "run", "sim", "check", "hunt", "replay", "experiment", "test", "doc", "apps"];
    assert_eq!(listed_commands(&main), first);

    let all = Outcome::of(workspace.splay(&["help", "--all"])).ended(0).out;
    let words: Vec<&str> = main.split([' ', ',', '\n']).collect();
    assert!(listed_commands(&all).len() > 40, "{all}");
    for name in listed_commands(&all) {
        assert!(words.contains(&name), "{name} in {main}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn options_are_grouped_by_what_they_do() {
    let simulated_network = "--topology --latency --jitter --loss --loss-burst --duplicate --bandwidth --queue --queueing --first-port --ports";
    let scripts = "--churn --churn-seed --grace --faults";
    let complete_groups = [
        (
            "run",
            "Network",
            "--first-port --ports --latency --loss --queue --queueing --topology --topology-places --public",
        ),
        ("run", "Faults", scripts),
        ("sim", "Network", simulated_network),
        ("sim", "Faults", scripts),
        ("hunt", "Network", simulated_network),
        ("hunt", "Faults", &format!("{scripts} --kinds --permanent --spare --at-most --twins")),
        ("hunt", "Search", "--count --budget --corpus --jobs"),
        ("explore", "Network", simulated_network),
        ("explore", "Search", "--depth --budget --jobs"),
        (
            "submit",
            "Network",
            "--topology --latency --loss --queue --queueing --topology-places --ports --udp-drop-ratio --public",
        ),
        // An option without a group would appear here.
        ("run", "Options", "--help"),
        ("sim", "Options", "--help"),
        ("hunt", "Options", "--help"),
        ("explore", "Options", "--help"),
        ("submit", "Options", "--help --controller --json"),
    ];
    for (command, group, expected) in complete_groups {
        let text = help(&format!("splay {command}"), "--help");
        assert_eq!(options(&text, group), expected.split(' ').collect(), "{group} of {command}");
    }
    let sim = help("splay sim", "--help");
    for (group, option) in
        [("Run", "--for"), ("Run", "--seeds"), ("Output", "--page"), ("Instances", "--sandbox")]
    {
        assert!(options(&sim, group).contains(option), "{option} in {group}");
    }
}

/// The command lines of the examples in a help. A description follows two spaces, or is indented more.
fn examples(help: &str) -> Vec<String> {
    let lines =
        help.lines().skip_while(|line| *line != "Examples:").skip(1).take_while(|line| !line.is_empty());
    let mut examples: Vec<String> = Vec::new();
    for line in lines {
        let command = line.trim_start().split("  ").next().unwrap_or_default();
        match examples.last_mut() {
            Some(open) if open.matches('\'').count() % 2 == 1 => *open = format!("{open}\n{command}"),
            _ if line.starts_with("   ") => {}
            _ => examples.push(command.to_owned()),
        }
    }
    examples
}

fn has_any(example: &str, texts: &[&str]) -> bool {
    texts.iter().any(|text| format!("{example}\n").contains(text))
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// A bash script that runs examples in their order.
fn script(examples: &[String], in_testbed: bool) -> String {
    let (mut setup, mut lines) = (BTreeSet::new(), Vec::new());
    let first_port = free_ports(PORTS.len() as u16);
    for example in examples {
        if OTHER_PROGRAMS.iter().any(|program| example.contains(program) && !is_installed(program)) {
            continue;
        }
        if has_any(example, ONLY_PARSED) {
            lines.push(format!("parse {}", quoted(example)));
            continue;
        }
        let mut text = quoted(example);
        for (port, free) in PORTS.iter().zip(first_port..) {
            text = text
                .replace(&format!(":{port}"), &format!(":{free}"))
                .replace(&format!(" {port}"), &format!(" {free}"));
        }
        for (index, (placeholder, create)) in PLACEHOLDERS.iter().enumerate() {
            if in_testbed && text.contains(placeholder) {
                setup.insert(format!("name{index}=$({create})"));
                text = text.replace(placeholder, &format!("'\"$name{index}\"'"));
            }
        }
        let function = match example {
            _ if has_any(example, LONG_RUNNING) => "start",
            _ if example.starts_with("splay users") => "run_with_password",
            _ => "run",
        };
        lines.push(format!("{function} {text}"));
    }
    std::iter::once(FUNCTIONS.to_owned()).chain(setup).chain(lines).collect::<Vec<_>>().join("\n")
}

/// Runs examples in an empty folder, and returns what they printed if one fails.
fn run(examples: &[String], in_testbed: bool) -> Result<(), String> {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path().join("empty")).expect("the temporary folder is writable");
    workspace.write("examples.sh", &script(examples, in_testbed));
    let mut shell = if in_testbed {
        workspace.splay(&["up", "-n", "2", "--seats", "30", "--exec", "bash"])
    } else {
        Command::new("bash")
    };
    let folder = programs().with_file_name("");
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap_or_default());
    shell.arg("examples.sh").current_dir(workspace.path()).timeout(Duration::from_secs(240));
    shell.env("PATH", path).env("HOME", workspace.path());
    for variable in ["XDG_CONFIG_HOME", "XDG_STATE_HOME"] {
        shell.env(variable, workspace.path());
    }
    let outcome = Outcome::of(shell);
    let last_example = outcome.err.rfind("example: ").unwrap_or_default();
    match outcome.status {
        Some(0) => Ok(()),
        status => Err(format!("status {status:?}, {}", &outcome.err[last_example..])),
    }
}

/// Runs the examples of all commands that need a testbed, or of all others.
fn run_examples(in_testbed: bool) {
    let mut lists = Vec::new();
    for command in all_commands() {
        let long = help(&command, "--help");
        if options(&long, "Options").contains("--controller") == in_testbed {
            let different = BTreeSet::from([examples(&long), examples(&help(&command, "-h"))]);
            lists.extend(
                different.into_iter().filter(|list| !list.is_empty()).map(|list| (command.clone(), list)),
            );
        }
    }
    assert!(lists.len() > 25, "{lists:?}");
    let (to_run, failures) = (Mutex::new(lists), Mutex::new(Vec::new()));
    let next = || to_run.lock().unwrap().pop();
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some((command, list)) = next() {
                    if let Err(why) = run(&list, in_testbed) {
                        failures.lock().unwrap().push(format!("{command}: {why}"));
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn examples_run_in_an_empty_folder() {
        run_examples(false);
    }

    #[test]
    #[ignore = "long tier"]
    fn examples_run_in_a_testbed() {
        run_examples(true);
    }
}
