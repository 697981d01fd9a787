//! Every fault affects the nodes it names, and no others, until it ends.

use splay_drivers::driver::{Query, Wake};
use splay_model::faults::{CrashMode, Fault, LinkSet, NodeSet};

use super::*;

fn zero_to_one() -> LinkSet {
    LinkSet::one_way(NodeSet::numbers([1]), NodeSet::numbers([2]))
}

/// The delay of a datagram that is sent now, or `None` if it is lost.
fn probe(driver: &mut VirtualDriver, from: u32, to: u32) -> Option<Duration> {
    let (here, there) = (udp(driver, from), udp(driver, to));
    let start = driver.now();
    driver.send_to(here, b"x", at(to)).unwrap();
    let mut found = None;
    while found.is_none() && driver.now() < start + ms(500) {
        driver.poll(Some(start + ms(500)), &mut Vec::new()).unwrap();
        found = driver.recv_from(there, &mut [0; 4]).is_ok().then(|| driver.now() - start);
    }
    driver.close(here);
    driver.close(there);
    found
}

/// For each ordered pair of three hosts, whether a datagram passes.
fn ways(driver: &mut VirtualDriver) -> Vec<bool> {
    let pairs = [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)];
    pairs.iter().map(|&(from, to)| probe(driver, from, to).is_some()).collect()
}

fn apply(driver: &mut VirtualDriver, fault: Fault) -> splay_simulator::model::FaultId {
    driver.network_mut().begin_fault(fault).unwrap()
}

#[test]
fn partitions_cut_groups_from_each_other() {
    let mut driver = world(3, plain());
    let id = apply(&mut driver, Fault::Partition(vec![NodeSet::numbers([1, 3]), NodeSet::numbers([2])]));
    assert_eq!(ways(&mut driver), [false, false, true, true, false, false]);
    driver.network_mut().end_fault(id);
    assert_eq!(ways(&mut driver), [true; 6]);
    // Nodes that are in no group form one group.
    apply(&mut driver, Fault::Partition(vec![NodeSet::numbers([3])]));
    assert_eq!(ways(&mut driver), [true, true, false, false, false, false]);
}

#[test]
fn black_holes_may_be_one_way() {
    let mut driver = world(3, plain());
    let id = apply(&mut driver, Fault::Drop(zero_to_one()));
    assert_eq!(ways(&mut driver), [false, true, true, true, true, true]);
    driver.network_mut().end_fault(id);
    apply(&mut driver, Fault::Drop(LinkSet::both_ways(NodeSet::numbers([2]), NodeSet::All)));
    assert_eq!(ways(&mut driver), [false, false, true, true, false, false]);
}

#[test]
fn loss_adds_to_loss() {
    // 1 - 0.9 * 0.95 = 14.5 %
    let mut driver = world(2, ModelConfig { loss: 0.1, ..plain() });
    apply(&mut driver, Fault::Loss(zero_to_one(), 0.05));
    let arrived = stream_of_datagrams(&mut driver, 50_000, 4, Duration::from_micros(100)).len();
    let lost = 1.0 - arrived as f64 / 50_000.0;
    assert!((lost - 0.145).abs() < 0.004, "{lost}");
}

#[test]
fn delay_jitter_copies_and_order() {
    let mut driver = world(2, plain());
    let delayed = apply(&mut driver, Fault::Delay(zero_to_one(), ms(10), ms(30)));
    let (mean, deviation) = spread(&stream_of_datagrams(&mut driver, 10_000, 4, ms(1)));
    assert!((mean - 40.0).abs() < 0.3 && (deviation - 5.77).abs() < 0.2, "{mean} {deviation}");
    driver.network_mut().end_fault(delayed);
    let varied = apply(&mut driver, Fault::Jitter(zero_to_one(), ms(4)));
    let (mean, deviation) = spread(&stream_of_datagrams(&mut driver, 10_000, 4, ms(1)));
    assert!((mean - 20.0).abs() < 0.2 && (deviation - 4.0).abs() < 0.2, "{mean} {deviation}");
    driver.network_mut().end_fault(varied);
    let doubled = apply(&mut driver, Fault::Duplicate(zero_to_one(), 0.2));
    let arrived = stream_of_datagrams(&mut driver, 10_000, 4, ms(1)).len();
    assert!((11_800..12_200).contains(&arrived), "{arrived}");
    driver.network_mut().end_fault(doubled);
    apply(&mut driver, Fault::Reorder(zero_to_one(), 0.25, ms(7)));
    let late = stream_of_datagrams(&mut driver, 10_000, 4, ms(1));
    let late = late.iter().filter(|(_, sent, got)| *got - *sent >= ms(27)).count();
    assert!((2_300..2_700).contains(&late), "{late}");
    assert_eq!(probe(&mut driver, 1, 0), Some(ms(20)), "the way back is as it was");
}

