//! Rate limits and emulated networks in virtual time: the shaping driver on a simulated network without delay
//! or loss.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::driver::{Driver, Family, Owner, OwnerLimits, SocketId, Transport, Wake, WatchMode};
use splay_drivers::emulation::{EmulatedDriver, EmulatedNetwork, JobTraffic};
use splay_model::Node;
use splay_model::faults::{CrashMode, Fault, LinkSet, NodeSet};
use splay_model::seed::Seed;
use splay_model::topology::Topology;
use splay_simulator::{NetworkConfig, VirtualDriver};

const A: Owner = Owner(0);
const B: Owner = Owner(1);

const PORTS: [u16; 2] = [5000, 6000];

fn milliseconds(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// Two instances with rate limits, and with an emulated network if `topology` is given.
fn world(send: u64, receive: u64, job: u64, topology: Option<&str>) -> EmulatedDriver {
    let net = topology.map(|text| {
        let topology = Arc::new(Topology::parse(text).unwrap());
        EmulatedNetwork::new(topology, &nodes(), 10, vec![0, 1], Seed::new(3))
    });
    world_of(send, receive, job, net)
}

fn nodes() -> [Node; 2] {
    PORTS.map(|port| Node { ip: "127.0.0.1".into(), port })
}

/// Two instances on a network that only faults affect.
fn troubled() -> EmulatedDriver {
    world_of(0, 0, 0, Some(EmulatedNetwork::for_faults(&nodes(), 10, Seed::new(3))))
}

fn world_of(send: u64, receive: u64, job: u64, net: Option<EmulatedNetwork>) -> EmulatedDriver {
    let config = NetworkConfig { loopback: Duration::ZERO, ..NetworkConfig::default() };
    let inner = VirtualDriver::new(Seed::new(1), &config);
    let mut driver = EmulatedDriver::new(Box::new(inner), Arc::new(JobTraffic::new(job, 0, net)));
    for (owner, position) in [(A, 1), (B, 2)] {
        let tenant = OwnerLimits { position, send_bytes_per_second: send, receive_bytes_per_second: receive };
        driver.register_owner(owner, &tenant);
    }
    driver
}

/// A topology of two nodes, each with a link to a router between them.
fn star(delay_ms: u64, kbps: u64, loss: f64) -> String {
    format!(
        r#"<topology><vertices><vertex int_idx="0" role="gateway"/>
        <vertex int_idx="1" role="virtnode" int_vn="1"/><vertex int_idx="2" role="virtnode" int_vn="2"/></vertices>
        <edges><edge int_idx="1" int_src="1" int_dst="0" specs="client-stub"/>
        <edge int_idx="2" int_src="0" int_dst="2" specs="client-stub"/></edges>
        <specs><client-stub dbl_plr="{loss}" dbl_kbps="{kbps}" int_delayms="{delay_ms}" int_qlen="10"/></specs>
        </topology>"#
    )
}

fn address(of: usize) -> SocketAddr {
    SocketAddr::new([127, 0, 0, 1].into(), PORTS[of])
}

/// The time since `start`, without the microseconds that polls of the simulated driver take.
fn since(driver: &EmulatedDriver, start: Duration) -> Duration {
    milliseconds((driver.now() - start).as_millis() as u64)
}

/// Polls until the socket is ready. Returns the other wakes.
fn wait(driver: &mut EmulatedDriver, of: SocketId) -> Vec<Wake> {
    let (mut wakes, end) = (Vec::new(), driver.now() + Duration::from_secs(3600));
    while !wakes.iter().any(|wake| matches!(wake, Wake::Socket { socket, .. } if *socket == of)) {
        assert!(driver.now() < end, "no event within the time limit");
        driver.poll(Some(end), &mut wakes).unwrap();
    }
    wakes.retain(|wake| !matches!(wake, Wake::Socket { .. }));
    wakes
}

fn until<T>(
    driver: &mut EmulatedDriver,
    of: SocketId,
    mut call: impl FnMut(&mut EmulatedDriver) -> io::Result<T>,
) -> io::Result<T> {
    loop {
        match call(driver) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => drop(wait(driver, of)),
            other => return other,
        }
    }
}

