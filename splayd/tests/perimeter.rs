//! Jobs on one splayd that try to reach each other, and to take each other's ports.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use splay_model::Limits;
use splay_protocol::session::*;

use crate::fake::{FakeController, STEP_TIMEOUT, Session, SplaydProcess, job};

const NEIGHBOUR: &str = include_str!("perimeter/neighbour.lua");

const ALL: &str = "sum 3, key secret, own all, others all";
const OWN: &str = "sum 3, key nil, own all, others none";

/// A splayd with its controller.
struct Machine {
    controller: FakeController,
    session: Session,
    _splayd: SplaydProcess,
    _folder: tempfile::TempDir,
}

impl Machine {
    async fn start(ports: &str) -> Machine {
        let folder = tempfile::tempdir().unwrap();
        let mut controller = FakeController::new().await;
        // Some jobs contact the test's own sockets.
        let config =
            format!("ports = \"{ports}\"\nlocal_services = ['127.0.0.1']\n[maxima]\ntraffic_threads = 1\n");
        let splayd = SplaydProcess::start(folder.path(), &config, Some(&controller.token()));
        let session = controller.welcome().await;
        Machine { controller, session, _splayd: splayd, _folder: folder }
    }

    /// Starts a job, and returns its first port.
    async fn run(&mut self, order: &JobOrder, source: &str) -> u16 {
        self.controller.start(&mut self.session, order, source, Duration::ZERO).await;
        let first_port = |report: &Report| match &report.event {
            Event::Deployed(deployed) => Some(deployed.seats[0].port),
            _ => None,
        };
        self.controller.reports.iter().rev().find_map(first_port).unwrap()
    }

    /// Waits for a number of lines with a prefix, and returns them without it. No instance may fail meanwhile.
    async fn lines(&mut self, prefix: &str, count: usize) -> Vec<String> {
        loop {
            let all = self.controller.lines();
            let found: Vec<_> = all.iter().filter_map(|line| line.2.strip_prefix(prefix)).collect();
            if found.len() >= count {
                return found.into_iter().map(str::to_owned).collect();
            }
            for report in &self.controller.reports {
                let has_failed = matches!(&report.event, Event::Ended(end) if end.ending != Ending::Finished);
                assert!(!has_failed, "{report:?} {all:#?}");
            }
            self.controller.event(&mut self.session, |_| Some(())).await;
        }
    }

    /// Lets a job serve, and returns what its own instance and then another job reach.
    async fn probe(&mut self, served: JobOrder, outsider: impl FnOnce(&mut JobOrder)) -> [Vec<String>; 2] {
        let port = self.run(&served, NEIGHBOUR).await;
        let member = self.lines("member 2 ", 6).await;
        let mut order = order("bob", 1, NEIGHBOUR, &["try", "127.0.0.1", &port.to_string()]);
        outsider(&mut order);
        self.run(&order, NEIGHBOUR).await;
        self.controller.done(&mut self.session, "bob").await;
        [member, self.lines("outsider ", 6).await]
    }
}

fn order(id: &str, seats: u32, source: &str, arguments: &[&str]) -> JobOrder {
    JobOrder {
        arguments: arguments.iter().map(|argument| (*argument).to_owned()).collect(),
        environment: std::collections::BTreeMap::from([("KEY".to_owned(), "secret".to_owned())]),
        limits: Limits { ports: 3, ..Limits::default() },
        ..job(id, seats, source)
    }
}

fn server() -> JobOrder {
    order("ann", 2, NEIGHBOUR, &["serve", "600"])
}

/// The lines of a probe.
fn reaches(calls: &str, others: &str) -> Vec<String> {
    let calls = ["rpc", "urpc", "rpcq"].map(|kind| format!("{kind}: {calls}"));
    calls.into_iter().chain(["messages", "tcp", "udp"].map(|kind| format!("{kind}: {others}"))).collect()
}

/// Makes a probe try to end the job, and wait long for the answers that must come.
fn ends_job(order: &mut JobOrder) {
    order.environment.insert("END".to_owned(), "yes".to_owned());
    order.arguments.push("20".to_owned());
}

#[tokio::test]
async fn another_job_reaches_only_the_values_of_the_program() {
    let mut machine = Machine::start("28000-28039").await;
    assert_eq!(machine.probe(server(), ends_job).await, [reaches(ALL, "open"), reaches(OWN, "open")]);
    let ended = machine.controller.reports.iter().filter(|report| matches!(report.event, Event::Ended(_)));
    assert_eq!(ended.count(), 1, "only the outsider ends");
}

