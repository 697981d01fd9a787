//! Random scripts of socket calls have the same results on the machine's sockets and on simulated ones.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::{Just, ProptestConfig, Strategy, prop, prop_assert_eq, prop_oneof, proptest};
use proptest::test_runner::RngSeed;
use splay_drivers::real::RealDriver;
use splay_model::seed::Seed;
use splay_simulator::{NetworkConfig, VirtualDriver};

use super::*;

/// One call. Its numbers select among the open sockets.
#[derive(Debug, Clone)]
enum Call {
    Open(Transport),
    Bind(usize),
    /// Binds a socket to the port of another one.
    BindLike(usize, usize),
    ReuseAddress(usize),
    Listen(usize, u32),
    /// Connects a socket to the address of another one.
    Connect(usize, usize),
    ConnectResult(usize),
    Accept(usize),
    Send(usize, usize),
    Recv(usize, usize),
    SendTo(usize, usize, usize),
    RecvFrom(usize, usize),
    Shutdown(usize, u8),
    LingerZero(usize),
    Close(usize),
    LocalAddress(usize),
    PeerAddress(usize),
    PendingError(usize),
    Ready(usize),
    /// Makes a connection. Random calls alone rarely do.
    Pair,
    /// Fills a new connection until nothing more can be sent, then continues as given.
    Flood(Flood),
}

/// The steps after a connection is full.
#[derive(Debug, Clone, Copy)]
enum Flood {
    /// Reads everything in pieces of this size while more is sent.
    Read(usize),
    /// The sender shuts down its direction. The other end reads everything and answers.
    HalfClose,
    /// The sender closes its socket.
    Leave,
    /// The receiver closes its socket without reading.
    Abandon,
}

fn flood() -> impl Strategy<Value = Flood> {
    prop_oneof![
        (1usize..100_000).prop_map(Flood::Read),
        Just(Flood::HalfClose),
        Just(Flood::Leave),
        Just(Flood::Abandon)
    ]
}

fn call() -> impl Strategy<Value = Call> {
    let slot = || 0usize..12;
    let size = || prop_oneof![Just(0usize), 1usize..40, 1_000usize..3_000];
    prop_oneof![
        2 => prop_oneof![Just(Transport::Tcp), Just(Transport::Udp)].prop_map(Call::Open),
        3 => Just(Call::Pair),
        1 => flood().prop_map(Call::Flood),
        2 => slot().prop_map(Call::Bind),
        1 => (slot(), slot()).prop_map(|(a, b)| Call::BindLike(a, b)),
        1 => slot().prop_map(Call::ReuseAddress),
        2 => (slot(), 0u32..5).prop_map(|(a, backlog)| Call::Listen(a, backlog)),
        3 => (slot(), slot()).prop_map(|(a, b)| Call::Connect(a, b)),
        2 => slot().prop_map(Call::ConnectResult),
        2 => slot().prop_map(Call::Accept),
        5 => (slot(), size()).prop_map(|(a, size)| Call::Send(a, size)),
        5 => (slot(), size()).prop_map(|(a, size)| Call::Recv(a, size)),
        3 => (slot(), slot(), prop_oneof![4 => size(), 1 => Just(65_507), 1 => Just(65_508)])
            .prop_map(|(a, b, size)| Call::SendTo(a, b, size)),
        3 => (slot(), size()).prop_map(|(a, size)| Call::RecvFrom(a, size)),
        2 => (slot(), 0u8..3).prop_map(|(a, how)| Call::Shutdown(a, how)),
        1 => slot().prop_map(Call::LingerZero),
        2 => slot().prop_map(Call::Close),
        1 => slot().prop_map(Call::LocalAddress),
        1 => slot().prop_map(Call::PeerAddress),
        1 => slot().prop_map(Call::PendingError),
        1 => slot().prop_map(Call::Ready),
    ]
}

/// A run of a script, with the sockets it has opened and names for the ports it has seen.
struct Run<'a> {
    driver: &'a mut dyn Driver,
    sockets: Vec<SocketId>,
    datagrams: BTreeSet<SocketId>,
    /// Streams that have listened or connected. The simulator does not copy Linux's behavior when such a
    /// socket is bound or connected again.
    used: BTreeSet<SocketId>,
    asked: BTreeSet<SocketId>,
    ports: BTreeMap<u16, usize>,
    sent: u8,
    /// Time in which packets arrive on loopback.
    settling: Duration,
}