#[test]
fn refused_flooded_and_recovered() {
    let mut driver = world(2, plain());
    listener(&mut driver, 1);
    let id = apply(&mut driver, Fault::Refuse(zero_to_one()));
    let client = dial(&mut driver, 0, 1);
    let (result, taken) = outcome(&mut driver, client);
    assert_eq!((code(result), taken), (libc::ECONNREFUSED, ms(40)));
    driver.network_mut().end_fault(id);
    let id = apply(&mut driver, Fault::FullBacklog(NodeSet::numbers([2])));
    let client = dial(&mut driver, 0, 1);
    pass(&mut driver, ms(500));
    driver.network_mut().end_fault(id);
    let start = driver.now();
    let (result, _) = outcome(&mut driver, client);
    result.unwrap();
    // The client asks again one second after its first request.
    assert_eq!(driver.now() - start, ms(540));
}

#[test]
fn connections_are_reset_at_both_ends() {
    let mut driver = world(3, plain());
    let (client, server) = pair(&mut driver);
    apply(&mut driver, Fault::Reset(LinkSet::both_ways(NodeSet::numbers([1]), NodeSet::numbers([3]))));
    assert_eq!(code(driver.recv(client, &mut [0; 4])), libc::EAGAIN, "another pair");
    apply(&mut driver, Fault::Reset(zero_to_one()));
    for end in [client, server] {
        assert_eq!(code(driver.recv(end, &mut [0; 4])), libc::ECONNRESET);
        assert_eq!(code(driver.send(end, b"x")), libc::EPIPE);
    }
    assert_eq!(ways(&mut driver), [true; 6], "once, not from now on");
}

/// Resolves `localhost`. Returns whether it was found, and the time it took.
fn ask(driver: &mut VirtualDriver, owner: u32) -> (bool, Duration) {
    driver.resolve(Owner(owner), 1, Query::Addresses("localhost".into()));
    let start = driver.now();
    let mut wakes = Vec::new();
    while wakes.is_empty() {
        driver.poll(None, &mut wakes).unwrap();
    }
    let Wake::Resolved { answer, .. } = &wakes[0] else { panic!("{wakes:?}") };
    (answer.is_ok(), driver.now() - start)
}

#[test]
fn names_are_slow_or_unknown() {
    let mut driver = world(2, plain());
    let slow = apply(&mut driver, Fault::SlowNames(NodeSet::numbers([1]), ms(3_000)));
    assert_eq!(ask(&mut driver, 0), (true, ms(3_001)));
    assert_eq!(ask(&mut driver, 1), (true, ms(1)));
    driver.network_mut().end_fault(slow);
    let unknown = apply(&mut driver, Fault::NoNames(NodeSet::All));
    assert_eq!(ask(&mut driver, 0), (false, ms(1)));
    driver.network_mut().end_fault(unknown);
    assert_eq!(ask(&mut driver, 0), (true, ms(1)));
}

#[test]
fn datagrams_wait_for_a_paused_node() {
    let mut driver = world(2, plain());
    let (from, to) = (udp(&mut driver, 0), udp(&mut driver, 1));
    let id = apply(&mut driver, Fault::Pause(NodeSet::numbers([2])));
    for n in 0..3u8 {
        driver.send_to(from, &[n], at(1)).unwrap();
    }
    // What the paused node sends waits too.
    driver.send_to(to, b"out", at(0)).unwrap();
    pass(&mut driver, ms(5_000));
    let mut buffer = [0; 8];
    assert_eq!(code(driver.recv_from(from, &mut buffer)), libc::EAGAIN);
    driver.network_mut().end_fault(id);
    pass(&mut driver, ms(21));
    for n in 0..3u8 {
        assert_eq!(driver.recv_from(to, &mut buffer).unwrap().0, 1);
        assert_eq!(buffer[0], n, "all of them, in order");
    }
    assert_eq!(driver.recv_from(from, &mut buffer).unwrap().0, 3);
}

