//! The handshake, the timers and the close of connections, with the times of Linux's documents (ip-sysctl, tcp(7)).

use std::net::Shutdown;

use splay_drivers::driver::{SocketOption, WatchMode};
use splay_model::faults::{CrashMode, Fault, LinkSet, NodeSet};

use super::*;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn from_server() -> LinkSet {
    LinkSet::one_way(NodeSet::numbers([2]), NodeSet::numbers([1]))
}

/// Sends until the socket takes no more for a second. Returns the number of bytes.
fn fill(driver: &mut VirtualDriver, socket: SocketId) -> usize {
    let mut total = 0;
    while let Ok(count) = driver.send(socket, &vec![7; 1 << 20]) {
        total += count;
        pass(driver, seconds(1));
    }
    total
}

#[test]
fn the_server_has_a_connection_with_the_third_packet() {
    let mut driver = world(2, plain());
    let server = listener(&mut driver, 1);
    let client = dial(&mut driver, 0, 1);
    assert_eq!(outcome(&mut driver, client).1, ms(40));
    let accepted = accept(&mut driver, server);
    assert_eq!(driver.now().as_millis(), 60);
    driver.send(accepted, b"hello").unwrap();
    receive(&mut driver, client, 5, seconds(1)).unwrap();
    assert_eq!(driver.now().as_millis(), 80);
}

#[test]
fn requests_are_retransmitted_five_times_a_second_apart_and_then_at_doubling_intervals() {
    for (cut_ms, request_s) in [(500, 1), (4_500, 5), (5_500, 7), (7_500, 11), (40_000, 67)] {
        let mut driver = world(2, plain());
        listener(&mut driver, 1);
        let cut = driver.network_mut().begin_fault(Fault::Drop(LinkSet::all())).unwrap();
        let client = dial(&mut driver, 0, 1);
        pass(&mut driver, ms(cut_ms));
        driver.network_mut().end_fault(cut);
        outcome(&mut driver, client).0.unwrap();
        assert_eq!(driver.now(), seconds(request_s) + ms(40));
    }
}

#[test]
fn a_server_accepts_between_connections_that_arrive_together() {
    let mut driver = world(2, plain());
    let server = listener(&mut driver, 1);
    let clients: Vec<SocketId> = (0..500).map(|_| dial(&mut driver, 0, 1)).collect();
    for _ in clients {
        accept(&mut driver, server);
    }
    assert!(driver.now() < ms(61), "{:?}", driver.now());
}

#[test]
fn a_full_backlog_drops_the_third_packet() {
    let mut driver = world(2, plain());
    let server = listener(&mut driver, 1);
    let clients: Vec<SocketId> = (0..18).map(|_| dial(&mut driver, 0, 1)).collect();
    pass(&mut driver, ms(50));
    driver.send(clients[17], b"late").unwrap();
    pass(&mut driver, seconds(5));
    assert_eq!(std::iter::from_fn(|| driver.accept(server).ok()).count(), 17);
    let accepted = accept(&mut driver, server);
    assert_eq!(receive(&mut driver, accepted, 4, seconds(60)).unwrap(), b"late");
}

#[test]
fn without_acknowledgements_a_stream_stops_after_one_window_and_then_breaks() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    driver.network_mut().begin_fault(Fault::Drop(from_server())).unwrap();
    let start = driver.now();
    driver.send(client, &[7; 50_000]).unwrap();
    let error = receive(&mut driver, client, 1, seconds(1000));
    assert_eq!((code(error), (driver.now() - start).as_millis()), (libc::ETIMEDOUT, 924_600));
    // The initial window, and a probe.
    assert_eq!(driver.recv(server, &mut [0; 50_000]).unwrap(), 11 * 1448);
}

#[test]
fn bytes_and_the_end_outlive_their_socket_and_a_partition() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    let cut = driver.network_mut().begin_fault(Fault::Drop(LinkSet::all())).unwrap();
    driver.send(client, b"late").unwrap();
    driver.close(client);
    pass(&mut driver, seconds(60));
    driver.network_mut().end_fault(cut);
    assert_eq!(receive(&mut driver, server, 5, seconds(120)).unwrap(), b"late");
    driver.close(server);
    pass(&mut driver, seconds(1));
    assert!(driver.is_idle() && driver.network().connection_count() == 0);
}

