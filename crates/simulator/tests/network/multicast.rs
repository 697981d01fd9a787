//! Multicast and broadcast pass the model once for each receiver.

use splay_drivers::driver::SocketOption;
use splay_model::faults::{Fault, LinkSet};

use super::*;

const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 1, 1);

fn member(driver: &mut VirtualDriver, host: u32) -> SocketId {
    let socket = driver.open(Owner(host), Transport::Udp, Family::V4).unwrap();
    driver.bind(socket, (Ipv4Addr::UNSPECIFIED, PORT).into()).unwrap();
    driver.set_option(socket, &SocketOption::AddMembership(GROUP.into(), None, 0)).unwrap();
    driver.set_option(socket, &SocketOption::Broadcast(true)).unwrap();
    socket
}

fn has_datagram(driver: &mut VirtualDriver, socket: SocketId) -> bool {
    driver.recv_from(socket, &mut [0; 8]).is_ok()
}

#[test]
fn each_receiver_has_its_own_loss_and_the_latency() {
    for address in [GROUP, Ipv4Addr::BROADCAST] {
        let mut driver = world(3, ModelConfig { loss: 0.5, ..plain() });
        let [own, first, second] = [0, 1, 2].map(|host| member(&mut driver, host));
        let mut counts = BTreeMap::new();
        for _ in 0..2_000 {
            driver.send_to(own, b"x", (address, PORT).into()).unwrap();
            pass(&mut driver, ms(19));
            assert_eq!(
                [own, first, second].map(|socket| has_datagram(&mut driver, socket)),
                [true, false, false]
            );
            pass(&mut driver, ms(1));
            *counts
                .entry([first, second].map(|socket| has_datagram(&mut driver, socket)))
                .or_insert(0_u32) += 1;
        }
        // The standard deviation of each count is 19.
        assert!(counts.len() == 4 && counts.values().all(|count| count.abs_diff(500) < 70), "{counts:?}");
    }
}

#[test]
fn faults_apply() {
    let mut driver = world(2, plain());
    let [own, other] = [0, 1].map(|host| member(&mut driver, host));
    driver.network_mut().begin_fault(Fault::Loss(LinkSet::all(), 1.0)).unwrap();
    driver.send_to(own, b"x", (GROUP, PORT).into()).unwrap();
    pass(&mut driver, ms(100));
    assert!(!has_datagram(&mut driver, other));
}

#[test]
fn a_socket_that_joins_before_the_arrival_receives() {
    let mut driver = world(2, plain());
    let own = member(&mut driver, 0);
    driver.set_option(own, &SocketOption::MulticastLoop(false)).unwrap();
    driver.send_to(own, b"x", (GROUP, PORT).into()).unwrap();
    pass(&mut driver, ms(10));
    let late = member(&mut driver, 1);
    pass(&mut driver, ms(10));
    assert_eq!([own, late].map(|socket| has_datagram(&mut driver, socket)), [false, true]);
}
