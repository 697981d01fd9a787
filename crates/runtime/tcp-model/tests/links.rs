//! Laws of the limited links, on generated traffic, rates and faults.

use splay_model::queues::Queues;
use splay_model::scenario::FaultPlan;
use splay_model::script::Script;
use splay_model::seed::{Seed, SplitMix64};
use splay_tcp_model::links::{Crossing, Flow, LinkId, Links, Outcome, Stage};

const NODES: u32 = 24;
const MTU: u64 = 1500;

/// Rates change only at multiples of a tick, which is long enough for several packets.
const TICKS: usize = 60;

struct Draw(SplitMix64);

impl Draw {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.below_u64(bound)
    }

    /// A rate at which a tick carries 2 to 40 packets.
    fn rate(&mut self, tick: u64) -> u64 {
        (2 * MTU + self.below(38 * MTU)) * 8_000_000_000 / tick + self.below(1000)
    }
}

/// Returns a script for the downlinks of nodes 1 and 2, and its rate in each tick.
fn schedule(draw: &mut Draw, tick: u64) -> (String, Vec<Option<u64>>) {
    let (mut script, mut rates) = (String::new(), vec![None; TICKS]);
    for rule in 0..1 + draw.below(4) {
        let from = draw.below(TICKS as u64 - 1);
        let to = from + 1 + draw.below(TICKS as u64 - from - 1);
        let mut own: Vec<u64> = (from..to).map(|_| draw.rate(tick) * draw.below(4).min(1)).collect();
        own[0] = draw.rate(tick);
        script += &format!("from {}us to {}us downlink ", from * tick / 1000, to * tick / 1000);
        if draw.below(2) == 0 {
            own = vec![own[0]; own.len()];
            script += &format!("{}bps of {{1, 2}}\n", own[0]);
        } else {
            let steps =
                own.iter().enumerate().map(|(index, rate)| format!(" {}:{rate}", tick * index.min(1) as u64));
            script +=
                &format!("trace t{rule} of {{1, 2}}\ntrace t{rule} = rates{}\n", String::from_iter(steps));
        }
        for (rate, own) in rates[from as usize..].iter_mut().zip(own) {
            *rate = Some(rate.map_or(own, |rate: u64| rate.min(own)));
        }
    }
    (script, rates)
}

#[test]
fn no_link_exceeds_its_rate_and_no_packet_vanishes() {
    let mut outcomes = [0; 3];
    for seed in 0..150 {
        let mut draw = Draw(SplitMix64::new(seed));
        // From a modem to 400 Gbit/s.
        let tick = [1_000, 1_000_000, 1_000_000_000][draw.below(3) as usize];
        let queues = Queues { packets: Some(1 + draw.below(60) as u32), is_fifo: draw.below(2) == 0 };
        let (script, scheduled) = schedule(&mut draw, tick);
        let plan = FaultPlan::new(&Script::parse(&script).expect(&script), NODES, Seed::new(1)).unwrap();
        let mut links = Links::<(u32, usize)>::new(queues, Seed::new(seed));
        links.follow_schedules(plan.access_schedules().clone());
        let ids =
            (1..=NODES).flat_map(|node| [LinkId::Up(node), LinkId::Down(node)]).chain([LinkId::Link(0)]);
        let mut stages: Vec<Stage> = ids.map(|id| Stage::new(id, draw.rate(tick))).collect();
        links.route(stages.iter().copied(), 0.0);

        // By packet: the exits that are still to come. By link: how far it's ahead of its rate, in bytes.
        let (mut expected, mut lead) = (Vec::<u32>::new(), vec![0.0_f64; stages.len()]);
        for now in 0..TICKS as u64 + 1 {
            let is_last = now == TICKS as u64;
            for _ in 0..draw.below(40) {
                let (from, to) = (draw.below(NODES.into()) as usize, draw.below(3) as usize);
                let shared = (draw.below(2) == 0).then_some(stages.len() - 1);
                let path = [Some(2 * from), shared, Some(2 * to + 1)].into_iter().flatten();
                let route = links.route(path.map(|index| stages[index]), 0.0);
                let (flow, bytes) = match draw.below(4) {
                    0 => (Flow::of_connection(from as u64), 52 + draw.below(1449)),
                    1 => (Flow::of_datagrams(from as u32, to as u32), 29 + draw.below(20_000)),
                    _ => (Flow::of_datagrams(from as u32, to as u32), 29 + draw.below(100)),
                };
                links.send(
                    now * tick + draw.below(tick),
                    route,
                    flow,
                    bytes as usize,
                    (from as u32, expected.len()),
                );
                expected.push(1);
            }
            let until = if is_last { u64::MAX } else { (now + 1) * tick };
            while let Some(exit) = links.advance(until, &mut |(_, number)| {
                let copy = (draw.below(10) == 0).then(|| draw.below(3 * tick));
                let is_lost = draw.below(20) == 0;
                expected[*number] += u32::from(copy.is_some() && !is_lost);
                (!is_lost).then(|| Crossing { copy, ..Crossing::after(draw.below(3 * tick)) })
            }) {
                expected[exit.payload.1] -= 1;
                outcomes[exit.outcome as usize] += 1;
            }
            if is_last {
                break;
            }
            for (stage, lead) in stages.iter().zip(&mut lead) {
                let rate = scheduled[now as usize].filter(|_| matches!(stage.id, LinkId::Down(1 | 2)));
                let allowed = rate.unwrap_or(stage.bits_per_second) as f64 * tick as f64 / 8e9;
                // This is the excess of the worst interval that ends now.
                *lead = lead.max(0.0) + links.take_sent_bytes(stage.id) as f64 - allowed;
                // Times are whole nanoseconds.
                let slack = MTU as f64 + 40.0 * MTU as f64 / tick as f64;
                assert!(*lead <= slack, "seed {seed}: {:?} is {lead} bytes ahead in tick {now}", stage.id);
            }
            match draw.below(6) {
                0 => {
                    let node = draw.below(NODES.into()) as u32;
                    links.discard_unsent(until, |(from, _)| *from == node);
                }
                1 => {
                    let shared = stages.last_mut().unwrap();
                    shared.bits_per_second = draw.rate(tick);
                    links.change_rates(until, |id| (id == shared.id).then_some(shared.bits_per_second));
                }
                _ => {}
            }
        }
        assert!(expected.iter().all(|left| *left == 0) && links.payloads().count() == 0, "seed {seed}");
    }
    assert!(outcomes.iter().all(|count| *count > 5000), "{outcomes:?}");
}