/// A connection from A to B: A's socket and B's.
fn connected(driver: &mut EmulatedDriver) -> (SocketId, SocketId) {
    let server = driver.open(B, Transport::Tcp, Family::V4).unwrap();
    driver.bind(server, address(1)).unwrap();
    driver.listen(server, 10).unwrap();
    let client = driver.open(A, Transport::Tcp, Family::V4).unwrap();
    if driver.connect(client, address(1)).is_err() {
        driver.watch(client, WatchMode::Edge).unwrap();
        until(driver, client, |driver| driver.connect_result(client)).unwrap();
    }
    driver.watch(server, WatchMode::Readable).unwrap();
    let (accepted, _) = until(driver, server, |driver| driver.accept(server)).unwrap();
    driver.watch(client, WatchMode::Edge).unwrap();
    driver.watch(accepted, WatchMode::Edge).unwrap();
    (client, accepted)
}

/// Sends `bytes` bytes from one end to the other. Returns the time it took and the limits that were reached.
fn transfer(
    driver: &mut EmulatedDriver,
    from: SocketId,
    to: SocketId,
    bytes: usize,
) -> (Duration, Vec<Wake>) {
    let (start, chunk) = (driver.now(), vec![7; 20_000]);
    let (mut sent, mut received, mut others) = (0, 0, Vec::new());
    let mut buffer = vec![0; 30_000];
    while received < bytes {
        let mut stuck = true;
        if sent < bytes {
            match driver.send(from, &chunk[..chunk.len().min(bytes - sent)]) {
                Ok(count) => (sent, stuck) = (sent + count, false),
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
            }
        }
        match driver.recv(to, &mut buffer) {
            Ok(0) => panic!("ended after {received} bytes"),
            Ok(count) => (received, stuck) = (received + count, false),
            Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
        }
        if stuck {
            let until = driver.now() + Duration::from_secs(100);
            driver.poll(Some(until), &mut others).unwrap();
            assert!(driver.now() < until, "stuck: {sent} sent, {received} received");
        }
    }
    others.retain(|wake| !matches!(wake, Wake::Socket { .. }));
    (driver.now() - start, others)
}

#[test]
fn a_stream_keeps_to_rates() {
    for (send, receive, job, limit) in [
        (100_000, 0, 0, "send_bytes_per_second"),
        (0, 100_000, 0, "receive_bytes_per_second"),
        (900_000, 0, 100_000, "job_send_bytes_per_second"),
    ] {
        let mut driver = world(send, receive, job, None);
        let (client, accepted) = connected(&mut driver);
        let (took, others) = transfer(&mut driver, client, accepted, 1_000_000);
        assert!(took > milliseconds(9_700) && took < milliseconds(10_100), "{limit}: {took:?}");
        let output: Vec<_> = others
            .iter()
            .map(|wake| match wake {
                Wake::Limit { owner, limit, allowed, reached } => {
                    (*owner, *limit, *allowed, *reached > 100_000)
                }
                other => panic!("{other:?}"),
            })
            .collect();
        let owner = if receive > 0 { B } else { A };
        assert_eq!(output, [(owner, limit, 100_000, true)]);
    }
}

#[test]
fn a_sender_below_the_rate_never_waits() {
    let mut driver = world(100_000, 100_000, 100_000, None);
    let (client, accepted) = connected(&mut driver);
    for _ in 0..50 {
        let (took, others) = transfer(&mut driver, client, accepted, 4_000);
        assert!(took < milliseconds(1) && others.is_empty(), "{took:?} {others:?}");
        pass(&mut driver, milliseconds(50));
    }
}

fn udp(driver: &mut EmulatedDriver, owner: Owner, port: u16) -> SocketId {
    let socket = driver.open(owner, Transport::Udp, Family::V4).unwrap();
    driver.bind(socket, SocketAddr::new([127, 0, 0, 1].into(), port)).unwrap();
    driver.watch(socket, WatchMode::Readable).unwrap();
    socket
}

/// The arrival times of all datagrams that arrive within `within`.
fn arrivals(driver: &mut EmulatedDriver, at: SocketId, within: Duration) -> Vec<Duration> {
    let (start, mut found, mut buffer) = (driver.now(), Vec::new(), [0; 2000]);
    loop {
        while driver.recv_from(at, &mut buffer).is_ok() {
            found.push(since(driver, start));
        }
        if driver.now() >= start + within {
            return found;
        }
        driver.poll(Some(start + within), &mut Vec::new()).unwrap();
    }
}

