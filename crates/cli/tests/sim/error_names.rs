//! Error texts name files relative to the program's folder, so the path that the user types doesn't change a run.

use crate::support::experiment::{column, experiment, says};
use crate::support::{Outcome, Workspace};

const FOLDER: &str = "a-study-with-a-name-that-is-long-enough/to-be-cut-off-by-lua";

/// Prints every kind of error text, and ends with errors that nothing catches.
const PROGRAM: &str = "require 'splay.base'
    local here = arg[0]:match '.*/' or ''
    package.path = here .. 'vendor/?.lua;' .. package.path
    print(pcall(function() error 'main' end))
    print(pcall(require 'lib.part'))
    print(pcall(require 'extra'))
    print(pcall(dofile(here .. 'lib/part.lua')))
    print(pcall(dofile(here .. '../shared.lua')))
    print(loadfile(here .. 'broken.lua'))
    print(loadfile(here .. 'absent.lua'))
    print(pcall(require, 'broken'))
    print(pcall(require, 'absent'))
    print(xpcall(require 'lib.part', debug.traceback))
    events.run(function()
      events.thread(require 'lib.part')
      events.sleep(1)
    end)";

fn study(program: &str) -> Workspace {
    let workspace = Workspace::new();
    let raises = "return function() error 'raised' end";
    let files = [
        ("app.lua", program),
        ("lib/part.lua", raises),
        ("vendor/extra.lua", raises),
        ("../shared.lua", raises),
        ("broken.lua", "x = = 1"),
    ];
    for (name, text) in files {
        let path = workspace.path().join(FOLDER).join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    workspace
}

/// Each way to name a file of the study, with the folder from which it works.
fn spellings(workspace: &Workspace, name: &str) -> [(&'static str, String); 5] {
    [
        (FOLDER, name.to_owned()),
        (FOLDER, format!("./{name}")),
        (FOLDER, format!("lib/../{name}")),
        ("", format!("{FOLDER}/{name}")),
        ("", format!("{}/{FOLDER}/{name}", workspace.path().display())),
    ]
}

fn splay_in(workspace: &Workspace, folder: &str, words: &[&str]) -> Outcome {
    let mut command = workspace.splay(words);
    command.current_dir(workspace.path().join(folder));
    Outcome::of(command)
}

fn recording_hash(outcome: &Outcome) -> String {
    let (_, rest) = outcome.err.split_once("splay: recording ").expect(&outcome.err);
    rest[..32].to_owned()
}

#[test]
fn every_spelling_of_the_path_gives_the_same_run() {
    let workspace = study(PROGRAM);
    for states in ["separate", "shared"] {
        let mut hashes = Vec::new();
        for (folder, app) in spellings(&workspace, "app.lua") {
            let outcome = splay_in(&workspace, folder, &["sim", &app, "--lua-states", states]);
            for position in [
                "\tapp.lua:4: main",
                "\tlib/part.lua:1: raised",
                "\tvendor/extra.lua:1: raised",
                "\t../shared.lua:1: raised",
                "\tbroken.lua:1: unexpected symbol",
                "cannot open absent.lua",
                "no file 'absent/init.so'",
                "\tapp.lua:13: in main chunk",
            ] {
                assert!(outcome.out.contains(position), "{position}: {outcome:#?}");
            }
            hashes.push(recording_hash(&outcome));
        }
        assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    }
}

#[test]
fn a_file_that_the_program_names_itself_has_one_name() {
    let workspace = study(&format!("print(pcall(dofile '{FOLDER}/lib/part.lua'))"));
    for (_, app) in &spellings(&workspace, "app.lua")[3..] {
        let outcome = splay_in(&workspace, "", &["sim", app, "--record", "r.rec"]).ended(0);
        assert_eq!(outcome.lines(), ["false\tlib/part.lua:1: raised"]);
        let elsewhere = Workspace::new();
        std::fs::copy(workspace.path().join("r.rec"), elsewhere.path().join("r.rec")).unwrap();
        says(&splay_in(&elsewhere, "", &["replay", "r.rec"]).ended(0), "as recorded");
    }
}

#[test]
fn paths_from_arg_and_getinfo_still_open_files() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path().join("study")).unwrap();
    workspace.write("study/data.txt", "7");
    workspace.write("study/part.lua", "local info = debug.getinfo(1, 'S') return info");
    workspace.write(
        "study/app.lua",
        "local main, part = debug.getinfo(1, 'S'), require 'part'
         for _, path in ipairs { arg[0], main.source:sub(2), main.short_src, part.source:sub(2), part.short_src } do
           local data = path:match '.*/' .. 'data.txt'
           print(io.open(data):read(), io.popen('cat ' .. data):read())
         end",
    );
    assert_eq!(splay_in(&workspace, "", &["sim", "study/app.lua"]).ended(0).lines(), ["7\t7"; 5]);
}

#[test]
fn libraries_keep_their_names_when_the_folder_is_called_splay() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path().join("splay")).unwrap();
    workspace.write("splay/app.lua", "print(pcall(require, 'broken'))");
    workspace.write("splay/broken.lua", "x = = 1");
    let outcome = splay_in(&workspace, "", &["sim", "splay/app.lua"]).ended(0);
    assert!(outcome.lines()[0].starts_with("false\tsplay/boot/loading.lua:"), "{outcome:#?}");
}

#[test]
fn the_terminal_shows_the_path_and_the_line() {
    let workspace = study("require 'splay.base'\nevents.run(function() require 'lib.part'() end)");
    let app = format!("{FOLDER}/app.lua");
    let outcome = splay_in(&workspace, "", &["sim", &app]).ended(1);
    says(&outcome, &format!("--> {FOLDER}/lib/part.lua:1\n"));
    says(&outcome, "1 | return function() error 'raised' end");
    says(&outcome, &format!("\t{app}:2: in function <{app}:2>"));
    let hunt = splay_in(&workspace, "", &["hunt", &app, "-n", "1", "--count", "1"]).ended(1);
    let expected = format!("{FOLDER}/lib/part.lua:1: raised");
    assert!(hunt.out.contains(&expected) || hunt.err.contains(&expected), "{hunt:#?}");
}

#[test]
fn a_violation_shows_the_path() {
    let workspace = study(
        "require 'splay.base'
         require 'splay.check'.always('fine', require 'lib.part')
         events.run(function() events.sleep(1) end)",
    );
    let outcome = splay_in(&workspace, "", &["sim", &format!("{FOLDER}/app.lua")]).ended(1);
    says(&outcome, &format!("{FOLDER}/lib/part.lua:1: raised"));
}

#[test]
fn an_experiment_measures_the_same_by_its_full_path_and_in_its_archive() {
    let workspace = study(
        "require 'splay.base'
         events.run(function() require 'splay.measure'('length', #select(2, pcall(require 'lib.part'))) end)",
    );
    workspace.write(&format!("{FOLDER}/e.toml"), "app = 'app.lua'\ninstances = 1\nseeds = '1'\n");
    let [.., (_, file)] = spellings(&workspace, "e.toml");
    experiment(&workspace, &["run", &file]).ended(0);
    assert_eq!(column(&workspace, "length"), ["lib/part.lua:1: raised".len().to_string()]);
    experiment(&workspace, &["pack", &file, "-o", "e.tar.gz"]).ended(0);
    says(&experiment(&workspace, &["verify", "e.tar.gz"]).ended(0), "every recording is the same");
}
