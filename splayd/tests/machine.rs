//! What jobs and splayds may do on the machine that they share: its ports, its services and its files.

use std::collections::BTreeSet;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use splay_model::Limits;
use splay_protocol::session::*;

use crate::fake::{FakeController, Session, SplaydProcess, job};

/// A splayd with a controller of its own.
struct Host {
    controller: FakeController,
    session: Session,
    _splayd: SplaydProcess,
    folder: tempfile::TempDir,
}

impl Host {
    async fn start(config: &str) -> Host {
        Host::start_in(tempfile::tempdir().unwrap(), config).await
    }

    async fn start_in(folder: tempfile::TempDir, config: &str) -> Host {
        let mut controller = FakeController::new().await;
        let splayd = SplaydProcess::start(folder.path(), config, Some(&controller.token()));
        let session = controller.welcome().await;
        Host { controller, session, _splayd: splayd, folder }
    }

    /// Starts a job, and returns its lines once there are this many.
    async fn run(&mut self, order: &JobOrder, source: &str, lines: usize) -> Vec<String> {
        self.controller.start(&mut self.session, order, source, Duration::ZERO).await;
        while self.controller.lines().len() < lines {
            self.controller.event(&mut self.session, |_| Some(())).await;
        }
        self.controller.lines().into_iter().map(|(_, _, text)| text).collect()
    }
}

#[tokio::test]
async fn splayds_with_one_range_reserve_different_ports() {
    let (mut hosts, mut ports) = (Vec::new(), BTreeSet::new());
    for _ in 0..3 {
        let mut host = Host::start("ports = \"28400-28419\"").await;
        let seats = host.controller.deploy(&mut host.session, &job("j1", 3, "--"), "--").await;
        ports.extend(seats.iter().map(|seat| seat.port));
        hosts.push(host);
    }
    assert_eq!(ports.len(), 9, "{ports:?}");
}

#[tokio::test]
async fn a_seat_moves_away_from_the_ports_of_another_machine() {
    let mut host = Host::start("ports = \"28420-28439\"").await;
    let seats = host.controller.deploy(&mut host.session, &job("j1", 2, "--"), "--").await;
    let order = MoveSeats { job: "j1".into(), seats: vec![seats[1]], taken: vec![(28421, 28438)] };
    let deployed = |event: &Event| match event {
        Event::Deployed(deployed) => Some(Vec::from_iter(deployed.seats.iter().map(|seat| seat.port))),
        _ => None,
    };
    // Repeating an order changes nothing.
    for _ in 0..2 {
        host.session.send(ToSplayd::MoveSeats(order.clone())).await;
        assert_eq!(host.controller.event(&mut host.session, deployed).await, [28420, 28439]);
    }
}

/// Tries the TCP port `arg[1]` and the UDP port `arg[2]` in every way.
const VISITOR: &str = r#"require "splay.base"
local rpc, urpc, traffic = require "splay.rpc", require "splay.urpc", require "splay.traffic"
local tcp, udp = tonumber(arg[1]), tonumber(arg[2])
events.run(function()
  for _, host in ipairs { "127.0.0.1", "localhost", "0.0.0.0" } do
    print(select(2, socket.connect(host, tcp)))
    print(select(2, socket.udp():sendto("x", host, udp)))
    print(select(2, socket.udp():setpeername(host, udp)))
  end
  print(select(2, rpc.acall({ ip = "127.0.0.1", port = tcp }, "f", 1)))
  print(select(2, urpc.acall({ ip = "127.0.0.1", port = udp }, "f", 1)))
  print(select(2, traffic.run { host = "127.0.0.1", control_port = tcp, port = tcp }))
  local sharing = socket.udp4()
  sharing:setoption("reuseaddr", true)
  print(select(2, sharing:setsockname("127.0.0.2", udp)))
  print(socket.connect("localhost", tonumber(arg[3])) and "allowed")
  events.exit()
end)
"#;

