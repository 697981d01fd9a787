//! Native libraries of jobs on a real, confined splayd: allowed, forbidden, and built for another
//! platform.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::fake::{FakeController, SplaydProcess, job};
use serde_bytes::ByteBuf;
use sha2::{Digest as _, Sha256};
use splay_protocol::session::*;

const APP: &str = r#"require "splay.base"
local fine, module, reason = pcall(require, "tiny.math")
if fine and module then
  print("twice 21 is " .. module(21), require "tiny.math" == module)
else
  print(reason or module)
end
print(pcall(require, "other"))
"#;

/// Compiles the library with the compiler that also builds LuaJIT.
fn library(folder: &Path) -> Vec<u8> {
    let (source, object) =
        (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tiny_math.c"), folder.join("tiny.so"));
    let compiler = std::env::var_os("CC").unwrap_or_else(|| "cc".into());
    let status = Command::new(compiler).args(["-shared", "-fPIC", "-o"]).arg(&object).arg(source).status();
    assert!(status.expect("a C compiler").success());
    std::fs::read(object).unwrap()
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Runs the program with its library. Returns its lines, or the reason of a refusal.
async fn run(first_port: u16, bytes: &[u8], allowed: &str, native: bool) -> Result<Vec<String>, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let config =
        format!("ports = \"{first_port}-{}\"\nnative_libraries = [\"{allowed}\"]\n", first_port + 19);
    let _splayd = SplaydProcess::start(folder.path(), &config, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 1, APP);
    order.files.push(ShippedFile {
        path: "tiny.math.so".into(),
        sha256: sha256(bytes),
        bytes: bytes.len() as u64,
        native: native.then(|| "tiny.math".to_owned()),
    });
    controller.more_files.push(FilePart { sha256: sha256(bytes), offset: 0, data: ByteBuf::from(bytes) });
    if native && allowed != sha256(bytes) {
        session.send(ToSplayd::Deploy(order)).await;
        let refused = |event: &Event| match event {
            Event::DeployRefused(refused) => Some(refused.reason.clone()),
            _ => None,
        };
        return Err(controller.event(&mut session, refused).await);
    }
    controller.start(&mut session, &order, APP, Duration::ZERO).await;
    controller.done(&mut session, "j1").await;
    let ends = controller.ends();
    assert_eq!(ends[&1].ending, Ending::Finished, "{ends:#?}");
    Ok(controller.lines().into_iter().map(|(_, _, text)| text).collect())
}

#[tokio::test]
async fn a_library_that_job_and_splayd_allow_is_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = library(folder.path());
    let lines = run(32_500, &bytes, &sha256(&bytes), true).await.unwrap();
    assert_eq!(lines[0], "twice 21 is 42\ttrue");
    assert_eq!(
        lines.last().unwrap(),
        "false\tmodule 'other' not found: not permitted in the sandbox",
        "{lines:#?}"
    );
}

#[tokio::test]
async fn a_library_that_splayd_does_not_allow_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = library(folder.path());
    let refused = run(32_520, &bytes, &"0".repeat(64), true).await.unwrap_err();
    assert_eq!(refused, "native library `tiny.math.so` is not allowed here");
    // Without `native`, the file is not a library.
    let lines = run(32_520, &bytes, &sha256(&bytes), false).await.unwrap();
    assert!(lines[0].contains("'tiny.math' not found: not permitted"), "{lines:#?}");
}

#[tokio::test]
async fn a_library_for_another_platform_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let mut bytes = library(folder.path());
    // ELF machine 8: MIPS.
    bytes[18..20].copy_from_slice(&[8, 0]);
    let lines = run(32_540, &bytes, &sha256(&bytes), true).await.unwrap();
    let expected = "native library `tiny.math` is built for another platform (ELF machine 8, here ";
    assert!(lines.iter().any(|line| line.contains(expected)), "{lines:#?}");
}

#[tokio::test]
async fn a_library_that_is_larger_than_the_disk_limit_is_still_copied_for_each_instance() {
    let folder = tempfile::tempdir().unwrap();
    let mut bytes = library(folder.path());
    bytes.resize(1_500_000, 0);
    let mut controller = FakeController::new().await;
    let config = format!("ports = \"32560-32579\"\nnative_libraries = [\"{}\"]\n", sha256(&bytes));
    let _splayd = SplaydProcess::start(folder.path(), &config, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 2, APP);
    order.limits.max_disk_bytes = 1_000_000;
    let (path, native) = ("tiny.math.so".into(), Some("tiny.math".to_owned()));
    order.files.push(ShippedFile { path, sha256: sha256(&bytes), bytes: bytes.len() as u64, native });
    controller.more_files.push(FilePart { sha256: sha256(&bytes), offset: 0, data: ByteBuf::from(bytes) });
    controller.start(&mut session, &order, APP, Duration::ZERO).await;
    controller.done(&mut session, "j1").await;
    let lines = controller.lines();
    let count = |wanted| lines.iter().filter(|(_, _, text)| text.contains(wanted)).count();
    assert_eq!((count("twice 21 is 42"), count("share the variables")), (2, 0), "{lines:#?}");
}
