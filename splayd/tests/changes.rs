//! Changes to a job while a splayd hosts it: nodes, seats, live nodes, forbidden hosts.

use crate::fake;

use std::time::Duration;

use crate::fake::{FakeController, Session, SplaydProcess, job};
use splay_model::{ListType, Node};
use splay_protocol::session::*;

const CONFIG: &str = "name = \"n1\"\nports = \"31200-31399\"\nmax_instances = 20\n";

/// Prints the ports in its node list at the start, and again whenever the live nodes change.
const PORT_PRINTER: &str = r#"require "splay.base"
local function ports(nodes)
  local all = {}
  for n, node in ipairs(nodes) do all[n] = node.port end
  return table.concat(all, " ")
end
print("begins with " .. ports(job.nodes))
events.run(function()
  local said = ports(job.get_live_nodes())
  while true do
    local now = ports(job.get_live_nodes())
    if now ~= said then said = now print("there are " .. now) end
    events.sleep(0.02)
  end
end)
"#;

fn nodes(ports: &[u16], positions: &[(u32, u32)]) -> JobNodes {
    JobNodes {
        job: "j1".into(),
        nodes: ports.iter().map(|&port| Node { ip: "127.0.0.1".into(), port }).collect(),
        positions: positions.to_vec(),
        list_type: ListType::Head,
        packed: Default::default(),
        list_size: 0,
    }
}

async fn load(controller: &mut FakeController, session: &mut Session) {
    session.send(ToSplayd::Load(JobRef { job: "j1".into() })).await;
    let ready = |event: &Event| matches!(event, Event::Ready(_)).then_some(());
    controller.event(session, ready).await;
}

async fn wait_for_line(controller: &mut FakeController, session: &mut Session, position: u32, text: &str) {
    while !controller.lines().iter().any(|line| line.0 == position && line.2 == text) {
        controller.next_message(session).await;
    }
}

fn started_position(event: &Event) -> Option<u32> {
    if let Event::Started(started) = event { Some(started.position) } else { None }
}

#[tokio::test]
async fn a_new_node_list_before_the_start_reloads_all_instances() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 2, PORT_PRINTER);
    let seats = controller.deploy(&mut session, &order, PORT_PRINTER).await;
    let (one, two) = (seats[0].port, seats[1].port);
    // The second instance is on another splayd; the second seat is in reserve.
    session.send(ToSplayd::Nodes(nodes(&[one, 7000], &[(1, 1)]))).await;
    load(&mut controller, &mut session).await;
    let first = splayd.jobd_pids();
    // The same list again changes nothing.
    session.send(ToSplayd::Nodes(nodes(&[one, 7000], &[(1, 1)]))).await;
    // The other splayd is lost: the reserve seat takes its instance, and the controller requests a
    // third seat.
    order.seats = (1..=3).map(|seat| Seat { seat }).collect();
    session.send(ToSplayd::Deploy(order)).await;
    let deployed = |event: &Event| match event {
        Event::Deployed(deployed) => Some(deployed.seats.clone()),
        _ => None,
    };
    let seats = controller.event(&mut session, deployed).await;
    assert_eq!((seats.len(), seats[0].port, seats[1].port), (3, one, two));
    session.send(ToSplayd::Nodes(nodes(&[one, two], &[(1, 1), (2, 2)]))).await;
    load(&mut controller, &mut session).await;
    assert_ne!(splayd.jobd_pids(), first);
    let start = StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    let all = format!("begins with {one} {two}");
    wait_for_line(&mut controller, &mut session, 1, &all).await;
    wait_for_line(&mut controller, &mut session, 2, &all).await;
    assert_eq!(splayd.jobd_pids().len(), 1, "the one that was loaded first is gone");
    session.send(ToSplayd::Stop(StopOrder { job: "j1".into(), grace_ms: 0, reason: "enough".into() })).await;
    controller.done(&mut session, "j1").await;
    assert_eq!(controller.ends().len(), 2, "no reports about the first jobd");
}