#[test]
fn datagrams_are_spread_and_those_beyond_a_second_dropped() {
    for (send, receive) in [(100_000, 0), (0, 100_000)] {
        let mut driver = world(send, receive, 0, None);
        let (a, b) = (udp(&mut driver, A, PORTS[0]), udp(&mut driver, B, PORTS[1]));
        for _ in 0..300 {
            assert_eq!(driver.send_to(a, &[1; 1000], address(1)).unwrap(), 1000, "never an error");
            driver.poll(Some(Duration::ZERO), &mut Vec::new()).unwrap();
        }
        let arrived = arrivals(&mut driver, b, Duration::from_secs(5));
        // The burst arrives at once and a second's worth after it. The rest is dropped.
        assert!((109..=112).contains(&arrived.len()), "{}", arrived.len());
        assert!(arrived[9] < milliseconds(2) && arrived[60] > milliseconds(450), "{arrived:?}");
        assert!(*arrived.last().unwrap() > milliseconds(900));
    }
}

#[test]
fn a_dialled_connection_has_the_topologys_round_trip_in_both_directions() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let start = driver.now();
    let (client, accepted) = connected(&mut driver);
    assert_eq!(since(&driver, start), milliseconds(80), "request there, answer back");
    let mut buffer = [0; 100];
    for _ in 0..3 {
        let start = driver.now();
        assert_eq!(driver.send(client, b"ping").unwrap(), 4);
        let read = until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap();
        assert_eq!((&buffer[..read], since(&driver, start)), (&b"ping"[..], milliseconds(30)));
        assert_eq!(driver.send(accepted, b"pong").unwrap(), 4);
        let read = until(&mut driver, client, |driver| driver.recv(client, &mut buffer)).unwrap();
        assert_eq!((&buffer[..read], since(&driver, start)), (&b"pong"[..], milliseconds(80)));
    }
    // Data sent before a close arrives, followed by the end of the stream.
    let start = driver.now();
    driver.send(client, b"bye").unwrap();
    driver.close(client);
    assert!(driver.has_unsent_data());
    let read = until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap();
    assert_eq!((read, since(&driver, start)), (3, milliseconds(30)));
    assert_eq!(until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap(), 0);
    assert_eq!(since(&driver, start), milliseconds(30));
    assert!(!driver.has_unsent_data());
}

#[test]
fn a_wait_for_ever_ends_with_what_is_on_its_way() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let (client, accepted) = connected(&mut driver);
    pass(&mut driver, milliseconds(100));
    driver.send(accepted, b"pong").unwrap();
    let (start, mut wakes) = (driver.now(), Vec::new());
    driver.poll(None, &mut wakes).unwrap();
    let readable =
        |wake: &Wake| matches!(wake, Wake::Socket { socket, readable: true, .. } if *socket == client);
    assert!(wakes.iter().any(readable), "{wakes:?}");
    assert_eq!(since(&driver, start), milliseconds(50));
    wakes.clear();
    assert!(driver.recv(client, &mut [0; 10]).is_ok());
    driver.poll(None, &mut wakes).unwrap();
    assert!(wakes.is_empty(), "nothing is on its way any more: {wakes:?}");
}

#[test]
fn a_refusal_takes_a_round_trip() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let client = driver.open(A, Transport::Tcp, Family::V4).unwrap();
    let start = driver.now();
    assert_eq!(driver.connect(client, address(1)).unwrap_err().kind(), ErrorKind::WouldBlock);
    driver.watch(client, WatchMode::Edge).unwrap();
    let refused = until(&mut driver, client, |driver| driver.connect_result(client)).unwrap_err();
    assert_eq!((refused.kind(), since(&driver, start)), (ErrorKind::ConnectionRefused, milliseconds(80)));
}

#[test]
fn a_stream_has_the_bandwidth_of_the_narrowest_link() {
    let mut driver = world(0, 0, 0, Some(&star(10, 800, 0.0)));
    let (client, accepted) = connected(&mut driver);
    for (from, to) in [(client, accepted), (accepted, client)] {
        let (took, _) = transfer(&mut driver, from, to, 500_000);
        // With their headers the bytes take 5.18 s.
        assert!(took > milliseconds(5_180) && took < milliseconds(5_280), "{took:?}");
    }
}

