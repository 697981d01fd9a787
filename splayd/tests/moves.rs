//! A splayd that moves to another controller, or joins again after its key was revoked. Nobody touches its files.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use crate::fake::{FakeController, SplaydProcess, job};
use splay_protocol::join::JoinToken;
use splay_protocol::session::*;

const CONFIG: &str = "name = \"n1\"\nports = \"32600-32699\"\nmax_instances = 20\n";

const HELLO: &str = "print('hello')\n";

/// Runs `splayd join`.
fn join(folder: &Path, token: &JoinToken) -> tokio::task::JoinHandle<Output> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splayd"));
    command.args(["join", &token.to_string(), "--data-directory"]).arg(folder.join("data"));
    tokio::task::spawn_blocking(move || command.output().unwrap())
}

#[tokio::test]
async fn a_splayd_moves_to_another_controller() {
    let folder = tempfile::tempdir().unwrap();
    let mut first = FakeController::new().await;
    let mut splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&first.token()));
    let mut session = first.welcome().await;
    first.start(&mut session, &job("j1", 1, HELLO), HELLO, Duration::ZERO).await;
    first.done(&mut session, "j1").await;
    // The last reports do not arrive.
    first.acknowledges = false;
    first.start(&mut session, &job("secret", 1, HELLO), HELLO, Duration::ZERO).await;
    first.done(&mut session, "secret").await;
    splayd.signal(libc::SIGKILL);
    splayd.wait().await;
    drop(session);

    let mut second = FakeController::new().await;
    let joining = join(folder.path(), &second.token());
    let mut session = second.welcome_as("another").await;
    while session.receive().await.is_some() {}
    let joined = joining.await.unwrap();
    assert!(joined.status.success(), "{}", String::from_utf8_lossy(&joined.stderr));

    let _splayd = SplaydProcess::start(folder.path(), CONFIG, None);
    let mut session = second.welcome().await;
    second.start(&mut session, &job("j2", 1, HELLO), HELLO, Duration::ZERO).await;
    second.done(&mut session, "j2").await;
    let own = |report: &&Report| report.event.job() != "j2";
    let foreign: Vec<&Report> = second.reports.iter().filter(own).collect();
    assert!(foreign.is_empty(), "these are for the users of the first controller: {foreign:?}");

    let mut entries = std::fs::read_dir(folder.path().join("data")).unwrap().flatten();
    let aside =
        entries.find(|entry| entry.file_name().to_string_lossy().starts_with("undelivered-")).unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    std::fs::rename(aside.path(), elsewhere.path().join("data")).unwrap();
    first.reports.retain(|report| report.event.job() == "j1");
    let _messenger = SplaydProcess::start(elsewhere.path(), CONFIG, None);
    let mut session = first.welcome().await;
    first.done(&mut session, "secret").await;
    assert_eq!(first.lines().len(), 2, "a line of each job");
}

#[tokio::test]
async fn a_splayd_waits_until_its_controller_is_upgraded() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    for release in [None, Some("0.0.1")] {
        assert!(!controller.is_greeted_as(release).await, "{release:?}");
    }
    controller.welcome().await;
}

#[tokio::test]
async fn a_revoked_splayd_joins_with_a_new_key() {
    let folder = tempfile::tempdir().unwrap();
    let controller = FakeController::new().await;
    let join_once = async || {
        let joining = join(folder.path(), &controller.token());
        let mut session = controller.welcome_as("s1").await;
        let key = session.hello().key.clone();
        while session.receive().await.is_some() {}
        (joining.await.unwrap().status.success(), key)
    };
    let (_, key) = join_once().await;
    let joining = join(folder.path(), &controller.token());
    controller.refuse(RefusedCode::Key, "this splayd was revoked").await;
    let mut session = controller.welcome_as("s2").await;
    let new_key = session.hello().key.clone();
    assert!(session.token.is_some() && new_key != key);
    while session.receive().await.is_some() {}
    assert!(joining.await.unwrap().status.success());
    assert_eq!(join_once().await, (true, new_key), "the key is kept");
}
