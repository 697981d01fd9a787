//! A program under test with its planted bugs, and the hunts that every such program goes through.
#![expect(clippy::print_stdout, reason = "the long tests print rows of a table")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Outcome, Workspace};

/// With the sentences about the nearest passing run.
const MAX_EXPLANATION_LINES: usize = 15;

/// Parts of applications that have planted bugs.
const MODULES: [&str; 3] = ["gossipsub/discovery.lua", "raft/machine.lua", "pbft/node.lua"];

/// An answer that does not come in time.
pub const SILENCE: &str = "pause {|crash {|restart {|partition {|leave {|join {| is lost|, sent at";

/// A program with the options for its hunts.
pub struct Subject {
    /// Path in the checkout.
    pub file: &'static str,
    pub words: &'static [&'static str],
    pub arguments: &'static [&'static str],
    /// Whether each run has a verdict of `proof.judge`.
    pub is_judged: bool,
    /// The faults that it names in `check.assume_no`.
    pub limits: &'static [&'static str],
    /// Replaces `arguments` in the hunts that show these limits.
    pub arguments_for_limits: Option<&'static [&'static str]>,
    pub bugs: &'static [Bug],
    /// Replaces `arguments` in the hunts for the bugs.
    pub arguments_for_bugs: Option<&'static [&'static str]>,
    /// Runs in the long test, unless `SPLAY_LONG_RUNS` says otherwise. No program should take more than about a minute.
    pub long_runs: u64,
    /// Each bug has to be found within this many runs.
    pub max_runs: &'static str,
    /// The shrunk run of each bug has at most this many fault events.
    pub max_events: u64,
}

pub struct Bug {
    pub name: &'static str,
    /// Text to replace, and its replacement; `None`: the program has a parameter `bug`.
    patch: Option<(&'static str, &'static str)>,
    /// Texts that its explanation must have: the messages and faults that the bug is about. `|` separates alternatives.
    about: &'static [&'static str],
}

pub const fn switched(name: &'static str, about: &'static [&'static str]) -> Bug {
    Bug { name, patch: None, about }
}

pub const fn patched(
    name: &'static str,
    from: &'static str,
    to: &'static str,
    about: &'static [&'static str],
) -> Bug {
    Bug { name, patch: Some((from, to)), about }
}

impl Bug {
    /// Checks the shrunk run and the explanation of a violation.
    pub fn is_explained_by(&self, hit: &Value) {
        let (before, after) = (&hit["before"], &hit["after"]);
        let size = |run: &Value| {
            [
                run["instances"].as_f64(),
                Some(events(run) as f64),
                run["virtual_seconds"].as_f64(),
                run["rules"].as_f64(),
            ]
        };
        assert!(
            size(after).iter().zip(size(before)).all(|(after, before)| *after <= before),
            "{}: {hit:#}",
            self.name
        );

        let texts = |list: &Value| {
            list.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        let (lines, difference) = (texts(&hit["messages"]), texts(&hit["explanation"]["difference"]));
        assert!(
            !lines.is_empty() && lines.len() + difference.len() <= MAX_EXPLANATION_LINES,
            "{}: {hit:#}",
            self.name
        );
        let has = |text: &str| lines.iter().any(|line| line.contains(text));
        assert!(!self.about.is_empty(), "{}: the bug names no message or fault", self.name);
        for wanted in self.about {
            assert!(wanted.split('|').any(has), "{}: no `{wanted}` in\n{}", self.name, lines.join("\n"));
        }
        // Each fault has a line, or the message that it drops has one.
        let kinds = hit["faults"]
            .as_str()
            .unwrap()
            .lines()
            .map(|rule| rule.split(' ').nth(if rule.starts_with("at") { 2 } else { 4 }));
        for kind in kinds.flatten() {
            assert!(
                [kind, " is lost", "more faults"].into_iter().any(has),
                "{}: no `{kind}` in {hit:#}",
                self.name
            );
        }
    }
}

/// A program of five instances, none of which may fail.
pub const fn program(file: &'static str) -> Subject {
    let words = &["-n", "5"];
    Subject {
        file,
        words,
        arguments: &[],
        is_judged: false,
        limits: &[],
        arguments_for_limits: None,
        bugs: &[],
        arguments_for_bugs: None,
        long_runs: 100,
        max_runs: "1500",
        max_events: u64::MAX,
    }
}

/// Declares `SUBJECTS`, and for each subject a module with its `SUBJECT` and its tests. A subject with bugs is written
/// `name + planted_bugs: ...`, which adds the test that hunts them.
macro_rules! subjects {
    ($($name:ident $(+ $bugs:ident)?: $subject:expr,)*) => {
        pub const SUBJECTS: &[Subject] = &[$($name::SUBJECT),*];

        $(pub mod $name {
            use super::*;

            pub const SUBJECT: Subject = $subject;

            const _: () = assert!(
                SUBJECT.bugs.is_empty() == stringify!($($bugs)?).is_empty(),
                "write `+ planted_bugs` if and only if the subject has bugs"
            );

            mod long {
                use super::SUBJECT;

                $(#[test]
                #[ignore = "long tier"]
                fn $bugs() {
                    SUBJECT.bugs.iter().for_each(|bug| SUBJECT.shows_bug(bug));
                })?

                #[test]
                #[ignore = "long tier"]
                fn many_runs() {
                    SUBJECT.limits.iter().for_each(|fault| SUBJECT.shows_limit(fault));
                    SUBJECT.passes_long();
                }
            }
        })*
    };
}
pub(crate) use subjects;

/// The number of runs that `SPLAY_LONG_RUNS` asks for, or else the default.
pub fn long_runs(default: u64) -> u64 {
    std::env::var("SPLAY_LONG_RUNS").map_or(default, |runs| runs.parse().expect("a number of runs"))
}

pub fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The Lua files of a folder of the checkout, as paths in it.
pub fn lua_files(folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(checkout().join(folder)).expect(folder);
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".lua")).map(|name| format!("{folder}/{name}")).collect()
}