#[test]
fn a_crash_resets_or_says_nothing() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    apply(
        &mut driver,
        Fault::Crash { nodes: NodeSet::numbers([2]), mode: CrashMode::Killed, keeps_files: true },
    );
    assert_eq!(code(driver.send(server, b"x")), libc::EBADF, "its sockets are gone");
    pass(&mut driver, ms(30));
    assert_eq!(code(driver.recv(client, &mut [0; 4])), libc::ECONNRESET);
    let refused = dial(&mut driver, 0, 1);
    assert_eq!(code(outcome(&mut driver, refused).0), libc::ECONNREFUSED, "the machine is there");

    let mut driver = world(2, plain());
    let (client, _) = pair(&mut driver);
    let off = apply(
        &mut driver,
        Fault::Crash { nodes: NodeSet::numbers([2]), mode: CrashMode::Silently, keeps_files: true },
    );
    driver.send(client, b"hello?").unwrap();
    let unanswered = dial(&mut driver, 0, 1);
    pass(&mut driver, ms(10_000));
    assert_eq!(code(driver.recv(client, &mut [0; 4])), libc::EAGAIN);
    assert_eq!(code(driver.connect_result(unanswered)), libc::EAGAIN);
    // The host is on again and does not know the connection.
    driver.network_mut().end_fault(off);
    pass(&mut driver, ms(10_000));
    assert_eq!(code(driver.recv(client, &mut [0; 4])), libc::ECONNRESET);
}

#[test]
#[ignore = "full tier: slow"]
fn datagrams_are_corrupted_at_the_rate_asked_for() {
    let mut driver = world(2, plain());
    apply(&mut driver, Fault::Corrupt(zero_to_one(), 0.05));
    let (from, to) = (udp(&mut driver, 0), udp(&mut driver, 1));
    let mut changed = 0;
    for _ in 0..20_000 {
        driver.send_to(from, &[7; 16], at(1)).unwrap();
        pass(&mut driver, ms(21));
        let mut buffer = [0; 32];
        assert_eq!(driver.recv_from(to, &mut buffer).unwrap().0, 16, "it arrives all the same");
        let differ = buffer[..16].iter().filter(|&&byte| byte != 7).count();
        assert!(differ <= 1);
        changed += differ;
    }
    let share = changed as f64 / 20_000.0;
    assert!((share - 0.05).abs() < 0.005, "{share}");
}

#[test]
fn no_more_sockets() {
    let mut driver = world(2, plain());
    let id = apply(&mut driver, Fault::NoSockets(NodeSet::numbers([1])));
    let mut open = |owner| driver.open(Owner(owner), Transport::Tcp, Family::V4);
    assert_eq!(code(open(0)), libc::EMFILE);
    open(1).unwrap();
    driver.network_mut().end_fault(id);
    driver.open(Owner(0), Transport::Tcp, Family::V4).unwrap();
}

#[test]
fn impossible_faults_are_errors() {
    let mut driver = world(2, plain());
    let reported = |fault| driver.network_mut().begin_fault(fault).unwrap_err().to_string();
    let cases = [
        (Fault::Loss(LinkSet::all(), 1.5), "loss: the share 1.5 must be between 0 and 1"),
        (Fault::Duplicate(LinkSet::all(), f64::NAN), "duplicate: the share NaN must be between 0 and 1"),
        (Fault::Bandwidth(LinkSet::all(), 0), "bandwidth: must be more than 0 bits per second"),
        (
            Fault::Partition(vec![NodeSet::numbers([5]), NodeSet::numbers([5])]),
            "node 5 is on two sides of this partition",
        ),
    ];
    let mut reported = reported;
    for (fault, text) in cases {
        assert_eq!(reported(fault), text);
    }
}