#[tokio::test]
async fn running_instances_get_live_nodes_and_one_moves_here() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 2, PORT_PRINTER);
    order.churn = 1;
    let seats = controller.deploy(&mut session, &order, PORT_PRINTER).await;
    let (one, spare) = (seats[0].port, seats[1].port);
    session.send(ToSplayd::Nodes(nodes(&[one, 7000, 7001], &[(1, 1)]))).await;
    load(&mut controller, &mut session).await;
    let start =
        StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1, 2, 3], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    controller.event(&mut session, started_position).await;
    let live = |number, up: &[u32]| ToSplayd::Live(LiveNodes::new("j1".into(), number, up.iter().copied()));
    session.send(live(1, &[1, 3])).await;
    wait_for_line(&mut controller, &mut session, 1, &format!("there are {one} 7001")).await;
    // The second instance moves to the reserve seat of the running jobd.
    let jobd_pids = splayd.jobd_pids();
    session.send(ToSplayd::Nodes(nodes(&[one, spare, 7001], &[(1, 1), (2, 2)]))).await;
    let step = AgendaStep {
        number: 1,
        at_us: fake::now_us(),
        position: 2,
        action: Action::Start,
        ends_job: 0,
        moved_to: None,
        live: vec![1, 2, 3],
    };
    session.send(ToSplayd::Agenda(Agenda { job: "j1".into(), steps: vec![step] })).await;
    wait_for_line(&mut controller, &mut session, 2, &format!("begins with {one} {spare} 7001")).await;
    session.send(live(2, &[1, 2])).await;
    for position in [1, 2] {
        wait_for_line(&mut controller, &mut session, position, &format!("there are {one} {spare}")).await;
    }
    assert_eq!(splayd.jobd_pids(), jobd_pids);
}

#[tokio::test]
async fn job_nodes_keeps_a_lost_instance_and_follows_it_to_its_new_address() {
    const TRACE: &str = "0\n0\n";
    let program = PORT_PRINTER.replace("job.get_live_nodes()", "job.nodes()");
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 1, &program);
    order.churn = 1;
    let (sha256, bytes) = (fake::digest(TRACE), TRACE.len() as u64);
    order.files.push(ShippedFile { path: ".churn".into(), sha256: sha256.clone(), bytes, native: None });
    controller.more_files.push(FilePart { sha256, offset: 0, data: TRACE.as_bytes().to_vec().into() });
    let one = controller.deploy(&mut session, &order, &program).await[0].port;
    session.send(ToSplayd::Nodes(nodes(&[one, 7000], &[(1, 1)]))).await;
    load(&mut controller, &mut session).await;
    let start =
        StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1, 2], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    wait_for_line(&mut controller, &mut session, 1, &format!("begins with {one} 7000")).await;
    session.send(ToSplayd::Live(LiveNodes::new("j1".into(), 1, [1].into_iter()))).await;
    session.send(ToSplayd::Nodes(nodes(&[one, 7001], &[(1, 1)]))).await;
    while controller.lines().len() < 2 {
        controller.next_message(&mut session).await;
    }
    assert_eq!(controller.lines()[1].2, format!("there are {one} 7001"));
}

#[tokio::test]
async fn a_forgotten_job_can_be_deployed_again() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let order = job("j1", 1, PORT_PRINTER);
    controller.start(&mut session, &order, PORT_PRINTER, Duration::ZERO).await;
    controller.event(&mut session, started_position).await;
    let before = splayd.jobd_pids();
    // The old jobd still runs when the new order arrives.
    session.send(ToSplayd::Forget(JobRef { job: "j1".into() })).await;
    session.send(ToSplayd::Deploy(order)).await;
    let deployed = |event: &Event| match event {
        Event::Deployed(deployed) => Some(deployed.seats[0].port),
        _ => None,
    };
    let port = controller.event(&mut session, deployed).await;
    session.send(ToSplayd::Nodes(nodes(&[port], &[(1, 1)]))).await;
    load(&mut controller, &mut session).await;
    let start = StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    controller.event(&mut session, started_position).await;
    assert_ne!(splayd.jobd_pids(), before);
}