#[tokio::test]
async fn a_program_may_have_the_name_of_a_library() {
    let mut machine = Machine::start("28040-28079").await;
    let mut served = JobOrder { app: "crypto.lua".into(), ..server() };
    served.files[0].path.clone_from(&served.app);
    assert_eq!(machine.probe(served, ends_job).await[1], reaches(OWN, "open"));
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn a_private_job_is_closed_to_another_job() {
    let mut machine = Machine::start("28080-28119").await;
    let found = machine.probe(JobOrder { private: 1, ..server() }, |_| {}).await;
    assert_eq!(found, [reaches(ALL, "open"), reaches("closed", "closed")]);
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn a_private_job_works_with_limited_rates() {
    let mut machine = Machine::start("28120-28159").await;
    let mut served = JobOrder { private: 1, ..server() };
    served.limits.receive_bytes_per_second = 1 << 20;
    served.limits.send_bytes_per_second = 1 << 20;
    assert_eq!(machine.probe(served, |_| {}).await, [reaches(ALL, "open"), reaches("closed", "closed")]);
}

#[tokio::test]
#[ignore = "full tier: runs in real time"]
async fn a_private_job_gets_the_answers_of_a_public_one() {
    let mut machine = Machine::start("28160-28199").await;
    let private = |order: &mut JobOrder| order.private = 1;
    let mut expected = reaches(OWN, "open");
    // The answer to a message is a message to the job's port.
    expected[3] = "messages: closed".to_owned();
    assert_eq!(machine.probe(server(), private).await[1], expected);
}

/// Calls a test's UDP socket, and then itself. After a line from the test's listener it calls itself once more.
const CALLER: &str = r#"require "splay.base"
local rpc, urpc, rpcq = require "splay.rpc", require "splay.urpc", require "splay.rpcq"
urpc.settings.try_free, urpc.settings.retry_number = false, 0
events.run(function()
  local queue = { ip = job.me.ip, port = job.me.port + 1 }
  assert(rpc.server(job.me) and urpc.server(job.me) and rpcq.server(queue))
  urpc.ping("127.0.0.1", arg[1], 0.1)
  print("got " .. urpc.call(job.me, "job.env.KEY") .. " " .. rpcq.call(queue, "job.env.KEY"))
  assert(socket.connect("127.0.0.1", arg[2])):receive()
  print("again " .. rpc.call(job.me, "job.env.KEY"))
end)
"#;

/// Runs [`CALLER`] up to its wait. Returns its port, and the sockets that it contacts.
async fn start_caller(machine: &mut Machine, private: u8) -> (u16, UdpSocket, TcpListener) {
    let (udp, tcp) = (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    udp.set_read_timeout(Some(STEP_TIMEOUT)).unwrap();
    let ports = [udp.local_addr(), tcp.local_addr()].map(|address| address.unwrap().port().to_string());
    let port =
        machine.run(&JobOrder { private, ..order("ann", 1, CALLER, &[&ports[0], &ports[1]]) }, CALLER).await;
    assert_eq!(machine.lines("got ", 1).await, ["secret secret"]);
    (port, udp, tcp)
}

fn receive(udp: &UdpSocket) -> (String, std::net::SocketAddr) {
    let mut datagram = [0; 512];
    let (length, from) = udp.recv_from(&mut datagram).unwrap();
    (String::from_utf8_lossy(&datagram[..length]).into_owned(), from)
}

/// Local port of the established connection to a port of this machine.
fn client_port(to: u16) -> u16 {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let row = table.lines().find(|row| row.contains(&format!(" 0100007F:{to:04X} 01 "))).unwrap();
    u16::from_str_radix(row.split_whitespace().nth(1).unwrap().split_once(':').unwrap().1, 16).unwrap()
}

#[tokio::test]
async fn an_outsider_gets_no_answer_that_is_kept_for_a_member() {
    let mut machine = Machine::start("28280-28319").await;
    let (port, udp, _tcp) = start_caller(&mut machine, 0).await;
    // The key of the ping differs from that of the next call in its last digit.
    let (ping, _) = receive(&udp);
    let prefix = &ping.split_once("3:key41:").unwrap().1[..40];
    let call = format!("d4:calll11:job.env.KEYe4:type4:call3:key41:{prefix}2e");
    udp.send_to(call.as_bytes(), ("127.0.0.1", port)).unwrap();
    let (answer, _) = receive(&udp);
    assert!(answer.contains("not available to remote callers"), "{answer}");

    let was = format!("127.0.0.1:{}", client_port(port + 1));
    let call = format!("d4:calll11:job.env.KEYe1:ni1e3:was{}:{was}e", was.len());
    let mut connection = BufReader::new(TcpStream::connect(("127.0.0.1", port + 1)).unwrap());
    write!(connection.get_mut(), "{}\n{call}", call.len()).unwrap();
    let (mut length, mut answer) = (String::new(), String::new());
    connection.read_line(&mut length).unwrap();
    connection.take(length.trim().parse().unwrap()).read_to_string(&mut answer).unwrap();
    assert!(answer.contains("not available to remote callers"), "{answer}");
}

#[tokio::test]
async fn outsiders_do_not_keep_members_out_of_a_private_job() {
    let mut machine = Machine::start("28320-28359").await;
    let (port, udp, tcp) = start_caller(&mut machine, 1).await;
    // The socket of the job's calls receives from this one, which it has contacted, but runs no call.
    let (_, client) = receive(&udp);
    udp.send_to(b"d4:calll5:printe4:type4:call3:key1:ke", client).unwrap();
    let connect = || TcpStream::connect(("127.0.0.1", port)).unwrap();
    // The kernel hands over silent connections after a second, and those of the same moment in any order.
    let mut oldest = connect();
    tokio::time::sleep(Duration::from_millis(300)).await;
    let _silent: Vec<TcpStream> = (0..600).map(|_| connect()).collect();
    oldest.set_read_timeout(Some(STEP_TIMEOUT)).unwrap();
    assert_eq!(oldest.read(&mut [0]).unwrap(), 0, "the oldest connection makes room");
    tcp.accept().unwrap().0.write_all(b"go\n").unwrap();
    assert_eq!(machine.lines("again ", 1).await, ["secret"]);
    udp.set_nonblocking(true).unwrap();
    assert!(udp.recv(&mut [0]).is_err(), "the call was answered");
}

#[tokio::test]
async fn a_job_gets_no_port_of_the_range_but_its_own() {
    const PROGRAM: &str = include_str!("perimeter/ports.lua");
    // The range covers more than half of Linux's ephemeral ports.
    let mut machine = Machine::start("32768-50000").await;
    let order = JobOrder { limits: Limits::default(), ..order("bob", 1, PROGRAM, &["32768", "50000"]) };
    machine.run(&order, PROGRAM).await;
    machine.controller.done(&mut machine.session, "bob").await;
    let mut found = machine.lines("", 8).await;
    let report = found.iter().position(|line| line.starts_with("[splayd] ports: 1 allowed"));
    found.remove(report.expect("the log names the limit"));
    let bound = ["tcp", "udp", "port 0", "sendto", "setpeername"].map(|way| format!("{way} takes 0"));
    assert_eq!((found[0].as_str(), &found[1..6]), ("urpc: restricted", &bound[..]));
    let kernel = machine.session.hello().info.kernel.split('.').map(|number| number.parse().unwrap_or(0));
    if kernel.ge([6, 3]) {
        assert_eq!(found[6], "connect takes 0");
    }
}

#[tokio::test]
async fn servers_bind_their_own_address_behind_address_translation() {
    const PROGRAM: &str = r#"require "splay.base"
local function at(offset) return { ip = job.me.ip, port = job.me.port + offset } end
events.run(function()
  assert(require("splay.rpc").server(job.me))
  assert(require("splay.urpc").server(job.me))
  assert(require("splay.rpcq").server(at(1)))
  assert(require("splay.net").server(at(2), print))
  assert(socket.udp():setsockname(at(2)))
  assert(socket.bind(job.me.ip, job.me.port + 3))
  local test = { host = job.me.ip, control_port = job.me.port + 4, port = job.me.port + 5, patience = 0.1 }
  print("traffic: " .. select(2, require("splay.traffic").serve(test)))
  print("other address: " .. select(2, socket.udp():setsockname("203.0.113.2", job.me.port + 3)))
  events.exit()
end)
"#;
    let mut machine = Machine::start("28360-28399").await;
    machine.controller.address = "203.0.113.1";
    let limits = Limits { ports: 6, traffic_threads: 1, ..Limits::default() };
    machine.run(&JobOrder { limits, ..job("ann", 1, PROGRAM) }, PROGRAM).await;
    let found = machine.lines("", 2).await;
    assert_eq!(
        found,
        [
            "traffic: control connection with 1 client(s): not there in time",
            "other address: Cannot assign requested address"
        ]
    );
}
