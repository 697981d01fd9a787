//! A splayd from its first start to its end, with a small controller over real sockets.

use crate::fake;

use std::time::Duration;

use crate::fake::{FakeController, SplaydProcess, job};
use splay_model::view::View;
use splay_protocol::log_lines::LineKind;
use splay_protocol::session::*;

pub const CONFIG: &str =
    "name = \"n1\"\nports = \"31000-31199\"\nmax_instances = 20\n[labels]\nrack = \"3\"\n";

pub const HELLO: &str = r#"require "splay.base"
print("hello from " .. job.position .. " of " .. job.total, job.name, job.env.colour, arg and arg[1] or ...)
log:error("serious")
io.stderr:write("oops\n")
events.run(function() events.sleep(0.2) end)
"#;

#[tokio::test]
async fn a_job_runs_from_deployment_to_its_end() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    assert_eq!(session.token, Some(("t1".into(), "open-sesame".into())));
    let info = &session.hello().info;
    assert_eq!((info.name.as_str(), info.max_instances, info.ports), ("n1", 20, (31000, 31199)));
    assert_eq!((info.labels["rack"].as_str(), info.os.as_str()), ("3", "linux"));

    controller.settle_clock(&mut session).await;
    let mut order = job("j1", 3, HELLO);
    order.environment.insert("colour".into(), "blue".into());
    order.arguments = vec!["one".into()];
    let at_us = controller.start(&mut session, &order, HELLO, Duration::from_millis(300)).await;
    assert_eq!(splayd.jobd_pids().len(), 1);
    controller.done(&mut session, "j1").await;

    let ends = controller.ends();
    assert_eq!(ends.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
    assert!(ends.values().all(|end| end.ending == Ending::Finished && end.usage.memory_bytes > 0));
    let started: Vec<&Report> =
        controller.reports.iter().filter(|report| matches!(report.event, Event::Started(_))).collect();
    assert_eq!(started.len(), 3);
    for report in started {
        let Event::Started(event) = &report.event else { unreachable!() };
        assert!(event.planned_us.abs_diff(at_us) < 5_000, "planned {} for {at_us}", event.planned_us);
        assert!(report.at_us >= event.planned_us, "started {} before {}", report.at_us, event.planned_us);
    }
    let lines = controller.lines();
    for position in 1..=3 {
        let of: Vec<_> =
            lines.iter().filter(|line| line.0 == position).map(|l| (l.1, l.2.as_str())).collect();
        let hello = format!("hello from {position} of 3\ttest\tblue\tone");
        assert!(of.contains(&(LineKind::Out, hello.as_str())), "{of:?}");
        assert!(of.contains(&(LineKind::Err, "oops")), "{of:?}");
        assert!(of.contains(&(LineKind::Error, "E: serious")), "{of:?}");
    }
    // Order of the reports: deployed, ready, started, ended, counters, done.
    let kind = |report: &Report| match report.event {
        Event::Deployed(_) => 'd',
        Event::Ready(_) => 'r',
        Event::Started(_) => 's',
        Event::Ended(_) => 'e',
        Event::Done(_) => 'D',
        Event::Counters(_) => 'c',
        Event::Logs(_) => 'l',
        _ => '?',
    };
    let kinds: String = controller.reports.iter().map(kind).filter(|&kind| kind != 'l').collect();
    assert_eq!(kinds, "drssseeecD");
    assert!(splayd.jobd_pids().is_empty());
    session.send(ToSplayd::Forget(JobRef { job: "j1".into() })).await;
    wait_until("the job's folder is gone", || !folder.path().join("data/jobs/j1").exists()).await;
}

pub const TICKER: &str = r#"require "splay.base"
events.run(function()
  for n = 1, 1000 do print("tick " .. n) events.sleep(0.05) end
end)
"#;

pub fn started(event: &Event) -> Option<u32> {
    if let Event::Started(started) = event { Some(started.position) } else { None }
}

pub fn ended(event: &Event) -> Option<InstanceEnded> {
    if let Event::Ended(ended) = event { Some(ended.clone()) } else { None }
}

