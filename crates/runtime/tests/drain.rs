//! The end of a worker whose closed sockets still have data.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::driver::{Driver, Family, Owner, OwnerLimits, Transport};
use splay_drivers::emulation::{EmulatedDriver, JobTraffic};
use splay_drivers::real::RealDriver;

#[test]
fn a_poll_returns_if_the_last_datagram_is_due_at_its_start() {
    let inner = Box::new(RealDriver::new().unwrap());
    let mut driver = EmulatedDriver::new(inner, Arc::new(JobTraffic::new(0, 0, None)));
    let limits = OwnerLimits { position: 1, send_bytes_per_second: 100_000, receive_bytes_per_second: 0 };
    driver.register_owner(Owner(0), &limits);
    let receiver = UdpSocket::bind("127.0.0.1:0").unwrap();
    let socket = driver.open(Owner(0), Transport::Udp, Family::V4).unwrap();
    for _ in 0..15 {
        driver.send_to(socket, &[0; 1000], receiver.local_addr().unwrap()).unwrap();
    }
    // The report of the limit would end the next poll.
    driver.poll(Some(Duration::ZERO), &mut Vec::new()).unwrap();
    driver.close(socket);
    std::thread::sleep(Duration::from_millis(200));

    let until = driver.now() + Duration::from_secs(10);
    driver.poll(Some(until), &mut Vec::new()).unwrap();
    assert!(!driver.has_unsent_data() && driver.now() < until);
}
