//! Tests native libraries on a testbed: uploaded for each platform, allowed by a splayd's administrator,
//! required by a job, loaded in a confined jobd; otherwise refused with the reason.

use std::path::Path;
use std::process::Command;

use sha2::{Digest as _, Sha256};
use splay_protocol::api::{JobState, NativeLib};

use crate::testbed::{Plan, Testbed};

const APP: &str = r#"require "splay.base"
local fine, module, reason = pcall(require, "tiny.math")
print(fine and module and "twice 21 is " .. module(21) or tostring(reason or module))
"#;

/// Builds the library with the compiler that builds LuaJIT.
fn library(folder: &Path) -> Vec<u8> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../splayd/tests/tiny_math.c");
    let object = folder.join("tiny.so");
    let compiler = std::env::var_os("CC").unwrap_or_else(|| "cc".into());
    let status = Command::new(compiler).args(["-shared", "-fPIC", "-o"]).arg(&object).arg(source).status();
    assert!(status.expect("a C compiler").success());
    std::fs::read(object).expect("just built")
}

#[test]
fn a_library_comes_through_the_controller_and_runs_where_it_is_allowed() {
    let folder = tempfile::tempdir().expect("a folder");
    let bytes = library(folder.path());
    let digest = hex::encode(Sha256::digest(&bytes));
    let allowed = format!("native_libraries = [\"{digest}\"]\n");
    let plan = Plan { splayd_config: vec![allowed, String::new()], ..Plan::here(2, 2) };
    let mut testbed = Testbed::start(&plan);
    testbed.write("app.lua", APP);
    // Each splayd receives the build for its own platform.
    testbed.write("other.so", "for another machine");
    let object = folder.path().join("tiny.so");
    let object = object.to_str().expect("a plain path");
    testbed.text(&["libs", "add", object, "--name", "tiny.math"]);
    testbed.text(&["libs", "add", "other.so", "--name", "tiny.math", "--architecture", "mips"]);
    let libs: Vec<NativeLib> = testbed.json(&["libs"]);
    assert_eq!(libs.iter().filter(|lib| lib.name == "tiny.math").count(), 2, "{libs:#?}");
    assert!(libs.iter().any(|lib| lib.sha256 == digest));

    let lines = |id: &str| -> Vec<String> {
        let lines = testbed.lines(id);
        lines.into_iter().filter(|line| line.kind != "system").map(|line| line.text).collect()
    };
    let submit = |words: &[&str]| {
        testbed.submit(&[&["app.lua", "--detach", "--factor", "1", "-n", "2"], words].concat())
    };
    // Only one of two splayds allows the library: both instances run there.
    let id = submit(&["--native", "tiny.math"]);
    let job = testbed.over(&id);
    assert_eq!((job.summary.state, job.summary.finished), (JobState::Ended, 2), "{job:#?}");
    assert!(job.members.iter().all(|member| member.splayd_name == "splayd-1"), "{:#?}", job.members);
    assert_eq!(lines(&id), ["twice 21 is 42"; 2]);
    // A job that does not request the library cannot load it, on the same splayd either.
    let id = submit(&["--splayd", "splayd-1"]);
    testbed.over(&id);
    assert_eq!(
        lines(&id).iter().filter(|line| line.contains("not permitted")).count(),
        2,
        "{:#?}",
        lines(&id)
    );

    let refused = |words: &[&str]| -> String {
        let outcome = testbed.run(&[&["submit", "app.lua", "-n", "1", "--wait", "--native"], words].concat());
        assert_ne!(outcome.status, Some(0), "{outcome:#?}");
        outcome.err
    };
    let why = refused(&["tiny.math", "--splayd", "splayd-2"]);
    let reason = "1 does not allow the native library tiny.math (native_libraries)";
    assert!(why.contains(reason), "{why}");
    let why = refused(&["tiny.maths"]);
    assert!(why.contains("there is no library `tiny.maths`"), "{why}");
    let id = &libs.iter().find(|lib| lib.sha256 == digest).expect("it was there above").sha256;
    testbed.text(&["libs", "remove", &id[..16]]);
    let why = refused(&["tiny.math"]);
    let platform = format!("2 lack a build of the native library tiny.math for {} ", std::env::consts::OS);
    assert!(why.contains(&platform), "{why}");
    testbed.is_clean();
}