fn ticks(controller: &FakeController, position: u32) -> Vec<u32> {
    let of = controller.lines().into_iter().filter(|line| line.0 == position);
    of.filter_map(|line| line.2.strip_prefix("tick ")?.parse().ok()).collect()
}

#[tokio::test]
async fn a_cut_session_is_resumed_and_nothing_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 1, TICKER), TICKER, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    let incarnation = session.hello().incarnation.clone();
    let jobd_pids = splayd.jobd_pids();
    // From here on, the controller stores reports without acknowledging them.
    controller.acknowledges = false;
    while ticks(&controller, 1).len() < 5 {
        controller.next_message(&mut session).await;
    }
    drop(session);
    tokio::time::sleep(Duration::from_millis(500)).await;
    controller.acknowledges = true;
    let mut session = controller.welcome().await;
    assert_eq!(session.token, None, "it is known by its key now");
    assert_eq!(session.hello().incarnation, incarnation);
    let hosted = HostedJob { job: "j1".into(), phase: Phase::Running, last_step: 0 };
    assert_eq!(session.hello().jobs, [hosted]);
    while ticks(&controller, 1).len() < 40 {
        controller.next_message(&mut session).await;
    }
    let all = ticks(&controller, 1);
    assert_eq!(all, (1..=all.len() as u32).collect::<Vec<_>>(), "each line once, in order");
    assert_eq!(splayd.jobd_pids(), jobd_pids, "the instance went on");
}

const SHOWN: &str = r#"require "splay.base"
local n = 0
view = {
  label = function() n = n + 1 return "read " .. n end,
  links = function() return job.nodes end,
  parent = function() events.sleep(1) end,
}
events.run(function() events.sleep(1000) end)
"#;

#[tokio::test]
async fn instances_are_shown_on_request_and_at_their_end() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 3, SHOWN), SHOWN, Duration::ZERO).await;
    for _ in 0..3 {
        controller.event(&mut session, started).await;
    }
    let shown = |event: &Event| match event {
        Event::Views(views) => Some(views.views.clone()),
        _ => None,
    };
    for look in 1..=2 {
        session.send(ToSplayd::Look(JobRef { job: "j1".into() })).await;
        let mut views = controller.event(&mut session, shown).await;
        while views.len() < 3 {
            views.extend(controller.event(&mut session, shown).await);
        }
        for InstanceView { view, .. } in views {
            let view: View = serde_json::from_slice(&view).unwrap();
            assert_eq!((view.label, view.links.unwrap().len()), (Some(format!("read {look}")), 3));
            assert_eq!(view.troubles.len(), 1);
        }
    }
    session.send(ToSplayd::Stop(StopOrder { job: "j1".into(), grace_ms: 0, reason: "over".into() })).await;
    controller.done(&mut session, "j1").await;
    let last = controller.reports.iter().filter_map(|report| shown(&report.event)).next_back().unwrap();
    let last: View = serde_json::from_slice(&last[0].view).unwrap();
    assert_eq!(last.label.as_deref(), Some("read 3"));
    let told = controller.lines().into_iter().filter(|line| line.2.contains("view.parent: it waits")).count();
    assert_eq!(told, 3, "once for each instance");
}

#[tokio::test]
async fn jobd_dies_with_splayd_and_the_lost_instances_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let mut splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 2, TICKER), TICKER, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    controller.event(&mut session, started).await;
    let (incarnation, jobd_pids) = (session.hello().incarnation.clone(), splayd.jobd_pids());
    assert_eq!(jobd_pids.len(), 1);
    splayd.signal(libc::SIGKILL);
    splayd.wait().await;
    wait_until("the worker is dead", || jobd_pids.iter().all(|&pid| !fake::is_alive(pid))).await;
    drop(session);

    let _splayd = SplaydProcess::start(folder.path(), CONFIG, None);
    let mut session = controller.welcome().await;
    assert!(session.hello().incarnation != incarnation && session.hello().jobs.is_empty());
    controller.done(&mut session, "j1").await;
    let lost =
        |report: &Report| matches!(&report.event, Event::WorkerLost(lost) if lost.how == "splayd was killed");
    assert!(controller.reports.iter().any(lost));
    let ends = controller.ends();
    assert_eq!(ends.len(), 2);
    assert!(ends.values().all(|end| end.ending == Ending::Lost));
    assert!(!folder.path().join("data/jobs/j1").exists());
    // The new process can host jobs.
    controller.reports.retain(|report| !matches!(report.event, Event::Ended(_)));
    controller.start(&mut session, &job("j2", 1, HELLO), HELLO, Duration::ZERO).await;
    controller.done(&mut session, "j2").await;
    assert_eq!(controller.ends()[&1].ending, Ending::Finished);
}

