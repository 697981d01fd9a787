//! Random pairs of socket programs end in a way that the kernel allows, on any network.
//!
//! [`check`] has the rules. The kernel itself has to keep them, with the same programs. The programs act only when
//! their driver wakes them, so a missing wake shows as a program that hangs.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use splay_model::faults::{Fault, LinkSet};
use splay_model::seed::Seed;
use splay_model::seed::SplitMix64;
use splay_model::topology::Generator;
use splay_simulator::model::{DelaySource, Latency, ModelConfig};
use splay_simulator::{NetworkConfig, VirtualDriver};

use super::*;

const CONVERSATIONS: u64 = 2500;

/// Conversations over the kernel, which take real time.
const REAL_CONVERSATIONS: u64 = 300;

const OWNERS: [Owner; 2] = [Owner(0), Owner(1)];

/// The last step of a program, after its writes.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Ending {
    /// Ends its stream, and closes after the peer's has ended.
    HalfClose,
    /// Closes after the peer's stream has ended.
    Follow,
    /// Closes after it has read this many bytes.
    Close(usize),
    /// The same with a reset.
    Reset(usize),
}

/// One end of a conversation. It reads all the time.
#[derive(Debug, Clone)]
struct Program {
    /// Each write waits until this many bytes have arrived, and has this size.
    writes: Vec<(usize, usize)>,
    ending: Ending,
    read_size: usize,
    options: Vec<SocketOption>,
}

impl Program {
    fn bytes(&self) -> usize {
        self.writes.iter().map(|(_, size)| size).sum()
    }
}

fn pick<T: Clone>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize].clone()
}

/// The programs of client and server. They speak in a random order, and do not wait for each other forever.
fn conversation(random: &mut SplitMix64) -> [Program; 2] {
    let mut programs = [(); 2].map(|()| {
        let options = [
            SocketOption::NoDelay(true),
            SocketOption::SendBuffer(8_000),
            SocketOption::ReceiveBuffer(8_000),
        ];
        let options = options.into_iter().filter(|_| random.below(4) == 0).collect();
        Program {
            writes: Vec::new(),
            ending: Ending::HalfClose,
            read_size: pick(random, &[100, 4_096, 70_000]),
            options,
        }
    });
    for _ in 0..random.below(7) {
        let speaker = random.below(2) as usize;
        let awaited = pick(random, &[0, programs[1 - speaker].bytes()]);
        let most = pick(random, &[10, 10, 3_000, 300_000]);
        programs[speaker].writes.push((awaited, 1 + random.below(most) as usize));
    }
    let first = random.below(2) as usize;
    for side in [first, 1 - first] {
        let all = programs[1 - side].bytes();
        let some = random.below(all as u32 + 1) as usize;
        let endings = [Ending::HalfClose, Ending::Close(all), Ending::Close(some), Ending::Reset(some)];
        let follows = side != first && random.below(2) == 0;
        programs[side].ending = if follows { Ending::Follow } else { pick(random, &endings) };
    }
    programs
}

/// A part of a stream, of at most 100 kB.
fn stream_bytes(offset: usize, length: usize) -> &'static [u8] {
    const PERIOD: usize = 251;
    static BYTES: LazyLock<Vec<u8>> =
        LazyLock::new(|| (0..PERIOD + 100_000).map(|n| (n % PERIOD) as u8).collect());
    &BYTES[offset % PERIOD..][..length.min(100_000)]
}

/// The progress of a program.
#[derive(Debug, Default)]
struct Progress {
    socket: Option<SocketId>,
    sent: usize,
    received: usize,
    has_seen_end: bool,
    has_shut_down: bool,
    /// The error that ended it.
    error: Option<i32>,
    is_closed: bool,
}

/// Turns `WouldBlock` into `None`.
fn unless_blocked<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
        result => result.map(Some),
    }
}

impl Progress {
    /// Runs the program until it waits.
    fn run(&mut self, driver: &mut dyn Driver, program: &Program) {
        let Some(socket) = self.socket.filter(|_| !self.is_closed) else { return };
        let is_done = self.talk(driver, socket, program);
        self.error = is_done.as_ref().err().and_then(io::Error::raw_os_error);
        if is_done.unwrap_or(true) {
            if let Ending::Reset(_) = program.ending {
                driver.set_option(socket, &SocketOption::Linger(Some(0))).unwrap();
            }
            driver.close(socket);
            self.is_closed = true;
        }
    }