#[test]
fn streams_over_lossy_ways_are_late_and_whole() {
    let mut driver = world(0, 0, 0, Some(&star(10, 8000, 0.05)));
    let (client, accepted) = connected(&mut driver);
    let (took, _) = transfer(&mut driver, client, accepted, 500_000);
    assert!(took > milliseconds(600) && took < Duration::from_secs(60), "{took:?}");
}

#[test]
fn datagrams_are_delayed_and_lost() {
    let mut driver = world(0, 0, 0, Some(&star(10, 8000, 0.1)));
    let (a, b) = (udp(&mut driver, A, PORTS[0]), udp(&mut driver, B, PORTS[1]));
    let mut arrived = 0;
    for _ in 0..1000 {
        driver.send_to(a, &[1; 100], address(1)).unwrap();
        let found = arrivals(&mut driver, b, milliseconds(25));
        assert!(found.iter().all(|at| (milliseconds(20)..milliseconds(21)).contains(at)), "{found:?}");
        arrived += found.len();
    }
    // Each of two links loses a tenth.
    assert!((765..=855).contains(&arrived), "{arrived}");
    // Datagrams beyond the length of the link's queue are dropped.
    (0..100).for_each(|_| drop(driver.send_to(a, &[1; 1000], address(1))));
    let arrived = arrivals(&mut driver, b, Duration::from_secs(1)).len();
    assert!((3..=11).contains(&arrived), "{arrived}");
}

#[test]
fn an_answer_to_a_port_of_the_systems_choice_is_delayed_where_it_arrives() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let b = udp(&mut driver, B, PORTS[1]);
    let a = driver.open(A, Transport::Udp, Family::V4).unwrap();
    driver.watch(a, WatchMode::Readable).unwrap();
    let start = driver.now();
    driver.send_to(a, b"ask", address(1)).unwrap();
    assert_ne!(driver.local_address(a).unwrap().port(), 0, "known as soon as something was sent");
    let mut buffer = [0; 100];
    let (_, from) = until(&mut driver, b, |driver| driver.recv_from(b, &mut buffer)).unwrap();
    assert_eq!(since(&driver, start), milliseconds(30));
    driver.send_to(b, b"answer", from).unwrap();
    let (read, _) = until(&mut driver, a, |driver| driver.recv_from(a, &mut buffer)).unwrap();
    assert_eq!((read, since(&driver, start)), (6, milliseconds(80)));
}

#[test]
fn data_sent_before_an_instance_ends_arrives() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let (client, accepted) = connected(&mut driver);
    let b = udp(&mut driver, B, PORTS[1] + 1);
    let a = driver.open(A, Transport::Udp, Family::V4).unwrap();
    driver.send_to(a, b"late", SocketAddr::new([127, 0, 0, 1].into(), PORTS[1] + 1)).unwrap();
    driver.send(client, b"last words").unwrap();
    driver.close_all(A);
    let mut buffer = [0; 100];
    let read = until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap();
    assert_eq!(&buffer[..read], b"last words");
    assert_eq!(until(&mut driver, b, |driver| driver.recv_from(b, &mut buffer)).unwrap().0, 4);
    assert_eq!(until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap(), 0);
    assert!(!driver.has_unsent_data());
}

fn pass(driver: &mut EmulatedDriver, time: Duration) {
    let until = driver.now() + time;
    while driver.now() < until {
        driver.poll(Some(until), &mut Vec::new()).unwrap();
    }
}