impl Run<'_> {
    fn socket(&self, number: usize) -> Option<SocketId> {
        (!self.sockets.is_empty()).then(|| self.sockets[number % self.sockets.len()])
    }

    /// The local address. After a failed connect Linux still reports the address of the attempt, which the
    /// simulator does not.
    fn own_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        if self.asked.contains(&socket) {
            Err(io::Error::other("asked"))
        } else {
            self.driver.local_address(socket)
        }
    }

    /// A name for a port, numbered by first appearance, because port numbers differ between runs.
    fn named(&mut self, address: SocketAddr) -> String {
        let next = self.ports.len();
        let port = match address.port() {
            0 => "none".to_owned(),
            port => format!("#{}", self.ports.entry(port).or_insert(next)),
        };
        format!("{}:{port}", address.ip())
    }

    fn payload(&mut self, size: usize) -> Vec<u8> {
        self.sent = self.sent.wrapping_add(1);
        vec![self.sent; size]
    }

    /// Waits until all packets in flight have arrived.
    fn settle(&mut self) {
        let end = self.driver.now() + self.settling;
        while self.driver.now() < end {
            self.driver.poll(Some(end), &mut Vec::new()).unwrap();
        }
    }

    /// Fills a connection and returns the observations that do not depend on buffer sizes.
    fn flood(&mut self, flood: Flood) -> String {
        let (sender, reader) = pair(self.driver);
        let (chunk, mut sent) = (vec![7; 100_000], 0);
        let mut fill = |run: &mut Self| {
            let mut room = false;
            let mut full = 0;
            // Data that moves to the receiver's buffer makes room in the sender's.
            while full < 3 {
                match run.driver.send(sender, &chunk) {
                    Ok(count) => (sent, full, room) = (sent + count, 0, true),
                    Err(_) => {
                        full += 1;
                        run.settle();
                    }
                }
            }
            (sent, room)
        };
        let (mut total, _) = fill(self);
        let mut reported = Vec::new();
        let piece = if let Flood::Read(size) = flood { size } else { 60_000 };
        match flood {
            Flood::Read(_) => {}
            Flood::HalfClose => self.driver.shutdown(sender, Shutdown::Write).unwrap(),
            Flood::Leave => self.driver.close(sender),
            Flood::Abandon => self.driver.close(reader),
        }
        if let Flood::Abandon = flood {
            self.settle();
            reported.push(failure(&self.driver.send(sender, b"more").unwrap_err()));
            reported.push(count(self.driver.recv(sender, &mut [0; 9])));
        } else {
            let (mut read, mut buffer) = (0, vec![0; piece]);
            let mut again = matches!(flood, Flood::Read(_));
            while read < total {
                let count = retry(self.driver, |driver| driver.recv(reader, &mut buffer)).unwrap();
                assert!(count > 0 && buffer[..count].iter().all(|byte| *byte == 7), "{read} of {total}");
                read += count;
                if read == total && std::mem::take(&mut again) {
                    let (more, room) = fill(self);
                    reported.push(format!("room again: {room}"));
                    total = more;
                }
            }
            self.settle();
            reported.push(count(self.driver.recv(reader, &mut buffer)));
            reported.push(count(self.driver.send(reader, b"answer")));
            self.settle();
            reported.push(count(self.driver.recv(sender, &mut buffer[..piece.min(6)])));
        }
        self.driver.close(sender);
        self.driver.close(reader);
        reported.join(", ")
    }

    fn step(&mut self, call: &Call) -> String {
        let reported = self.perform(call).unwrap_or_else(|| "no socket".to_owned());
        self.settle();
        reported
    }

    fn perform(&mut self, call: &Call) -> Option<String> {
        let done =
            |result: io::Result<()>| result.map_or_else(|error| failure(&error), |()| "done".to_owned());
        let address = |run: &mut Self, result: io::Result<SocketAddr>| match result {
            Ok(address) => run.named(address),
            Err(error) => failure(&error),
        };
        if let Call::Bind(a) | Call::BindLike(a, _) | Call::Listen(a, _) | Call::Connect(a, _) = *call {
            let socket = self.socket(a)?;
            if self.used.contains(&socket) {
                return Some("used before".to_owned());
            }
            let stays =
                matches!(call, Call::Bind(_) | Call::BindLike(..)) || self.datagrams.contains(&socket);
            if !stays {
                self.used.insert(socket);
                if matches!(call, Call::Connect(..)) {
                    self.asked.insert(socket);
                }
            }
        }
        Some(match *call {
            Call::Open(transport) => {
                let opened = self.driver.open(ME, transport, Family::V4).unwrap();
                self.sockets.push(opened);
                if transport == Transport::Udp {
                    self.datagrams.insert(opened);
                }
                "opened".to_owned()
            }
            Call::Pair => {
                let (server, address) = listener(self.driver, any(), 3);
                let client = connect(self.driver, address).unwrap();
                let (accepted, _) = retry(self.driver, |driver| driver.accept(server)).unwrap();
                self.sockets.extend([server, client, accepted]);
                self.used.extend([server, client, accepted]);
                "a pair".to_owned()
            }
            Call::Flood(flood) => self.flood(flood),
            Call::Bind(a) => done(self.driver.bind(self.socket(a)?, any())),
            Call::BindLike(a, b) => {
                let like = self.own_address(self.socket(b)?);
                match like {
                    Ok(like) if like.port() != 0 => done(self.driver.bind(self.socket(a)?, like)),
                    Ok(_) => "not bound".to_owned(),
                    Err(error) => failure(&error),
                }
            }
            Call::ReuseAddress(a) => {
                done(self.driver.set_option(self.socket(a)?, &SocketOption::ReuseAddr(true)))
            }
            Call::LingerZero(a) => {
                done(self.driver.set_option(self.socket(a)?, &SocketOption::Linger(Some(0))))
            }
            Call::Listen(a, backlog) => done(self.driver.listen(self.socket(a)?, backlog)),
            // Linux lets a stream connect to itself. The simulator does not.
            Call::Connect(a, b) if self.socket(a) == self.socket(b) => "itself".to_owned(),
            Call::Connect(a, b) => {
                let to = self.own_address(self.socket(b)?);
                match to {
                    Ok(to) if to.port() != 0 => done(self.driver.connect(self.socket(a)?, to)),
                    Ok(_) => "not bound".to_owned(),
                    Err(error) => failure(&error),
                }
            }
            Call::ConnectResult(a) => done(self.driver.connect_result(self.socket(a)?)),
            Call::Accept(a) => match self.driver.accept(self.socket(a)?) {
                Ok((accepted, peer)) => {
                    self.sockets.push(accepted);
                    self.used.insert(accepted);
                    self.named(peer)
                }
                Err(error) => failure(&error),
            },
            Call::Send(a, size) => {
                let payload = self.payload(size);
                count(self.driver.send(self.socket(a)?, &payload))
            }
            Call::Recv(a, size) => {
                let mut buffer = vec![0; size];
                let got = self.driver.recv(self.socket(a)?, &mut buffer);
                format!("{} {:?}", count(got), summary(&buffer))
            }
            Call::SendTo(a, b, size) => {
                let (from, to) = (self.socket(a)?, self.own_address(self.socket(b)?));
                let payload = self.payload(size);
                match to {
                    Ok(to) if to.port() != 0 => count(self.driver.send_to(from, &payload, to)),
                    Ok(_) => "not bound".to_owned(),
                    Err(error) => failure(&error),
                }
            }
            Call::RecvFrom(a, size) => {
                let mut buffer = vec![0; size];
                match self.driver.recv_from(self.socket(a)?, &mut buffer) {
                    Ok((got, from)) => format!("{got} {:?} {}", summary(&buffer), self.named(from)),
                    Err(error) => failure(&error),
                }
            }
            Call::Shutdown(a, how) => {
                let how = [Shutdown::Read, Shutdown::Write, Shutdown::Both][usize::from(how)];
                match self.socket(a)? {
                    // The driver interface defines this call for streams only.
                    socket if self.datagrams.contains(&socket) => "datagrams".to_owned(),
                    // The call fails, and Linux then treats the socket as used.
                    socket if !self.used.contains(&socket) => "no connection".to_owned(),
                    socket => done(self.driver.shutdown(socket, how)),
                }
            }
            Call::Close(a) => {
                let socket = self.socket(a)?;
                self.driver.close(socket);
                self.sockets.retain(|kept| *kept != socket);
                self.datagrams.remove(&socket);
                self.used.remove(&socket);
                self.asked.remove(&socket);
                "closed".to_owned()
            }
            Call::LocalAddress(a) => {
                let found = self.own_address(self.socket(a)?);
                address(self, found)
            }
            Call::PeerAddress(a) => {
                let found = self.driver.peer_address(self.socket(a)?);
                address(self, found)
            }
            Call::PendingError(a) => {
                let found = self.driver.option(self.socket(a)?, OptionName::Error);
                found.map_or_else(|error| failure(&error), |_| "none".to_owned())
            }
            Call::Ready(a) => {
                format!("{:?}", self.driver.readiness(self.socket(a)?).map_err(|error| failure(&error)))
            }
        })
    }
}