    /// Returns whether the program wants to close.
    fn talk(&mut self, driver: &mut dyn Driver, socket: SocketId, program: &Program) -> io::Result<bool> {
        let mut buffer = vec![0; program.read_size];
        while let Some(count) = unless_blocked(driver.recv(socket, &mut buffer))? {
            if count == 0 {
                self.has_seen_end = true;
                break;
            }
            assert!(!self.has_seen_end, "bytes follow the end of the stream");
            assert!(
                buffer[..count] == *stream_bytes(self.received, count),
                "wrong bytes after {}",
                self.received
            );
            self.received += count;
        }
        let mut end = 0;
        for &(awaited, size) in &program.writes {
            end += size;
            while self.sent < end {
                if self.received < awaited {
                    return Ok(self.has_seen_end);
                }
                let bytes = stream_bytes(self.sent, end - self.sent);
                let Some(count) = unless_blocked(driver.send(socket, bytes))? else { return Ok(false) };
                self.sent += count;
            }
        }
        if program.ending == Ending::HalfClose && !std::mem::replace(&mut self.has_shut_down, true) {
            driver.shutdown(socket, Shutdown::Write)?;
        }
        Ok(match program.ending {
            Ending::HalfClose | Ending::Follow => self.has_seen_end,
            Ending::Close(bytes) | Ending::Reset(bytes) => self.has_seen_end || self.received >= bytes,
        })
    }
}

/// Runs both programs until they have closed, or until nothing happens for `patience`.
fn converse(
    driver: &mut dyn Driver,
    address: SocketAddr,
    programs: &[Program; 2],
    patience: Duration,
) -> [Progress; 2] {
    let [client, listener] = [0, 1].map(|side| {
        let socket = driver.open(OWNERS[side], Transport::Tcp, Family::V4).unwrap();
        programs[side].options.iter().for_each(|option| driver.set_option(socket, option).unwrap());
        socket
    });
    driver.bind(listener, address).unwrap();
    driver.listen(listener, 1).unwrap();
    let address = driver.local_address(listener).unwrap();
    unless_blocked(driver.connect(client, address)).unwrap();
    [client, listener].into_iter().for_each(|socket| driver.watch(socket, WatchMode::Edge).unwrap());
    let mut progress = [Progress::default(), Progress::default()];
    let mut deadline = driver.now() + patience;
    while driver.now() < deadline && progress.iter().any(|progress| !progress.is_closed) {
        let mut wakes = Vec::new();
        driver.poll(Some(deadline), &mut wakes).unwrap();
        for wake in wakes {
            let Wake::Socket { owner: Owner(side), socket, .. } = wake else { continue };
            let own = &mut progress[side as usize];
            if own.socket.is_none() && socket == listener {
                own.socket = unless_blocked(driver.accept(listener)).unwrap().map(|(accepted, _)| accepted);
                own.socket.inspect(|accepted| driver.watch(*accepted, WatchMode::Edge).unwrap());
            } else if own.socket.is_none() {
                // The next call reports an error again if the server has reset the connection.
                let result = unless_blocked(driver.connect_result(client));
                own.socket = (!matches!(result, Ok(None))).then_some(client);
                own.error = result.err().and_then(|error| error.raw_os_error());
                own.is_closed = own.error.inspect(|_| driver.close(client)).is_some();
            }
            own.run(driver, &programs[side as usize]);
            deadline = driver.now() + patience;
        }
    }
    driver.close(listener);
    progress
}

/// The ways in which a conversation can end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Orderly,
    Reset,
    /// One end waits for a peer whose reset is lost.
    HalfOpen,
}

/// Checks the end of a conversation against the rules of RFC 9293.
fn check(programs: &[Program; 2], progress: &[Progress; 2], is_lossy: bool) -> Result<Outcome, &'static str> {
    // A close resets the connection if the program asks for that, or if bytes are unread or still arrive.
    let resets = |side: usize| {
        let (own, peer) = (&progress[side], &progress[1 - side]);
        own.is_closed
            && own.error.is_none()
            && (matches!(programs[side].ending, Ending::Reset(_)) || own.received < peer.sent)
    };
    let mut outcome = Outcome::Orderly;
    for side in 0..2 {
        let (own, peer, peer_resets) = (&progress[side], &progress[1 - side], resets(1 - side));
        if own.received > peer.sent || (own.has_seen_end && own.error.is_none() && own.received < peer.sent) {
            return Err("the stream ends at another byte than the last one sent");
        }
        match own.error {
            // The end of a stream comes before the reset that later bytes cause.
            Some(libc::ECONNRESET | libc::EPIPE | libc::ENOTCONN) if peer_resets => outcome = Outcome::Reset,
            Some(_) => return Err("an error without a reset"),
            None if own.is_closed => {}
            None if peer_resets && is_lossy => outcome = Outcome::HalfOpen,
            None => return Err("a program hangs"),
        }
    }
    Ok(outcome)
}

/// A random network.
#[derive(Debug)]
struct Conditions {
    latency: Duration,
    jitter: Duration,
    loss: f64,
    bandwidth_bps: Option<u64>,
}