/// Slow uplinks stretch large datagrams out, so a faster downlink never holds more than one fragment of each sender.
#[test]
fn a_queue_with_room_drops_nothing() {
    for seed in 0..100 {
        let mut draw = Draw(SplitMix64::new(seed));
        let (senders, rate) = (2 + draw.below(60) as u32, 10_000 + draw.below(100_000_000));
        let mut links =
            Links::new(Queues { packets: Some(senders + 1), is_fifo: draw.below(4) > 0 }, Seed::new(seed));
        for from in 1..=senders {
            let uplink = Stage { queue_packets: Some(1000), ..Stage::new(LinkId::Up(from), rate) };
            let route =
                links.route([uplink, Stage::new(LinkId::Down(0), 2 * rate * u64::from(senders))], 0.0);
            for _ in 0..3 {
                let (at, bytes) = (draw.below(1_000_000), 1500 + draw.below(64_000) as usize);
                links.send(at, route.clone(), Flow::of_datagrams(from, 0), bytes, ());
            }
        }
        let exits = std::iter::from_fn(|| links.advance(u64::MAX, &mut |()| Some(Crossing::after(5_000))));
        let arrived = exits.filter(|exit| exit.outcome == Outcome::Arrived).count();
        assert_eq!(arrived, 3 * senders as usize, "seed {seed}");
    }
}

/// The reference is a list of the times at which the packets in the queue will have been sent.
#[test]
fn a_fifo_queue_drops_exactly_when_it_is_full() {
    for seed in 0..100 {
        let mut draw = Draw(SplitMix64::new(seed));
        let limit = 1 + draw.below(20);
        let mut links = Links::new(Queues { packets: Some(limit as u32), is_fifo: true }, Seed::new(seed));
        // A byte takes a microsecond.
        let route = links.route([Stage::new(LinkId::Down(0), 8_000_000)], 0.0);
        let (mut now, mut queue, mut expected) = (0, Vec::<(u64, u64)>::new(), Vec::new());
        for number in 0..300 {
            now += draw.below(3_000_000);
            let bytes = 29 + draw.below(4000);
            links.send(
                now,
                route.clone(),
                Flow::of_datagrams(draw.below(5) as u32, 0),
                bytes as usize,
                number,
            );
            queue.retain(|(done, _)| *done > now);
            let mut is_whole = true;
            for size in (0..bytes).step_by(MTU as usize).map(|start| MTU.min(bytes - start)) {
                if queue.iter().map(|(_, size)| size).sum::<u64>() < limit * MTU {
                    queue.push((queue.last().map_or(now, |(done, _)| *done) + 1000 * size, size));
                } else {
                    is_whole = false;
                }
            }
            expected.extend(queue.last().filter(|_| is_whole).map(|(done, _)| (number, *done)));
        }
        let exits = std::iter::from_fn(|| links.advance(u64::MAX, &mut |_| Some(Crossing::after(0))));
        let arrivals =
            exits.filter(|exit| exit.outcome == Outcome::Arrived).map(|exit| (exit.payload, exit.at));
        assert_eq!(Vec::from_iter(arrivals), expected, "seed {seed}");
    }
}