#[tokio::test]
async fn a_leave_is_reported_with_its_start_time_despite_a_restart() {
    const SLOW: &str = r#"require "splay.base"
    function job.on_stop() events.sleep(0.7) end
    events.run(function() events.sleep(1000) end)
    "#;
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 2, SLOW);
    order.churn = 1;
    let seats = controller.deploy(&mut session, &order, SLOW).await;
    let ports: Vec<u16> = seats.iter().map(|seat| seat.port).collect();
    session.send(ToSplayd::Nodes(nodes(&ports, &[(1, 1), (2, 2)]))).await;
    load(&mut controller, &mut session).await;
    let start =
        StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1, 2], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    controller.event(&mut session, started_position).await;
    controller.event(&mut session, started_position).await;
    let at_us = fake::now_us() + 100_000;
    let step = |number, at_us, position, action| AgendaStep {
        number,
        at_us,
        position,
        action,
        ends_job: 0,
        moved_to: None,
        live: vec![],
    };
    let steps = vec![
        step(1, at_us, 1, Action::Leave),
        step(2, at_us, 2, Action::Leave),
        // The second instance starts again while the old one is still leaving.
        step(3, at_us + 300_000, 2, Action::Start),
    ];
    session.send(ToSplayd::Agenda(Agenda { job: "j1".into(), steps })).await;
    let mut ends = Vec::new();
    while ends.len() < 2 {
        if let ToController::Report(Report { at_us, event: Event::Ended(end), .. }) =
            controller.next_message(&mut session).await
        {
            ends.push((at_us, end));
        }
    }
    ends.sort_by_key(|(_, end)| end.position);
    for (ended_us, end) in &ends {
        assert_eq!((end.ending, end.step), (Ending::Churn, u64::from(end.position)), "{end:?}");
        let late = end.acted_us as i64 - end.planned_us as i64;
        assert!((0..200_000).contains(&late), "its hook was called {late} us late");
        let took = Duration::from_micros(ended_us - end.acted_us);
        assert!(took >= Duration::from_millis(200), "its hook had {took:?}");
    }
    let starts: Vec<u32> =
        controller.reports.iter().filter_map(|report| started_position(&report.event)).collect();
    assert_eq!((starts.len(), starts.last()), (3, Some(&2)), "it has started again");
}

#[tokio::test]
async fn an_instance_that_has_ended_by_itself_starts_again_after_its_stop() {
    const BRIEF: &str = "print('up')";
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let order = JobOrder { churn: 1, ..job("j1", 1, BRIEF) };
    controller.load(&mut session, &order, BRIEF).await;
    let start = StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    let ending = |event: &Event| if let Event::Ended(ended) = event { Some(ended.ending) } else { None };
    assert_eq!(controller.event(&mut session, ending).await, Ending::Finished);

    let now_us = fake::now_us();
    let step = |number, action| AgendaStep {
        number,
        at_us: now_us + number * 300_000,
        position: 1,
        action,
        ends_job: 0,
        moved_to: None,
        live: vec![],
    };
    let steps = vec![step(1, Action::Stop), step(2, Action::Start)];
    session.send(ToSplayd::Agenda(Agenda { job: "j1".into(), steps })).await;
    controller.event(&mut session, started_position).await;
    assert_eq!(controller.event(&mut session, ending).await, Ending::Finished);
}

#[tokio::test]
async fn a_job_outlives_many_steps_while_its_jobd_does_not_read() {
    const STOPS: u64 = 20_000;
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let order = JobOrder { churn: 1, ..job("j1", 1, PORT_PRINTER) };
    controller.load(&mut session, &order, PORT_PRINTER).await;
    let at_us = fake::now_us();
    session
        .send(ToSplayd::Start(StartOrder { job: "j1".into(), at_us, positions: vec![1], ends_at_us: None }))
        .await;
    controller.event(&mut session, started_position).await;
    let jobd = splayd.jobd_pids()[0];

    fake::signal(jobd, libc::SIGSTOP);
    let step = |number, action| AgendaStep {
        number,
        at_us,
        position: 1,
        action,
        ends_job: 0,
        moved_to: None,
        live: vec![],
    };
    let mut steps: Vec<_> = (1..=STOPS).map(|number| step(number, Action::Stop)).collect();
    steps.push(step(STOPS + 1, Action::Start));
    for steps in steps.chunks(1000) {
        session.send(ToSplayd::Agenda(Agenda { job: "j1".into(), steps: steps.to_vec() })).await;
    }
    // When splayd has answered a later order, it has passed on all steps.
    controller.deploy(&mut session, &job("j2", 1, PORT_PRINTER), PORT_PRINTER).await;
    fake::signal(jobd, libc::SIGCONT);

    controller.event(&mut session, started_position).await;
    assert_eq!(splayd.jobd_pids(), [jobd]);
}

/// Measures the connection time to the second instance several times, also after that has moved.
const DIAL_TIMER: &str = r#"require "splay.base"
local socket = require "socket"
events.run(function()
  if job.position == 2 then
    local server = assert(socket.bind("*", job.me.port))
    while true do server:accept():close() end
  end
  while true do
    local to = job.nodes()[2]
    local before = misc.time()
    local c = to and socket.connect(to.ip, to.port)
    if c then print("port " .. to.port .. " far " .. tostring(misc.time() - before >= 0.08)) c:close() end
    events.sleep(0.05)
  end
end)
"#;

