//! The order of reports while the controller's acknowledgements are late.

use std::time::Duration;

use splay_protocol::session::*;

use crate::daemon::{CONFIG, HELLO, TICKER, ended, started, wait_until};
use crate::fake::{FakeController, SplaydProcess, job};

/// 6 MB that compress badly, which is more than splayd keeps in flight.
const FLOOD: &str = r#"require "splay.base"
local letters = {}
for i = 1, 66000 do letters[i] = string.char(math.random(33, 126)) end
local noise = table.concat(letters)
events.run(function() for n = 1, 90 do print(n .. " " .. noise) events.yield() end end)
"#;

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn lines_that_wait_for_the_link_arrive_before_their_job_is_done() {
    for signal in [None, Some(libc::SIGTERM), Some(libc::SIGKILL)] {
        let folder = tempfile::tempdir().unwrap();
        let mut controller = FakeController::new().await;
        let config = format!("grace_seconds = 1\n{CONFIG}");
        let mut splayd = SplaydProcess::start(folder.path(), &config, Some(&controller.token()));
        let mut session = controller.welcome().await;
        controller.acknowledges = false;
        controller.start(&mut session, &job("flood", 1, FLOOD), FLOOD, Duration::ZERO).await;
        controller.event(&mut session, ended).await;
        controller.start(&mut session, &job("small", 1, HELLO), HELLO, Duration::ZERO).await;
        controller.done(&mut session, "small").await;
        let numbers = |controller: &FakeController| -> Vec<u32> {
            controller.lines().iter().filter_map(|line| line.2.split_once(' ')?.0.parse().ok()).collect()
        };
        assert!(numbers(&controller).len() < 45, "the small job overtakes most lines");

        controller.acknowledges = true;
        let sequence = controller.reports.last().unwrap().sequence;
        match signal {
            None => session.send(ToSplayd::Ack(Ack { sequence })).await,
            Some(signal) => splayd.signal(signal),
        }
        let _restarted;
        if signal.is_some() {
            splayd.wait().await;
            _restarted = SplaydProcess::start(folder.path(), CONFIG, None);
            session = controller.welcome().await;
        }
        controller.done(&mut session, "flood").await;
        assert_eq!(numbers(&controller), Vec::from_iter(1..=90), "signal {signal:?}");
    }
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn after_sigterm_the_end_of_a_job_overtakes_the_lines_of_another() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.acknowledges = false;
    controller.start(&mut session, &job("flood", 1, FLOOD), FLOOD, Duration::ZERO).await;
    controller.event(&mut session, ended).await;
    controller.start(&mut session, &job("small", 1, TICKER), TICKER, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    splayd.signal(libc::SIGTERM);
    controller.done(&mut session, "small").await;
    assert!(controller.lines().iter().all(|line| !line.2.starts_with("45 ")));
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn results_overtake_the_lines_of_their_job_and_outlive_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.acknowledges = false;
    let files =
        r#"for n = 1, 4 do local f = io.open("results/" .. n, "w") f:write(("x"):rep(1e5)) f:close() end"#;
    let source = format!("{files}\n{FLOOD}");
    controller.start(&mut session, &job("j1", 1, &source), &source, Duration::ZERO).await;
    let result = |event: &Event| if let Event::Result(part) = event { Some(part.path.clone()) } else { None };
    assert_eq!(controller.event(&mut session, result).await, "1");
    session.send(ToSplayd::Forget(JobRef { job: "j1".into() })).await;
    controller.done(&mut session, "j1").await;

    controller.acknowledges = true;
    session.send(ToSplayd::Ack(Ack { sequence: controller.reports.last().unwrap().sequence })).await;
    for name in ["2", "3", "4"] {
        assert_eq!(controller.event(&mut session, result).await, name);
    }
    wait_until("the folder is removed", || !folder.path().join("data/jobs/j1").exists()).await;
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn results_that_wait_for_the_link_outlast_a_hurried_stop() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let mut splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.acknowledges = false;
    let source =
        r#"for n = 1, 4 do local f = io.open("results/" .. n, "w") f:write(("x"):rep(1e5)) f:close() end"#;
    controller.start(&mut session, &job("j1", 1, source), source, Duration::ZERO).await;
    controller.event(&mut session, |event| matches!(event, Event::Result(_)).then_some(())).await;
    splayd.signal(libc::SIGTERM);
    splayd.signal(libc::SIGINT);
    splayd.wait().await;

    controller.acknowledges = true;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, None);
    let mut session = controller.welcome().await;
    let last = |event: &Event| matches!(event, Event::Result(part) if part.path == "4").then_some(());
    controller.event(&mut session, last).await;
}
