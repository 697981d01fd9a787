//! Carries the packets of several [hosts](super::link::Host): through the sender's uplink, a delay, and the receiver's downlink.

use std::collections::{BTreeMap, VecDeque};
use std::io::{Read as _, Write as _};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::link::{Host, POLL_INTERVAL};

/// The last bytes of the source and destination addresses in an IPv4 header. They count the hosts from 1.
const ENDS: [usize; 2] = [15, 19];

/// The bytes that may wait in a queue.
const QUEUE_BYTES: usize = 1_500_000;

/// How a host is attached to the centre of the star.
#[derive(Debug, Clone, Copy)]
pub struct Spoke {
    /// Of the uplink and of the downlink.
    pub mbps: [u32; 2],
    pub milliseconds: u32,
}

/// One direction of a spoke. Packets leave in the order of their flows' byte counts, which is self-clocked fair queueing.
#[derive(Default)]
struct Shaper {
    flows: BTreeMap<[u8; 2], VecDeque<(usize, Vec<u8>)>>,
    served: usize,
    is_busy: bool,
}

impl Shaper {
    fn push(&mut self, flow: [u8; 2], packet: Vec<u8>) {
        let queue = self.flows.entry(flow).or_default();
        let before = queue.back().map_or(self.served, |last| last.0);
        if before - self.served < QUEUE_BYTES {
            queue.push_back((before + packet.len(), packet));
        }
    }

    fn start_next(&mut self) -> Option<Vec<u8>> {
        let waiting = self.flows.values_mut().filter(|queue| !self.is_busy && !queue.is_empty());
        let (count, packet) = waiting.min_by_key(|queue| queue[0].0)?.pop_front()?;
        (self.served, self.is_busy) = (count, true);
        Some(packet)
    }
}

/// What a packet does next, with 0 for the uplink and 1 for the downlink.
enum Step {
    Enter(usize),
    Leave(usize),
}

#[derive(Default)]
struct Agenda {
    steps: BTreeMap<(Instant, u64), (Step, Vec<u8>)>,
    added: u64,
}

impl Agenda {
    fn add(&mut self, at: Instant, step: Step, packet: Vec<u8>) {
        self.added += 1;
        self.steps.insert((at, self.added), (step, packet));
    }
}

/// Carries packets until the program of the first host has ended.
pub fn carry(spokes: &[Spoke], is_fifo: bool, hosts: &mut [Host]) -> anyhow::Result<()> {
    let mut shapers: Vec<[Shaper; 2]> = spokes.iter().map(|_| Default::default()).collect();
    let (mut agenda, mut buffer) = (Agenda::default(), [0; 2048]);
    while hosts[0].program.try_wait()?.is_none() {
        for host in hosts.iter_mut() {
            while let Ok(length) = host.device.read(&mut buffer) {
                if buffer[0] >> 4 == 4 {
                    agenda.add(Instant::now(), Step::Enter(0), buffer[..length].to_vec());
                }
            }
        }
        while let Some(first) = agenda.steps.first_entry().filter(|first| first.key().0 <= Instant::now()) {
            let ((at, _), (step, packet)) = first.remove_entry();
            let (Step::Enter(side) | Step::Leave(side)) = step;
            let flow = ENDS.map(|index| packet[index]);
            let ends @ [from, to] = flow.map(|number| usize::from(number) - 1);
            let shaper = &mut shapers[ends[side]][side];
            shaper.is_busy &= matches!(step, Step::Enter(_));
            let delay = Duration::from_millis((spokes[from].milliseconds + spokes[to].milliseconds).into());
            match step {
                Step::Enter(_) => shaper.push(if is_fifo { [0; 2] } else { flow }, packet),
                Step::Leave(0) => agenda.add(at + delay, Step::Enter(1), packet),
                Step::Leave(_) => hosts[to].device.write_all(&packet)?,
            }
            if let Some(next) = shaper.start_next() {
                let time = Duration::from_micros(8 * next.len() as u64) / spokes[ends[side]].mbps[side];
                agenda.add(at + time, Step::Leave(side), next);
            }
        }
        let wait = agenda
            .steps
            .keys()
            .next()
            .map_or(POLL_INTERVAL, |(at, _)| at.saturating_duration_since(Instant::now()));
        let mut devices = Vec::from_iter(hosts.iter().map(|host| PollFd::new(&host.device, PollFlags::IN)));
        poll(&mut devices, Some(&Timespec::try_from(wait.min(POLL_INTERVAL))?))?;
    }
    Ok(())
}