fn failure(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock => "would block".to_owned(),
        _ => error.to_string(),
    }
}

fn count(result: io::Result<usize>) -> String {
    result.map_or_else(|error| failure(&error), |count| count.to_string())
}

/// Runs of equal bytes, with their lengths.
fn summary(bytes: &[u8]) -> Vec<(u8, usize)> {
    bytes.chunk_by(|a, b| a == b).map(|run| (run[0], run.len())).collect()
}

fn outcomes(driver: &mut dyn Driver, settling: Duration, script: &[Call]) -> Vec<String> {
    let mut run = Run {
        driver,
        sockets: Vec::new(),
        datagrams: BTreeSet::new(),
        used: BTreeSet::new(),
        asked: BTreeSet::new(),
        ports: BTreeMap::new(),
        sent: 0,
        settling,
    };
    script.iter().map(|call| run.step(call)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, max_shrink_iters: 2_000, failure_persistence: None, rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

    #[test]
    #[ignore = "full tier: slow"]
    fn scripts_end_the_same(script in prop::collection::vec(call(), 1..30)) {
        let real = outcomes(&mut RealDriver::new().unwrap(), Duration::from_millis(1), &script);
        let mut simulated = VirtualDriver::new(Seed::new(1), &NetworkConfig::default());
        let simulated = outcomes(&mut simulated, ARRIVAL_TIME, &script);
        for (number, call) in script.iter().enumerate() {
            prop_assert_eq!(&real[number], &simulated[number], "call {}, {:?}, real before simulated", number, call);
        }
    }
}