impl Conditions {
    fn draw(random: &mut SplitMix64) -> Conditions {
        Conditions {
            latency: Duration::from_micros(pick(random, &[100, 5_000, 50_000, 700_000])),
            jitter: Duration::from_micros(pick(random, &[0, 10, 1_000, 100_000])),
            loss: pick(random, &[0.0, 0.0, 0.01, 0.1, 0.2]),
            bandwidth_bps: pick(random, &[None, Some(1_000_000), Some(100_000_000)]),
        }
    }
}

/// Checks conversations over the drivers that `make` returns with the address of their server. All outcomes must occur.
fn check_on(make: impl Fn(u64, &Conditions) -> (Box<dyn Driver>, SocketAddr)) {
    let (mut outcomes, mut timeouts) = (BTreeSet::new(), Vec::new());
    for seed in 0..CONVERSATIONS {
        let random = &mut SplitMix64::new(seed);
        let (programs, conditions) = (conversation(random), Conditions::draw(random));
        let (mut driver, address) = make(seed, &conditions);
        let progress = converse(&mut *driver, address, &programs, Duration::from_secs(3600));
        // At 20% loss, about one long conversation in 10,000 loses every retransmission until TCP gives up.
        if conditions.loss >= 0.2 && progress.iter().any(|own| own.error == Some(libc::ETIMEDOUT)) {
            timeouts.push(seed);
            continue;
        }
        let outcome = check(&programs, &progress, conditions.loss > 0.0);
        outcomes.insert(
            outcome.unwrap_or_else(|why| {
                panic!("seed {seed}: {why}\n{conditions:?}\n{programs:?}\n{progress:?}")
            }),
        );
    }
    assert!(timeouts.len() <= 1, "seeds {timeouts:?} time out");
    assert_eq!(outcomes, [Outcome::Orderly, Outcome::Reset, Outcome::HalfOpen].into());
}

#[test]
fn the_model_keeps_the_rules() {
    check_on(|seed, &Conditions { latency, jitter, loss, bandwidth_bps }| {
        let plain = ModelConfig::new(DelaySource::AllPairs(Latency::Constant(latency)));
        let model = Some(ModelConfig { jitter, loss, bandwidth_bps, ..plain });
        let mut driver =
            VirtualDriver::new(Seed::new(seed), &NetworkConfig { model, ..NetworkConfig::default() });
        OWNERS.into_iter().for_each(|owner| driver.set_home(owner, [10, 0, 0, 1 + owner.0 as u8].into()));
        (Box::new(driver), ([10, 0, 0, 2], 5000).into())
    });
}

#[test]
fn the_kernel_keeps_the_rules() {
    let (mut driver, mut outcomes) = (RealDriver::new().unwrap(), BTreeSet::new());
    for seed in 0..REAL_CONVERSATIONS {
        let programs = conversation(&mut SplitMix64::new(seed));
        let progress = converse(&mut driver, any(), &programs, EVENT_TIMEOUT);
        let outcome = check(&programs, &progress, false);
        outcomes
            .insert(outcome.unwrap_or_else(|why| panic!("seed {seed}: {why}\n{programs:?}\n{progress:?}")));
    }
    assert_eq!(outcomes, [Outcome::Orderly, Outcome::Reset].into());
}

#[test]
#[ignore = "full tier: slow"]
fn the_emulation_keeps_them() {
    check_emulated(|network| network);
}

#[test]
#[ignore = "full tier: slow"]
fn tunnels_keep_them() {
    check_emulated(EmulatedNetwork::with_own_links);
}

fn check_emulated(adapt: fn(EmulatedNetwork) -> EmulatedNetwork) {
    check_on(|seed, conditions| {
        let bandwidth =
            conditions.bandwidth_bps.map_or(String::new(), |rate| format!(",bandwidth={rate}bps"));
        let star = format!("star:latency={}us{bandwidth}", conditions.latency.as_micros() / 2);
        let topology =
            Arc::new(Topology::Graph(star.parse::<Generator>().unwrap().generate(2, Seed::new(1)).unwrap()));
        let nodes = [4000, 5000].map(|port| Node { ip: "127.0.0.1".into(), port });
        let network = EmulatedNetwork::new(topology, &nodes, 1, vec![0, 1], Seed::new(seed));
        let system = Box::new(VirtualDriver::new(Seed::new(seed), &NetworkConfig::default()));
        let mut driver = EmulatedDriver::new(system, Arc::new(JobTraffic::new(0, 0, Some(adapt(network)))));
        for owner in OWNERS {
            driver.register_owner(owner, &OwnerLimits { position: owner.0 + 1, ..OwnerLimits::default() });
        }
        driver.begin_fault(&Fault::Jitter(LinkSet::all(), conditions.jitter));
        driver.begin_fault(&Fault::Loss(LinkSet::all(), conditions.loss));
        (Box::new(driver), ([127, 0, 0, 1], 5000).into())
    });
}