#[tokio::test]
async fn a_killed_jobd_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 1, TICKER), TICKER, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    let jobd = splayd.jobd_pids()[0];
    // SAFETY: signals the jobd of this test's own splayd, which waits for it.
    assert_eq!(unsafe { libc::kill(jobd as i32, libc::SIGKILL) }, 0);
    controller.done(&mut session, "j1").await;
    let how = |report: &Report| match &report.event {
        Event::WorkerLost(lost) => Some(lost.how.clone()),
        _ => None,
    };
    assert_eq!(controller.reports.iter().find_map(how).as_deref(), Some("killed by signal 9"));
    assert_eq!(controller.ends()[&1].ending, Ending::Lost);
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn reports_use_the_controllers_clock() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    controller.ahead_us = 3_600_000_000;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let at_us = controller.start(&mut session, &job("j1", 2, HELLO), HELLO, Duration::from_millis(200)).await;
    controller.done(&mut session, "j1").await;
    assert!(fake::now_us() < at_us, "the clocks are an hour apart");
    for report in controller.reports.iter().filter(|report| started(&report.event).is_some()) {
        let late = report.at_us as i64 - at_us as i64;
        assert!((-50_000..500_000).contains(&late), "started {late} us after its time");
    }
    assert_eq!(controller.lines().len(), 6, "every line lies within its batch's times");
    let clock = loop {
        if let ToController::Status(Status { clock: Some(clock), .. }) =
            controller.next_message(&mut session).await
        {
            break clock;
        }
    };
    assert!((clock.offset_us - 3_600_000_000).abs() < 50_000, "{clock:?}");
}

const POLITE: &str = r#"require "splay.base"
function job.on_stop() print("goodbye from " .. job.position) end
events.run(function() events.sleep(1000) end)
"#;

#[tokio::test]
async fn sigterm_ends_the_jobs_before_splayd() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let mut splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 1, POLITE), POLITE, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    splayd.signal(libc::SIGTERM);
    controller.done(&mut session, "j1").await;
    let end = &controller.ends()[&1];
    assert_eq!((end.ending, end.detail.as_str()), (Ending::Stopped, "splayd was stopped"));
    assert!(controller.lines().contains(&(1, LineKind::Out, "goodbye from 1".into())));
    assert_eq!(splayd.wait().await.code(), Some(0));
    while session.receive().await.is_some() {}
    assert!(session.closed_properly, "not merely cut");
}

const STUBBORN: &str = r#"require "splay.base"
function job.on_stop() while true do pcall(function() while true do end end) end end
events.run(function() events.sleep(1000) end)
"#;

#[tokio::test]
async fn a_stop_works_against_the_instances_will() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 1, STUBBORN), STUBBORN, Duration::ZERO).await;
    controller.event(&mut session, started).await;
    let stop = StopOrder { job: "j1".into(), grace_ms: 300, reason: "killed by its user".into() };
    session.send(ToSplayd::Stop(stop)).await;
    controller.done(&mut session, "j1").await;
    let end = &controller.ends()[&1];
    assert_eq!(end.ending, Ending::Stopped);
    assert!(end.detail.starts_with("killed by its user"), "{}", end.detail);
    assert!(splayd.jobd_pids().is_empty());
    let lost = |report: &Report| matches!(report.event, Event::WorkerLost(_));
    assert!(!controller.reports.iter().any(lost), "it was ordered to end");
}