#[test]
fn stream_data_held_by_a_partition_arrives_after_it() {
    let mut driver = troubled();
    let (client, accepted) = connected(&mut driver);
    assert!(transfer(&mut driver, client, accepted, 100_000).0 < milliseconds(1));
    let partition = Fault::Partition(vec![NodeSet::numbers([1]), NodeSet::numbers([2])]);
    driver.begin_fault(&partition);
    let (start, mut buffer) = (driver.now(), [0; 100]);
    driver.send(client, b"ping").unwrap();
    driver.send(accepted, b"pong").unwrap();
    pass(&mut driver, Duration::from_secs(5));
    for end in [client, accepted] {
        assert_eq!(driver.recv(end, &mut buffer).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
    driver.end_fault(&partition);
    for (end, said) in [(accepted, b"ping"), (client, b"pong")] {
        let read = until(&mut driver, end, |driver| driver.recv(end, &mut buffer)).unwrap();
        assert_eq!(&buffer[..read], said);
    }
    // A probe is sent after 0.2 s, and retransmissions after 0.4, 0.8, 1.6, 3.2 and 6.4 s.
    assert_eq!(since(&driver, start), milliseconds(6_400));
    // A close during the partition is reported after it, and so is a connection request.
    driver.begin_fault(&partition);
    driver.close(client);
    let again = driver.open(A, Transport::Tcp, Family::V4).unwrap();
    let start = driver.now();
    assert_eq!(driver.connect(again, address(1)).unwrap_err().kind(), ErrorKind::WouldBlock);
    driver.watch(again, WatchMode::Edge).unwrap();
    pass(&mut driver, Duration::from_secs(6));
    assert_eq!(driver.recv(accepted, &mut buffer).unwrap_err().kind(), ErrorKind::WouldBlock);
    driver.end_fault(&partition);
    until(&mut driver, again, |driver| driver.connect_result(again)).unwrap();
    assert_eq!(since(&driver, start), milliseconds(7_000), "asked again after 1, 2, 3, 4, 5 and 7 s");
    assert_eq!(until(&mut driver, accepted, |driver| driver.recv(accepted, &mut buffer)).unwrap(), 0);
}

#[test]
fn a_connection_cut_for_too_long_breaks_where_it_was_dialled() {
    let mut driver = troubled();
    let (client, accepted) = connected(&mut driver);
    driver.begin_fault(&Fault::Drop(LinkSet::all()));
    let start = driver.now();
    driver.send(client, b"ping").unwrap();
    let broken = until(&mut driver, client, |driver| driver.recv(client, &mut [0; 9])).unwrap_err();
    assert_eq!((broken.kind(), since(&driver, start)), (ErrorKind::TimedOut, milliseconds(924_600)));
    assert_eq!(driver.recv(accepted, &mut [0; 9]).unwrap_err().kind(), ErrorKind::WouldBlock);
    let again = driver.open(A, Transport::Tcp, Family::V4).unwrap();
    let start = driver.now();
    assert!(driver.connect(again, address(1)).is_err());
    driver.watch(again, WatchMode::Edge).unwrap();
    let timeout = until(&mut driver, again, |driver| driver.connect_result(again)).unwrap_err();
    assert_eq!((timeout.kind(), since(&driver, start)), (ErrorKind::TimedOut, milliseconds(131_000)));
}

#[test]
fn datagrams_meet_faults() {
    let ahead = || LinkSet::one_way(NodeSet::numbers([1]), NodeSet::numbers([2]));
    let run = |fault: Fault| {
        let mut driver = troubled();
        driver.begin_fault(&fault);
        let (a, b) = (udp(&mut driver, A, PORTS[0]), udp(&mut driver, B, PORTS[1]));
        let count = |driver: &mut EmulatedDriver, from, to, at| {
            let found = (0..500).map(|_| {
                driver.send_to(from, b"datagram", address(at)).unwrap();
                arrivals(driver, to, milliseconds(20))
            });
            found.collect::<Vec<_>>()
        };
        assert!(count(&mut driver, b, a, 0).iter().all(|found| found[..] == [Duration::ZERO]), "{fault}");
        count(&mut driver, a, b, 1)
    };
    let times = |runs: &[Vec<Duration>], of: usize| runs.iter().filter(|found| found.len() == of).count();
    let lossy = run(Fault::Loss(ahead(), 0.2));
    assert!((360..=440).contains(&times(&lossy, 1)) && times(&lossy, 2) == 0);
    assert_eq!(times(&run(Fault::Drop(ahead())), 0), 500);
    let twice = run(Fault::Duplicate(ahead(), 0.3));
    assert!((110..=190).contains(&times(&twice, 2)) && times(&twice, 0) == 0);
    let late = run(Fault::Delay(ahead(), milliseconds(5), milliseconds(10)));
    assert!(late.iter().all(|found| (milliseconds(5)..=milliseconds(10)).contains(&found[0])));
    let held = run(Fault::Reorder(ahead(), 0.1, milliseconds(10)));
    let later = held.iter().filter(|found| found[0] == milliseconds(10)).count();
    assert!((25..=75).contains(&later), "{later}");
}

#[test]
fn connections_are_refused_reset_and_die_with_their_node() {
    let mut driver = troubled();
    let refuse = Fault::Refuse(LinkSet::one_way(NodeSet::All, NodeSet::numbers([2])));
    driver.begin_fault(&refuse);
    let client = driver.open(A, Transport::Tcp, Family::V4).unwrap();
    assert!(driver.connect(client, address(1)).is_err());
    driver.watch(client, WatchMode::Edge).unwrap();
    let refused = until(&mut driver, client, |driver| driver.connect_result(client)).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    driver.end_fault(&refuse);
    let (client, _) = connected(&mut driver);
    driver.begin_fault(&Fault::Reset(LinkSet::all()));
    let reset = until(&mut driver, client, |driver| driver.recv(client, &mut [0; 9])).unwrap_err();
    assert_eq!(reset.kind(), ErrorKind::ConnectionReset);
    let mut driver = troubled();
    let (_, accepted) = connected(&mut driver);
    driver.begin_fault(&Fault::Crash {
        nodes: NodeSet::numbers([1]),
        mode: CrashMode::Killed,
        keeps_files: true,
    });
    let reset = until(&mut driver, accepted, |driver| driver.recv(accepted, &mut [0; 9])).unwrap_err();
    assert_eq!(reset.kind(), ErrorKind::ConnectionReset);
    driver.begin_fault(&Fault::NoSockets(NodeSet::numbers([2])));
    assert_eq!(driver.open(B, Transport::Udp, Family::V4).unwrap_err().raw_os_error(), Some(libc::EMFILE));
    assert!(driver.open(A, Transport::Udp, Family::V4).is_ok());
}

#[test]
#[ignore = "full tier: slow"]
fn a_server_that_speaks_first_is_heard_after_two_round_trips() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let start = driver.now();
    let (client, accepted) = connected(&mut driver);
    driver.send(accepted, b"hello").unwrap();
    until(&mut driver, client, |driver| driver.recv(client, &mut [0; 9])).unwrap();
    assert_eq!(since(&driver, start), milliseconds(160));
}

#[test]
fn a_closed_connection_ends_although_bytes_wait_for_the_link_back() {
    let mut driver = world(0, 0, 0, Some(&star(10, 800, 0.0)));
    let (client, accepted) = connected(&mut driver);
    for socket in [client, accepted] {
        driver.send(socket, &[7; 5_000]).unwrap();
    }
    pass(&mut driver, milliseconds(1));
    driver.close_all(A);
    driver.close_all(B);
    pass(&mut driver, Duration::from_secs(2));
    assert!(!driver.has_unsent_data());
}

#[test]
fn datagrams_keep_their_delay_when_their_socket_closes() {
    for binds_again in [false, true] {
        let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
        let (a, b) = (udp(&mut driver, A, PORTS[0]), udp(&mut driver, B, PORTS[1]));
        driver.send_to(a, b"last", address(1)).unwrap();
        driver.close(a);
        if binds_again {
            udp(&mut driver, A, PORTS[0]);
        }
        assert_eq!(arrivals(&mut driver, b, milliseconds(100)), [milliseconds(30)]);
        assert!(!driver.has_unsent_data());
    }
}

#[test]
fn the_reset_of_a_crash_passes_the_network() {
    let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
    let (_, accepted) = connected(&mut driver);
    let start = driver.now();
    driver.begin_fault(&Fault::Crash {
        nodes: NodeSet::numbers([1]),
        mode: CrashMode::Killed,
        keeps_files: true,
    });
    let reset = until(&mut driver, accepted, |driver| driver.recv(accepted, &mut [0; 9])).unwrap_err();
    assert_eq!((reset.kind(), since(&driver, start)), (ErrorKind::ConnectionReset, milliseconds(30)));
}

#[test]
fn the_accepting_end_decides_about_its_own_small_writes() {
    // Without the option the second write waits for the acknowledgement of the first.
    for (no_delay, expected) in [(true, 50), (false, 130)] {
        let mut driver = world(0, 0, 0, Some("0,30\n50,0"));
        let (client, accepted) = connected(&mut driver);
        driver.set_option(accepted, &splay_drivers::driver::SocketOption::NoDelay(no_delay)).unwrap();
        pass(&mut driver, milliseconds(100));
        let start = driver.now();
        for _ in 0..2 {
            driver.send(accepted, b"x").unwrap();
            pass(&mut driver, Duration::from_micros(100));
        }
        for _ in 0..2 {
            until(&mut driver, client, |driver| driver.recv(client, &mut [0; 1])).unwrap();
        }
        assert_eq!(since(&driver, start), milliseconds(expected));
    }
}
