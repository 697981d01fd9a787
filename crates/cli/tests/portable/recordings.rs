use splay_common::shipped;

use super::{says, shell, splay, splay_in};
use crate::support::Workspace;

#[test]
#[ignore = "full tier: slow"]
fn each_bundled_protocol_replays_after_a_move() {
    let workspace = Workspace::new();
    let protocols: Vec<&str> =
        shipped::all().iter().map(|app| app.name).filter(|name| shipped::module(name).is_some()).collect();
    assert!(protocols.len() >= 13);
    shell(&workspace, "mkdir draft");
    for name in &protocols {
        splay_in(&workspace, "draft", &format!("sim {name} -n 6 --for 2s --record {name}.rec")).ended(0);
    }
    shell(&workspace, "mv draft paper");
    for name in &protocols {
        says(splay(&workspace, &format!("replay paper/{name}.rec")), 0, "as recorded");
    }
}

#[test]
fn a_recording_needs_no_other_file() {
    let origin = Workspace::with(
        "require 'splay.base'
         print(require('hel' .. 'per'), io.open('data/in'):read(), io.open('absent'), (pcall(require, 'optional')))
         print(io.open('out/log', 'w') ~= nil, io.open('data/in', 'a'):seek 'end')
         events.run(function() events.sleep(5) print 'done' end)",
    );
    shell(
        &origin,
        "mkdir data out; echo 7 >data/in; echo 'return 1' >helper.lua; echo 'at 1s crash {2}' >f.faults",
    );
    origin.write("net.csv", "from,to,latency_ms\na,b,30\n");
    says(
        splay(&origin, "sim app.lua -n 2 --faults f.faults --topology net.csv --record r.rec"),
        0,
        "data/in",
    );
    let elsewhere = Workspace::new();
    shell(&elsewhere, &format!("cp {}/r.rec .; touch absent optional.lua f.faults", origin.path().display()));
    drop(origin);
    says(splay(&elsewhere, "replay r.rec"), 0, "as recorded");
    says(splay(&elsewhere, "replay r.rec --until 2s -e job.position*41"), 0, "41");
    splay(&elsewhere, "replay r.rec --page=page.html").ended(0);
    splay(&elsewhere, "replay r.rec --extract files").ended(0);
    assert_eq!(elsewhere.read("files/data/in") + &elsewhere.read("files/helper.lua"), "7\nreturn 1\n");
    says(splay(&elsewhere, "replay r.rec --extract files"), 6, "files");
}

#[test]
fn a_copy_of_a_project_runs_its_own_edits_and_says_so() {
    let workspace = Workspace::new();
    shell(&workspace, "mkdir -p one/out; echo 'print(1)' >one/app.lua");
    splay_in(&workspace, "one", "sim app.lua --record out/r.rec").ended(0);
    shell(&workspace, "cp -r one two; echo 'print(2)' >two/app.lua");
    says(splay(&workspace, "replay one/out/r.rec"), 0, "saved in the recording");
    says(splay(&workspace, "replay two/out/r.rec"), 9, "app.lua has changed");
    says(splay(&workspace, "replay two/out/r.rec --saved"), 0, "not using the changes to app.lua");
}

#[test]
fn a_large_file_is_checked_by_its_hash() {
    let workspace = Workspace::with("print(#io.open('big'):read '*a')");
    workspace.write("big", &"x".repeat((1 << 20) + 1));
    splay(&workspace, "sim app.lua --record r.rec").ended(0);
    shell(&workspace, "mkdir sent; mv big r.rec sent");
    says(splay(&workspace, "replay sent/r.rec"), 0, "as recorded");
    shell(&workspace, "echo >>sent/big");
    says(splay(&workspace, "replay sent/r.rec"), 3, "big: this data file has changed");
    shell(&workspace, "rm sent/big");
    says(splay(&workspace, "replay sent/r.rec"), 3, "big: this data file is missing");
}

#[test]
#[ignore = "full tier: slow"]
fn a_saved_failure_moves_and_checks_a_fix() {
    let workspace = Workspace::with(include_str!("../../../../docs/code/hunting/spread.lua"));
    splay(&workspace, "hunt app.lua -n 3 --permanent -j 1").ended(1);
    let report: serde_json::Value = serde_json::from_str(&workspace.result("hunt.json")).unwrap();
    let words: Vec<String> = serde_json::from_value(report["violation"]["command_line"].clone()).unwrap();
    let again = words[1..].join(" ");
    shell(&workspace, "mkdir sent; cp -r runs/app/latest/found.rec runs/app/latest/program sent");
    says(splay(&workspace, &again), 1, "hasn't changed");
    workspace.write("app.lua", "print 'fixed'");
    says(splay(&workspace, &again.replace("app.lua", "sent/program/app.lua")), 1, "hasn't changed");
    says(splay(&workspace, &again), 0, "with your edited app.lua");
    says(splay(&workspace, "replay sent/found.rec"), 0, "violates `all have the same items`");
    says(splay(&workspace, "replay sent/found.rec --list"), 0, "run violated `all have the same items`");
    shell(&workspace, r#"sed -i 's/"version": ".*"/"version": "0.5.9"/' runs/app/*/hunt.json"#);
    let passed = splay(&workspace, &again).ended(0).err;
    assert!(passed.contains("warning: the saved failure didn't occur, but release 0.5.9"), "{passed}");

    // The printed hunt finds the bug again, once it's back.
    let hunt = passed.lines().find_map(|line| line.strip_prefix("splay: to search for it again: splay "));
    let hunt = hunt.expect(&passed).replace('\'', "");
    assert!(hunt.starts_with("hunt app.lua") && hunt.contains("found.faults"), "{hunt}");
    shell(&workspace, "cp sent/program/app.lua .");
    says(splay(&workspace, &hunt), 1, "all have the same items");
}