#[tokio::test]
async fn a_job_ends_at_its_time_limit_without_an_order() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let order = JobOrder { max_seconds: 1, ..job("j1", 1, POLITE) };
    controller.start(&mut session, &order, POLITE, Duration::ZERO).await;
    controller.done(&mut session, "j1").await;
    assert_eq!(controller.ends()[&1].detail, "ran for max_seconds 1");
}

const CHURNED: &str = r#"require "splay.base"
function job.on_stop() print("leaving") end
print("up " .. job.position .. " with " .. #job.nodes, tostring(io.open("mark")))
io.open("mark", "w"):close()
events.run(function() events.sleep(1000) end)
"#;

#[tokio::test]
async fn churn_starts_and_ends_single_instances() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.settle_clock(&mut session).await;
    let order = JobOrder { churn: 1, ..job("j1", 3, CHURNED) };
    controller.load(&mut session, &order, CHURNED).await;
    let start =
        StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1, 2], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    controller.event(&mut session, started).await;
    controller.event(&mut session, started).await;
    let soon = fake::now_us() + 100_000;
    let step = |number, position, action, live: &[u32]| AgendaStep {
        number,
        at_us: soon + 200_000 * number,
        position,
        action,
        ends_job: 0,
        moved_to: None,
        live: live.to_vec(),
    };
    let steps = vec![
        step(1, 1, Action::Stop, &[]),
        step(2, 2, Action::Leave, &[]),
        step(3, 3, Action::Start, &[3]),
        step(4, 1, Action::Start, &[1, 3]),
    ];
    let agenda = Agenda { job: "j1".into(), steps };
    // The agenda is sent twice, but each step is executed once.
    session.send(ToSplayd::Agenda(agenda.clone())).await;
    session.send(ToSplayd::Agenda(agenda)).await;
    let crashed = controller.event(&mut session, ended).await;
    assert_eq!((crashed.position, crashed.ending, crashed.step), (1, Ending::Churn, 1));
    let left = controller.event(&mut session, ended).await;
    assert_eq!((left.position, left.ending, left.step), (2, Ending::Churn, 2));
    assert!(left.planned_us.abs_diff(soon + 400_000) < 50_000);
    assert_eq!(controller.event(&mut session, started).await, 3);
    assert_eq!(controller.event(&mut session, started).await, 1);
    let stop = StopOrder { job: "j1".into(), grace_ms: 0, reason: "over".into() };
    session.send(ToSplayd::Stop(stop)).await;
    controller.done(&mut session, "j1").await;
    let output_lines: Vec<(u32, String)> =
        controller.lines().into_iter().map(|line| (line.0, line.2)).collect();
    let of = |position: u32| -> Vec<&str> {
        output_lines.iter().filter(|line| line.0 == position).map(|line| line.1.as_str()).collect()
    };
    assert_eq!(of(2), ["up 2 with 2\tnil", "leaving"]);
    assert_eq!(of(3), ["up 3 with 1\tnil"]);
    assert_eq!(of(1), ["up 1 with 2\tnil", "up 1 with 2\tfile (restricted)"], "a restart keeps the files");
}