#[test]
fn a_probe_replaces_a_lost_opening_of_the_window() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    let total = fill(&mut driver, client);
    assert!(driver.is_idle(), "stuck programs leave nothing to simulate");
    let cut = driver.network_mut().begin_fault(Fault::Drop(from_server())).unwrap();
    let first = driver.recv(server, &mut vec![0; total]).unwrap();
    driver.network_mut().end_fault(cut);
    assert_eq!(receive(&mut driver, server, total - first, seconds(200)).unwrap().len(), total - first);
}

#[test]
fn the_machine_of_a_paused_program_goes_on() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    let pause = driver.network_mut().begin_fault(Fault::Pause(NodeSet::numbers([2]))).unwrap();
    driver.send(client, b"in").unwrap();
    driver.send(server, b"out").unwrap();
    pass(&mut driver, seconds(1000));
    assert_eq!(
        code(driver.recv(client, &mut [0; 8])),
        libc::EAGAIN,
        "neither a timeout nor the program's bytes"
    );
    driver.network_mut().end_fault(pause);
    assert_eq!(driver.recv(server, &mut [0; 8]).unwrap(), 2);
    assert_eq!(receive(&mut driver, client, 3, ms(21)).unwrap(), b"out");
}

#[test]
fn bytes_leave_after_pauses_that_follow_each_other() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    pass(&mut driver, seconds(1));
    for is_first in [true, false] {
        let pause = driver.network_mut().begin_fault(Fault::Pause(NodeSet::numbers([2]))).unwrap();
        if is_first {
            driver.send(server, b"out").unwrap();
        }
        pass(&mut driver, seconds(1));
        driver.network_mut().end_fault(pause);
    }
    assert_eq!(receive(&mut driver, client, 3, ms(21)).unwrap(), b"out");
}

#[test]
fn a_fault_narrows_a_connection_while_it_lasts() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    let narrow = driver.network_mut().begin_fault(Fault::Bandwidth(LinkSet::all(), 120_000)).unwrap();
    driver.send(client, &[1; 50_000]).unwrap();
    pass(&mut driver, ms(1_050));
    assert_eq!(driver.recv(server, &mut [0; 50_000]).unwrap(), 10 * 1448);
    driver.network_mut().end_fault(narrow);
    receive(&mut driver, server, 50_000 - 10 * 1448, ms(500)).unwrap();
}

/// Closes a connection, at this end first, and its listener. Returns the network.
fn closed(first: usize, reuses_address: bool) -> VirtualDriver {
    let mut driver = world(2, plain());
    let server = driver.open(Owner(1), Transport::Tcp, Family::V4).unwrap();
    driver.set_option(server, &SocketOption::ReuseAddr(reuses_address)).unwrap();
    driver.bind(server, at(1)).unwrap();
    driver.listen(server, 1).unwrap();
    let ends = [dial(&mut driver, 0, 1), accept(&mut driver, server)];
    for socket in [server, ends[first], ends[1 - first]] {
        driver.close(socket);
        pass(&mut driver, ms(100));
    }
    driver
}

fn can_bind(driver: &mut VirtualDriver, reuses_address: bool) -> bool {
    let socket = driver.open(Owner(1), Transport::Tcp, Family::V4).unwrap();
    driver.set_option(socket, &SocketOption::ReuseAddr(reuses_address)).unwrap();
    let is_bound = driver.bind(socket, at(1)).is_ok();
    driver.close(socket);
    is_bound
}

#[test]
fn time_wait_lasts_a_minute_or_until_the_power_fails() {
    let mut driver = closed(1, false);
    pass(&mut driver, seconds(59));
    assert!(!can_bind(&mut driver, false));
    pass(&mut driver, seconds(1));
    assert!(can_bind(&mut driver, false));
    for (mode, is_free) in [(CrashMode::Killed, false), (CrashMode::Silently, true)] {
        let mut driver = closed(1, false);
        let crash = Fault::Crash { nodes: NodeSet::numbers([2]), mode, keeps_files: true };
        driver.network_mut().begin_fault(crash).unwrap();
        assert_eq!(can_bind(&mut driver, false), is_free);
    }
    assert!(can_bind(&mut closed(0, false), false) && can_bind(&mut closed(1, true), true));
}

#[test]
fn a_closed_socket_waits_a_minute_for_the_end_of_its_peer() {
    let mut driver = world(2, plain());
    let (client, server) = pair(&mut driver);
    driver.close(server);
    pass(&mut driver, seconds(61));
    assert!(can_bind(&mut driver, false));
    driver.watch(client, WatchMode::Edge).unwrap();
    driver.shutdown(client, Shutdown::Write).unwrap();
    driver.close(client);
    pass(&mut driver, seconds(1));
    assert_eq!(driver.network().connection_count(), 0);
}