#[tokio::test]
async fn a_job_reaches_only_the_services_that_the_operator_allows() {
    let [closed, allowed] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let ports = [closed.local_addr(), udp.local_addr(), allowed.local_addr()].map(|at| at.unwrap().port());
    let config =
        format!("ports = \"28440-28459\"\nlocal_services = [{}]\nmaxima.traffic_threads = 1", ports[2]);
    let order = JobOrder {
        arguments: ports.map(|port| port.to_string()).to_vec(),
        limits: Limits { traffic_threads: 1, ..Limits::default() },
        ..job("j1", 1, VISITOR)
    };
    let lines = Host::start(&config).await.run(&order, VISITOR, 14).await;
    assert!(lines[..13].iter().all(|line| line.contains("`local_services`")), "{lines:#?}");
    assert_eq!(lines[13], "allowed");
    closed.set_nonblocking(true).and_then(|()| udp.set_nonblocking(true)).unwrap();
    assert!(closed.accept().is_err() && udp.recv(&mut [0]).is_err());
}

#[tokio::test]
async fn datagrams_reach_an_ephemeral_port_on_another_splayd_and_an_outsider_that_asks() {
    const ECHO: &str = r#"require "splay.base"
events.run(function()
  local udp = socket.udp()
  assert(udp:setsockname("127.0.0.1", 0))
  print((select(2, udp:getsockname())))
  print(job.me.port)
  while true do assert(udp:sendto(udp:receivefrom())) end
end)"#;
    const CLIENT: &str = r#"require "splay.base"
events.run(function()
  local udp = socket.udp()
  assert(udp:sendto("echo", "127.0.0.1", tonumber(arg[1])))
  print(udp:receive())
  print(select(2, socket.udp():setsockname("*", tonumber(arg[2]))))
end)"#;
    let mut first = Host::start("ports = \"28460-28479\"").await;
    let arguments = first.run(&job("j1", 1, ECHO), ECHO, 2).await;
    let outsider = UdpSocket::bind("127.0.0.1:0").unwrap();
    outsider.set_read_timeout(Some(crate::fake::STEP_TIMEOUT)).unwrap();
    outsider.send_to(b"echo", format!("127.0.0.1:{}", arguments[0])).unwrap();
    assert_eq!(outsider.recv(&mut [0; 8]).unwrap(), 4);
    let mut second = Host::start("ports = \"28480-28499\"").await;
    let lines = second.run(&JobOrder { arguments, ..job("j1", 1, CLIENT) }, CLIENT, 2).await;
    assert_eq!(lines, ["echo", "restricted"]);
}

#[tokio::test]
async fn a_private_job_answers_at_an_ephemeral_port_from_a_new_socket() {
    const RELAY: &str = r#"require "splay.base"
events.run(function()
  local asking, asked = socket.udp(), socket.udp()
  assert(asked:setsockname("*", 0))
  assert(asking:sendto("question", job.me.ip, (select(2, asked:getsockname()))))
  local question, ip, port = asked:receivefrom()
  assert(socket.udp():sendto(question .. " answered", ip, port))
  print(asking:receive())
  print(select(2, asking:sendto("x", "224.0.0.1", 9)))
  print(select(2, socket.udp():setsockname("*", 5000)))
end)"#;
    let order = JobOrder { private: 1, ..job("j1", 1, RELAY) };
    let lines = Host::start("ports = \"28520-28539\"").await.run(&order, RELAY, 3).await;
    assert_eq!(lines[0], "question answered");
    assert!(lines[1..].iter().all(|line| line.ends_with("needs --public")), "{lines:?}");
}

fn assert_private(folder: &Path) {
    for entry in std::fs::read_dir(folder).unwrap().flatten() {
        // A file may be gone by now.
        let Ok(about) = entry.metadata() else { continue };
        assert_eq!(about.permissions().mode() & 0o077, 0, "{}", entry.path().display());
        if about.is_dir() {
            assert_private(&entry.path());
        }
    }
}

#[tokio::test]
async fn everything_in_the_data_folder_is_private() {
    const WRITER: &str = r#"require "splay.base"
assert(io.open("results/a", "w")):close()
assert(require("splay.objstore").open { directory = "objects" })
print "written"
events.run(function() events.sleep(60) end)"#;
    let folder = tempfile::tempdir().unwrap();
    // As an earlier release has left them.
    for name in ["jobs", "spool", "survivors"] {
        let old = folder.path().join("data").join(name);
        std::fs::create_dir_all(&old).unwrap();
        std::fs::set_permissions(old, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut host = Host::start_in(folder, "ports = \"28500-28519\"").await;
    assert_eq!(host.run(&job("j1", 1, WRITER), WRITER, 1).await, ["written"]);
    assert_private(&host.folder.path().join("data"));
}