/// Number of fault events of a run.
pub fn events(size: &Value) -> u64 {
    let of = |kind: &str| size["events"][kind].as_u64().expect("a number");
    of("strikes") + of("messages")
}

fn report_of(hunt: &Outcome) -> Value {
    serde_json::from_str(&hunt.out).unwrap_or_else(|error| panic!("{error}: {hunt:?}"))
}

/// CPU time of this process's ended children, in seconds.
fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
    fields[13..15].iter().map(|ticks| ticks.parse::<f64>().unwrap() / 100.0).sum()
}

impl Subject {
    /// Writes the program with the bug into a folder of its own.
    pub fn workspace(&self, bug: Option<&Bug>) -> Workspace {
        let read = |file: &str| std::fs::read_to_string(checkout().join(file)).expect(file);
        let mut files = vec![("app.lua", read(self.file))];
        files.extend(MODULES.iter().map(|module| (*module, read(&format!("apps/{module}")))));
        if let Some(Bug { name, patch: Some((from, to)), .. }) = bug {
            // The text is in the program, or else in a module of its folder.
            let folder = self.file.trim_start_matches("apps/").replace(".lua", "/");
            let is_own = |file: &str| file == "app.lua" || file.starts_with(&folder);
            let index = files.iter().position(|(file, source)| is_own(file) && source.contains(from));
            let source = &mut files[index.unwrap_or(0)].1;
            let times = source.matches(from).count();
            assert_eq!(times, 1, "{}: `{name}` no longer applies: {from}", self.file);
            *source = source.replace(from, to);
        }
        let workspace = Workspace::new();
        for folder in ["gossipsub", "raft", "pbft"] {
            std::fs::create_dir(workspace.path().join(folder)).expect("the temporary folder is writable");
        }
        files.iter().for_each(|(file, source)| workspace.write(file, source));
        workspace
    }

    fn command_line(&self, bug: Option<&Bug>, more: &[&str]) -> Vec<String> {
        let switch = bug.filter(|bug| bug.patch.is_none()).map(|bug| format!("bug={}", bug.name));
        let words = [&["hunt", "app.lua", "--json"], self.words, more, &["--"], self.arguments].concat();
        words.into_iter().map(str::to_owned).chain(switch).collect()
    }

    pub fn hunt(&self, bug: Option<&Bug>, more: &[&str]) -> (Outcome, Value) {
        let workspace = self.workspace(bug);
        let mut command = workspace.splay(&[]);
        command.args(self.command_line(bug, more)).timeout(Duration::from_secs(3600));
        let outcome = Outcome::of(command);
        let report = report_of(&outcome);
        (outcome, report)
    }

