//! Asks the rules about addresses. Nothing is sent anywhere.

use std::cell::RefCell;
use std::net::{TcpListener, UdpSocket};

use splay_model::Node;

use super::*;
use crate::driver::Transport::{Tcp, Udp};
use crate::real::perimeter::PerimeterConfig;

thread_local! {
    static ADDRESSES: RefCell<Vec<IpAddr>> = RefCell::new(vec!["192.0.2.1".parse().unwrap()]);
}

/// The machine 192.0.2.1, with a job that has nodes on these hosts, the first of them here.
fn machine(hosts: &[&str], allowed: &[&str]) -> &'static JobMachine {
    let perimeter = Perimeter::new(PerimeterConfig {
        key: "key".to_owned(),
        is_private: false,
        ports_per_node: 2,
        machine_ports: 200..=299,
        ephemeral_ports: 32768..=60999,
    });
    let nodes = Vec::from_iter(hosts.iter().map(|ip| Node { ip: (*ip).to_owned(), port: 210 }));
    perimeter.set_nodes(&nodes, &[&nodes[0]]);
    Box::leak(Box::new(JobMachine {
        machine: Machine {
            list_addresses: || Ok(ADDRESSES.with_borrow(Vec::clone)),
            ..Machine::open().unwrap()
        },
        perimeter: Arc::new(perimeter),
        allowed: allowed.iter().map(|text| text.parse().unwrap()).collect(),
        known: Mutex::default(),
    }))
}

fn reaches(machine: &JobMachine, transport: Transport, host: &str, port: u16) -> bool {
    machine.check_destination(transport, SocketAddr::new(host.parse().unwrap(), port)).is_ok()
}

const LOOPBACK: [&str; 7] =
    ["127.0.0.1", "127.9.8.7", "0.0.0.0", "::1", "::", "::ffff:127.0.0.1", "::ffff:0.0.0.0"];

#[test]
fn only_the_ports_of_jobs_are_open_on_loopback_however_it_is_spelled() {
    let machine = machine(&["127.0.0.1"], &["80"]);
    let (splayd, run) = (PortClaims::open().unwrap(), PortClaims::open().unwrap());
    splayd.share(Purpose::Seat, &(310..=310)).unwrap();
    run.share(Purpose::LocalRun, &(311..=311)).unwrap();
    for host in LOOPBACK {
        for transport in [Tcp, Udp] {
            let ports = [79, 80, 209, 210, 211, 212, 310, 311].into_iter();
            let open = Vec::from_iter(ports.filter(|port| reaches(machine, transport, host, *port)));
            assert_eq!(open, [80, 210, 211, 310], "{host} {transport:?}");
        }
    }
    let refusal = machine.check_destination(Tcp, "127.0.0.1:79".parse().unwrap()).unwrap_err().to_string();
    assert!(
        refusal.starts_with("restricted: 127.0.0.1:79") && refusal.contains("local_services"),
        "{refusal}"
    );
}

#[test]
fn link_local_addresses_are_closed_unless_they_are_allowed_or_host_the_job() {
    let machine = machine(&["127.0.0.1", "169.254.7.2"], &["80", "169.254.7.3", "[fe80::4]:81"]);
    for (host, port, is_open) in [
        ("169.254.7.1", 80, false),
        ("::ffff:169.254.7.1", 80, false),
        ("fe80::1", 80, false),
        ("169.254.7.2", 40_000, true),
        ("::ffff:169.254.7.3", 82, true),
        ("fe80::4", 81, true),
        ("fe80::4", 82, false),
        ("192.0.2.2", 79, true),
    ] {
        assert_eq!(reaches(machine, Tcp, host, port), is_open, "{host} {port}");
    }
}

#[test]
fn a_service_on_all_addresses_is_closed_at_each_of_them() {
    let machine = machine(&["127.0.0.1"], &[]);
    for (bound, is_open) in [("0.0.0.0:0", false), ("127.0.0.1:0", true)] {
        let (tcp, udp) = (TcpListener::bind(bound).unwrap(), UdpSocket::bind(bound).unwrap());
        assert_eq!(reaches(machine, Tcp, "192.0.2.1", tcp.local_addr().unwrap().port()), is_open, "{bound}");
        assert_eq!(reaches(machine, Udp, "192.0.2.1", udp.local_addr().unwrap().port()), is_open, "{bound}");
    }
}

#[test]
fn a_service_is_closed_at_an_address_that_the_machine_gets_later() {
    let machine = machine(&["127.0.0.1"], &[]);
    let service = TcpListener::bind("0.0.0.0:0").unwrap();
    let port = service.local_addr().unwrap().port();
    assert!(reaches(machine, Tcp, "192.0.2.9", port));
    ADDRESSES.with_borrow_mut(|addresses| addresses.push("192.0.2.9".parse().unwrap()));
    assert!(!reaches(machine, Tcp, "192.0.2.9", port));
}

#[test]
fn datagrams_reach_senders_and_the_sockets_of_other_jobd_processes() {
    let (here, peer) = (machine(&["127.0.0.1"], &[]), machine(&["127.0.0.1"], &[]));
    here.note_sender("[::ffff:127.0.0.1]:320".parse().unwrap());
    assert!(reaches(here, Udp, "127.0.0.1", 320));
    assert!(!reaches(here, Tcp, "127.0.0.1", 320) && !reaches(here, Udp, "127.0.0.2", 320));
    let [first, second] = [(); 2].map(|()| peer.claim_port(321).unwrap());
    drop(first);
    assert!(reaches(here, Udp, "127.0.0.1", 321) && reaches(peer, Udp, "127.0.0.1", 321));
    assert!(!reaches(here, Tcp, "127.0.0.1", 321));
    drop(second);
    assert!(!reaches(here, Udp, "127.0.0.2", 321));
}

#[test]
fn a_job_binds_no_port_of_a_service_or_of_another_splayd() {
    let machine = machine(&["127.0.0.1"], &[]);
    let (service, splayd) = (UdpSocket::bind("127.0.0.1:0").unwrap(), PortClaims::open().unwrap());
    splayd.share(Purpose::Seat, &(330..=330)).unwrap();
    let ports = [service.local_addr().unwrap().port(), 330, 331];
    assert_eq!(ports.map(|port| machine.claim_chosen_port(port).is_ok()), [false, false, true]);
}
