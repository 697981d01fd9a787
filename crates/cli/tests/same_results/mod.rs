//! Things that must not change a result: the engine, the sandbox, the size, the collector, observers and further checks.

mod compiled_code;
mod file_locals;
mod heaps;
mod job_fields;
mod library_keys;
mod maths;
mod probes;
mod replacements;
mod table;

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{Outcome, Workspace};
use table::{FOR_ONE_INSTANCE, GUIDE, OUTSIDE_THE_SANDBOX, PROGRAMS, SIZES};

const COLLECT_AT_WAITS: &str = "SPLAY_COLLECT_AT_WAITS";

#[derive(Debug, Clone, Copy)]
enum Variation {
    Plain,
    Option(&'static str),
    Collections,
    OneMoreCheck,
}

const SANDBOX: Variation = Variation::Option("--sandbox");

/// These keep the whole recording of a simulation.
const OBSERVERS: &[Variation] = &[
    Variation::Option("--record=run.rec"),
    Variation::Option("--page=run.html"),
    Variation::Option("--profile"),
    Variation::Option("--trace=run.perfetto"),
    Variation::Option("--jit"),
    Variation::Collections,
];

fn folder(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// A program in a folder of its own, and the runs in which it was wrong.
struct Subject {
    name: String,
    source: String,
    workspace: Workspace,
    faults: Vec<String>,
}

impl Subject {
    fn read(file: &Path) -> Subject {
        let (name, source) =
            (file.file_stem().unwrap().display().to_string(), fs::read_to_string(file).unwrap());
        Subject { name, source, workspace: Workspace::new(), faults: Vec::new() }
    }

    fn run(
        &mut self,
        engine: &str,
        size: u32,
        variation: Variation,
        is_right: impl Fn(&Outcome) -> bool,
    ) -> Outcome {
        let mut command = self.workspace.splay(&[engine, "app.lua", "-n", &size.to_string(), "--for=40s"]);
        command.args((engine == "sim").then_some("--first-port=20001"));
        let mut source = self.source.clone();
        match variation {
            Variation::Plain => {}
            Variation::Option(option) => _ = command.arg(option),
            Variation::Collections => _ = command.env(COLLECT_AT_WAITS, "1"),
            Variation::OneMoreCheck => {
                source.insert_str(0, "require('splay.check').always('holds', function() return true end) ")
            }
        }
        self.workspace.write("app.lua", &source);
        let outcome = Outcome::of(command);
        if !is_right(&outcome) {
            let lines: Vec<&str> =
                outcome.out.lines().filter(|line| !line.contains(" ok ")).take(4).collect();
            self.faults.push(format!(
                "{}, {engine} -n {size}, {variation:?}: {lines:?}\n{:.300}",
                self.name, outcome.err
            ));
        }
        outcome
    }

    /// Simulates the program with each variation, and compares it with the plain run, which it returns.
    fn vary(&mut self, size: u32, is_right: impl Fn(&Outcome) -> bool) -> Outcome {
        let plain = self.run("sim", size, Variation::Plain, is_right);
        let recording =
            plain.err.lines().find(|line| line.starts_with("splay: recording ")).expect(&plain.err);
        for observer in OBSERVERS {
            self.run("sim", size, *observer, |other| {
                other.status == plain.status && other.err.contains(recording)
            });
        }
        self.run("sim", size, Variation::OneMoreCheck, |other| {
            other.status == plain.status && other.out == plain.out
        });
        plain
    }
}

#[track_caller]
fn assert_right(subjects: impl Iterator<Item = Subject>) {
    let faults: Vec<String> = subjects.flat_map(|subject| subject.faults).collect();
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

impl table::Program {
    fn subject(&self) -> Subject {
        Subject::read(&folder(&format!("tests/same_results/{}.lua", self.name)))
    }

    fn answers(&self, size: u32) -> impl Fn(&Outcome) -> bool {
        move |outcome| {
            outcome.status == Some(0) && outcome.lines() == vec![(self.answer)(size); size as usize]
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn programs_on_real_sockets() {
    assert_right(PROGRAMS.iter().map(|program| {
        let mut subject = program.subject();
        for size in [3, 65] {
            for variation in
                [Variation::Plain, SANDBOX, Variation::Collections, Variation::Option("--profile")]
            {
                subject.run("run", size, variation, program.answers(size));
            }
        }
        subject
    }));
}

fn examples() -> Workspace {
    let workspace = Workspace::new();
    Outcome::of(workspace.splay(&["doc", "--examples", "examples"])).ended(0);
    workspace
}

#[test]
#[ignore = "full tier: runs in real time"]
fn libraries_on_real_sockets() {
    let examples = examples();
    let mut command = examples.splay(&["test", "examples", "--seed", "1"]);
    command.env(COLLECT_AT_WAITS, "1");
    assert!(Outcome::of(command).ended(0).out.ends_with(" 0 failed\n"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn programs_of_the_guide() {
        assert_right(GUIDE.iter().map(|&(name, size)| {
            let file = folder(&format!("../../docs/code/{name}.lua"));
            let mut subject = Subject::read(&file);
            for module in fs::read_dir(file.parent().unwrap()).unwrap().flatten() {
                fs::copy(module.path(), subject.workspace.path().join(module.file_name())).unwrap();
            }
            let plain = subject.vary(size, |outcome| outcome.status == Some(0) || !outcome.out.is_empty());
            if !OUTSIDE_THE_SANDBOX.contains(&name) {
                subject.run("sim", size, SANDBOX, |other| {
                    other.status == plain.status && other.out == plain.out
                });
            }
            subject
        }));
    }

    /// The lines "N passed, M failed" of all instances.
    fn totals(outcome: &Outcome) -> Vec<&str> {
        outcome.lines().into_iter().filter(|line| line.contains(" passed, ")).collect()
    }

    /// The examples of the reference use every public library, and compare their results themselves. Those with loopback addresses in
    /// their job pass only on real sockets; here they must fail alike.
    #[test]
    #[ignore = "long tier"]
    fn libraries_in_simulations() {
        let examples = examples();
        assert_right(fs::read_dir(examples.path().join("examples")).unwrap().flatten().map(|file| {
            let mut subject = Subject::read(&file.path());
            let library = subject.name.strip_suffix("_test").unwrap().trim_end_matches("_values").to_owned();
            let plain = subject.vary(1, |outcome| totals(outcome).len() == 1);
            let same = |size| {
                let expected = totals(&plain).repeat(size);
                move |other: &Outcome| other.status == plain.status && totals(other) == expected
            };
            if !FOR_ONE_INSTANCE.contains(&library.as_str()) {
                subject.run("sim", 65, Variation::Plain, same(65));
            }
            if !OUTSIDE_THE_SANDBOX.contains(&library.as_str()) {
                subject.run("sim", 1, SANDBOX, same(1));
            }
            subject
        }));
    }

    #[test]
    #[ignore = "long tier"]
    fn programs_in_simulations() {
        assert_right(PROGRAMS.iter().map(|program| {
            let mut subject = program.subject();
            for &size in SIZES {
                subject.vary(size, program.answers(size));
                subject.run("sim", size, SANDBOX, program.answers(size));
            }
            for &size in program.more_sizes {
                subject.run("sim", size, Variation::Plain, program.answers(size));
            }
            subject
        }));
    }
}