#[tokio::test]
async fn a_moved_instance_keeps_its_place_in_the_topology() {
    const MATRIX: &str = "0,40\n40,0\n";
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    let mut order = job("j1", 3, DIAL_TIMER);
    order.churn = 1;
    let sha256 = fake::digest(MATRIX);
    order.files.push(ShippedFile {
        path: ".topology".into(),
        sha256: sha256.clone(),
        bytes: MATRIX.len() as u64,
        native: None,
    });
    order.topology = Some(TopologyOrder { path: ".topology".into(), places: Default::default() });
    controller.more_files.push(FilePart { sha256, offset: 0, data: MATRIX.as_bytes().to_vec().into() });
    let seats = controller.deploy(&mut session, &order, DIAL_TIMER).await;
    let ports: Vec<u16> = seats.iter().map(|seat| seat.port).collect();
    session.send(ToSplayd::Nodes(nodes(&ports[..2], &[(1, 1), (2, 2)]))).await;
    load(&mut controller, &mut session).await;
    let start =
        StartOrder { job: "j1".into(), at_us: fake::now_us(), positions: vec![1, 2], ends_at_us: None };
    session.send(ToSplayd::Start(start)).await;
    wait_for_line(&mut controller, &mut session, 1, &format!("port {} far true", ports[1])).await;
    // The instance moves to the third seat, as if its splayd had been lost.
    let step = |number, action| AgendaStep {
        number,
        at_us: fake::now_us(),
        position: 2,
        action,
        ends_job: 0,
        moved_to: None,
        live: vec![1, 2],
    };
    let agenda = |step| ToSplayd::Agenda(Agenda { job: "j1".into(), steps: vec![step] });
    session.send(agenda(step(1, Action::Stop))).await;
    controller.event(&mut session, |event| matches!(event, Event::Ended(_)).then_some(())).await;
    session.send(ToSplayd::Nodes(nodes(&[ports[0], ports[2]], &[(1, 1), (3, 2)]))).await;
    session.send(agenda(step(2, Action::Start))).await;
    session.send(ToSplayd::Live(LiveNodes::new("j1".into(), 1, [1, 2]))).await;
    wait_for_line(&mut controller, &mut session, 1, &format!("port {} far true", ports[2])).await;
    assert!(controller.lines().iter().all(|(_, _, text)| !text.ends_with("far false")));
}

#[tokio::test]
async fn modules_loaded_ahead_are_invisible_to_programs() {
    const PROGRAM: &str = r#"print(events, misc, log, splay, package.loaded["splay.events"])
require(BASE)
local rpc = require(RPC)
print(type(events.run), type(rpc.call), rpc == require(RPC), math.random(1000000))
"#;
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    // The second program builds its module names at run time, so nothing is loaded ahead.
    let names = [["'splay.base'", "'splay.rpc'"], ["'splay.' .. 'base'", "'splay.' .. 'rpc'"]];
    for (id, [base, rpc]) in ["j1", "j2"].into_iter().zip(names) {
        let mut source = PROGRAM.replace("BASE", base).replace("RPC", rpc);
        // Modules that programs may not load are not loaded ahead, although the text names them.
        source.push_str("if false then require 'splay.boot.sandbox' require 'splay.boot.virtual' end\n");
        controller.start(&mut session, &job(id, 1, &source), &source, Duration::ZERO).await;
        controller.done(&mut session, id).await;
    }
    let lines: Vec<String> = controller.lines().into_iter().map(|(_, _, text)| text).collect();
    assert_eq!(lines[0], "nil\tnil\tnil\tnil\tnil");
    assert!(lines[1].starts_with("function\tfunction\ttrue\t"), "{lines:#?}");
    assert_eq!(lines[..2], lines[2..]);
}

#[tokio::test]
async fn an_instance_that_the_controller_gives_up_ends_with_that_reason() {
    let folder = tempfile::tempdir().unwrap();
    let mut controller = FakeController::new().await;
    let _splayd = SplaydProcess::start(folder.path(), CONFIG, Some(&controller.token()));
    let mut session = controller.welcome().await;
    controller.start(&mut session, &job("j1", 1, PORT_PRINTER), PORT_PRINTER, Duration::ZERO).await;
    controller.event(&mut session, started_position).await;
    session.send(ToSplayd::Forget(JobRef { job: "j1".into() })).await;
    controller.done(&mut session, "j1").await;
    assert_eq!(controller.ends()[&1].detail, "splayd killed it on the controller's order");
}