#[tokio::test]
async fn invalid_jobs_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let order = job("j1", 1, HELLO);
    let mut many = job("j1", 21, HELLO);
    let mut large = order.clone();
    large.limits.max_memory_bytes = 1 << 40;
    let mut native = order.clone();
    native.files.push(ShippedFile {
        path: "x.so".into(),
        native: Some("x".into()),
        ..order.files[0].clone()
    });
    let mut escape = order.clone();
    escape.files[0].path = "../app.lua".into();
    let absent = JobOrder { app: "other.lua".into(), ..order.clone() };
    let named = JobOrder { job: "../j1".into(), ..order.clone() };
    many.name = "many".into();
    for (order, reason) in [
        (many, "21 seats requested, 20 free"),
        (large, "max_memory_bytes 1099511627776 is more than the 268435456 allowed"),
        (native, "native library `x.so` is not allowed here"),
        (escape, "file `../app.lua`: not a path in the job's folder"),
        (absent, "app `other.lua` is not among the job's files"),
        (named, "the job's identifier is not made of letters, digits, - and _"),
    ] {
        session.send(ToSplayd::Deploy(order)).await;
        let refused = |event: &Event| match event {
            Event::DeployRefused(refused) => Some(refused.reason.clone()),
            _ => None,
        };
        assert_eq!(controller.event(&mut session, refused).await, reason);
    }
    // A program with a syntax error ends every instance with the error's line.
    let broken = "print 'x'\nif then";
    let order = job("j2", 2, broken);
    let seats = controller.deploy(&mut session, &order, broken).await;
    let nodes = JobNodes {
        job: "j2".into(),
        nodes: seats
            .iter()
            .map(|seat| splay_model::Node { ip: "127.0.0.1".into(), port: seat.port })
            .collect(),
        packed: Default::default(),
        positions: vec![(1, 1), (2, 2)],
        list_type: splay_model::ListType::Head,
        list_size: 0,
    };
    session.send(ToSplayd::Nodes(nodes)).await;
    session.send(ToSplayd::Load(JobRef { job: "j2".into() })).await;
    controller.done(&mut session, "j2").await;
    assert!(
        controller
            .ends()
            .values()
            .all(|end| end.ending == Ending::Error && end.detail.contains("app.lua:2:"))
    );
}

#[tokio::test]
async fn only_the_right_controller_is_joined() {
    let folder = tempfile::tempdir().unwrap();
    let join = async |controller: &FakeController, token: splay_protocol::join::JoinToken| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splayd"));
        command.args(["join", &token.to_string(), "--data-directory"]).arg(folder.path().join("data"));
        let run = tokio::task::spawn_blocking(move || command.output().unwrap());
        let served =
            tokio::time::timeout(Duration::from_secs(5), controller.refuse(RefusedCode::Token, "used up"));
        let _ = served.await;
        let output = run.await.unwrap();
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let controller = FakeController::new().await;
    let other = splay_protocol::join::JoinToken { fingerprint: "ab".repeat(32), ..controller.token() };
    let (status, output_lines) = join(&controller, other).await;
    assert_eq!(status, Some(1));
    assert!(output_lines.contains("is not the one that was trusted"), "{output_lines}");
    let late = FakeController::with_validity(-9, -2).await;
    let (status, output_lines) = join(&late, late.token()).await;
    assert_eq!(status, Some(1));
    assert!(output_lines.contains("the controller's certificate expired"), "{output_lines}");
    let early = FakeController::with_validity(2, 9).await;
    assert!(join(&early, early.token()).await.1.contains("is valid only from"));
    let (status, output_lines) = join(&controller, controller.token()).await;
    assert_eq!(status, Some(4));
    assert!(output_lines.contains("the controller refuses this splayd: used up"), "{output_lines}");
    assert!(!output_lines.contains("open-sesame"), "{output_lines}");
}

pub async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    for _ in 0..500 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("timeout: {what}");
}

#[tokio::test]
async fn programs_see_the_clock_of_the_controller() {
    const CLOCKS: &str = r#"require "splay.base"
        print(("clocks %d %d %d %d"):format(misc.time(), os.time(), socket.gettime(), job.started))
        print("hour " .. os.date("!%H") .. " " .. os.date("!%H", misc.time()))"#;
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    controller.ahead_us = -3 * 3_600_000_000;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let at_us =
        controller.start(&mut session, &job("j1", 1, CLOCKS), CLOCKS, Duration::from_millis(300)).await;
    controller.done(&mut session, "j1").await;
    let lines = controller.lines();
    let line = |start: &str| -> Vec<u64> {
        let found = lines.iter().find_map(|(_, _, text)| text.strip_prefix(start)).expect(start);
        found.split_whitespace().map(|number| number.parse().unwrap()).collect()
    };
    let clocks = line("clocks ");
    assert!(clocks.iter().all(|clock| clock.abs_diff(at_us / 1_000_000) < 20), "{clocks:?} for {at_us}");
    let hours = line("hour ");
    assert_eq!(hours[0], hours[1]);
}