    /// Returns the violation that a hunt must find, after checking that `splay sim` repeats it. Shrinking takes most of a
    /// hunt's time, so this presses Ctrl-C as soon as the failing run is saved.
    pub fn first_violation(&self, bug: Option<&Bug>, more: &[&str]) -> Value {
        let workspace = self.workspace(bug);
        let is_saved = || {
            let mut folders = std::fs::read_dir(workspace.path().join("runs/app")).into_iter().flatten();
            folders.any(|folder| folder.unwrap().path().join("original.faults").exists())
        };
        let words = self.command_line(bug, more);
        let mut hunt = workspace.start(&words.iter().map(String::as_str).collect::<Vec<_>>());
        while hunt.child.try_wait().expect("its status").is_none() {
            if is_saved() {
                hunt.signal(Signal::INT);
                break;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        let hit = report_of(&hunt.wait().ended(1))["violation"].take();
        let words = hit["original_command_line"].as_array().expect("a command line");
        let words: Vec<&str> = words.iter().skip(1).flat_map(Value::as_str).collect();
        let again = Outcome::of(workspace.splay(&words)).ended(1);
        let message = hit["original_message"].as_str().expect("a message");
        assert!(again.err.contains(message), "{}: no `{message}` in {again:#?}", self.file);
        hit
    }

    /// Checks that this number of runs finds nothing, that each has a verdict, and that only known limits are left out.
    pub fn passes(&self, runs: u64) {
        let begun = cpu_seconds();
        let (outcome, report) = self.hunt(None, &["--count", &runs.to_string()]);
        let outcome = outcome.ended(0);
        assert_eq!(report["runs"], runs);
        assert_eq!(report["verdicts"], if self.is_judged { runs } else { 0 });
        let notes = outcome.err.lines().filter_map(|line| line.strip_prefix("splay: note: skipping `"));
        let declared: Vec<&str> = notes.flat_map(|note| note.split('`').next().unwrap().split(' ')).collect();
        assert_eq!(declared, self.limits);
        println!("| {} | correct | {runs} | {:.1} s |", self.file, cpu_seconds() - begun);
    }

    pub fn passes_long(&self) {
        self.passes(long_runs(self.long_runs));
        // A long burst breaks a connection, as a reset does.
        if self.file.starts_with("apps/") && !self.limits.contains(&"reset") {
            self.passes_with_bursty_loss();
        }
    }

    fn passes_with_bursty_loss(&self) {
        let runs = long_runs(self.long_runs / 4).to_string();
        let (outcome, _) = self.hunt(None, &["--count", &runs, "--loss", "2%", "--loss-burst", "4"]);
        assert_eq!(outcome.status, Some(0), "{}: {outcome:#?}", self.file);
    }

    fn with(&self, arguments: Option<&'static [&'static str]>) -> Subject {
        Subject { arguments: arguments.unwrap_or(self.arguments), ..*self }
    }

    pub fn shows_bug(&self, bug: &Bug) {
        let hit = self.with(self.arguments_for_bugs).finds(bug);
        bug.is_explained_by(&hit);
        assert!(events(&hit["after"]) <= self.max_events, "{}, {}: {hit:#}", self.file, bug.name);
    }

    /// Checks that a declared fault alone breaks the program.
    pub fn shows_limit(&self, fault: &str) {
        let words: &[&str] = match fault.strip_suffix(":1") {
            Some(kind) => &["--count", self.max_runs, "--kinds", kind, "--spare", "2-5"],
            None => &["--count", self.max_runs, "--kinds", fault],
        };
        let hit = self.with(self.arguments_for_limits).first_violation(None, words);
        println!("| {} | {fault} | {} |", self.file, hit["run"]);
    }

    /// Returns the violation that a hunt must find, and prints a row for a table.
    fn finds(&self, bug: &Bug) -> Value {
        let (what, begun) = (bug.name, cpu_seconds());
        let (outcome, report) = self.hunt(Some(bug), &["--count", self.max_runs]);
        assert_eq!(outcome.status, Some(1), "{}, {what}: {outcome:#?}", self.file);
        let hit = &report["violation"];
        assert_eq!(hit["confirmed"], true, "{}, {what}: {hit:#}", self.file);
        let (before, after) = (&hit["before"], &hit["after"]);
        let instances = format!("{} to {}", before["instances"], after["instances"]);
        let events = format!("{} to {}", events(before), events(after));
        let (run, seconds) = (&hit["run"], cpu_seconds() - begun);
        println!("| {} | {what} | {run} | {seconds:.1} s | {instances} | {events} |", self.file);
        println!("{}: {}\n{}", hit["name"], hit["message"], hit["faults"].as_str().unwrap());
        hit["messages"]
            .as_array()
            .into_iter()
            .flatten()
            .for_each(|line| println!("{}", line.as_str().unwrap()));
        hit.clone()
    }
}
