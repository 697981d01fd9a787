//! The protocols of `scripts/bench/gossip` without Lua, codec, network model or recording: `gossip avg|cyclon NODES`. Each
//! node acts once a second at a random phase, and all messages take the same time, so a queue keeps them in order.

#![allow(clippy::print_stdout)] // the result keeps the compiler from removing the work

use std::collections::VecDeque;

use anyhow::{Context, bail};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const ROUNDS: u32 = 30;
const LATENCY_SECONDS: f64 = 0.02;
const VIEW_SIZE: usize = 20;
const SHUFFLE_LENGTH: usize = 8;

/// A protocol of requests and answers.
trait Protocol {
    type Message;

    /// Returns the receiver and the request of a node's round.
    fn begin(&mut self, node: usize, random: &mut SmallRng) -> (usize, Self::Message);
    fn answer(&mut self, node: usize, request: Self::Message, random: &mut SmallRng) -> Self::Message;
    fn finish(&mut self, node: usize, answer: Self::Message);
}

/// Runs all rounds, and returns the number of delivered messages.
fn simulate<P: Protocol>(protocol: &mut P, nodes: usize, random: &mut SmallRng) -> u64 {
    let mut phases: Vec<(f64, usize)> = (0..nodes).map(|node| (random.random(), node)).collect();
    phases.sort_by(|one, other| one.0.total_cmp(&other.0));
    // Arrival, receiver, sender of a request, content.
    let mut flying: VecDeque<(f64, usize, Option<usize>, P::Message)> = VecDeque::new();
    let mut delivered = 0;
    for round in 0..ROUNDS {
        for &(phase, node) in &phases {
            let now = f64::from(round) + phase;
            while flying.front().is_some_and(|message| message.0 <= now)
                && let Some((at, to, requester, message)) = flying.pop_front()
            {
                delivered += 1;
                match requester {
                    Some(from) => flying.push_back((
                        at + LATENCY_SECONDS,
                        from,
                        None,
                        protocol.answer(to, message, random),
                    )),
                    None => protocol.finish(to, message),
                }
            }
            let (to, request) = protocol.begin(node, random);
            flying.push_back((now + LATENCY_SECONDS, to, Some(node), request));
        }
    }
    delivered
}

struct Averaging {
    peers: Vec<[u32; VIEW_SIZE]>,
    values: Vec<f64>,
}

impl Protocol for Averaging {
    type Message = f64;

    fn begin(&mut self, node: usize, random: &mut SmallRng) -> (usize, f64) {
        (self.peers[node][random.random_range(0..VIEW_SIZE)] as usize, self.values[node])
    }

    fn answer(&mut self, node: usize, theirs: f64, _: &mut SmallRng) -> f64 {
        let mine = self.values[node];
        self.finish(node, theirs);
        mine
    }

    fn finish(&mut self, node: usize, theirs: f64) {
        self.values[node] = (self.values[node] + theirs) / 2.0;
    }
}

#[derive(Clone, Copy)]
struct Entry {
    node: u32,
    age: u32,
}

struct Cyclon {
    views: Vec<Vec<Entry>>,
    /// By node: the entries of its last request.
    offered: Vec<Vec<Entry>>,
}

impl Cyclon {
    fn merge(&mut self, node: usize, received: &[Entry], given: &[Entry]) {
        let (view, mut given) = (&mut self.views[node], given.iter());
        let place_of = |view: &[Entry], entry: &Entry| view.iter().position(|known| known.node == entry.node);
        for entry in received {
            if entry.node as usize == node || place_of(view, entry).is_some() {
                continue;
            }
            if view.len() < VIEW_SIZE {
                view.push(*entry);
            } else if let Some(place) = given.find_map(|old| place_of(view, old)) {
                view[place] = *entry;
            }
        }
    }
}

impl Protocol for Cyclon {
    type Message = Vec<Entry>;

    fn begin(&mut self, node: usize, random: &mut SmallRng) -> (usize, Vec<Entry>) {
        let view = &mut self.views[node];
        view.iter_mut().for_each(|entry| entry.age += 1);
        let oldest = (0..view.len()).max_by_key(|place| view[*place].age).expect("views stay full");
        let partner = view.swap_remove(oldest).node as usize;
        self.offered[node].clear();
        self.offered[node].extend(view.sample(random, SHUFFLE_LENGTH - 1));
        (partner, [&[Entry { node: node as u32, age: 0 }], &self.offered[node][..]].concat())
    }

    fn answer(&mut self, node: usize, request: Vec<Entry>, random: &mut SmallRng) -> Vec<Entry> {
        let answer: Vec<Entry> = self.views[node].sample(random, SHUFFLE_LENGTH).copied().collect();
        self.merge(node, &request, &answer);
        answer
    }

    fn finish(&mut self, node: usize, answer: Vec<Entry>) {
        let offered = std::mem::take(&mut self.offered[node]);
        self.merge(node, &answer, &offered);
        self.offered[node] = offered;
    }
}

fn main() -> anyhow::Result<()> {
    let usage = "usage: gossip avg|cyclon NODES";
    let mut words = std::env::args().skip(1);
    let (name, nodes) =
        (words.next().context(usage)?, words.next().context(usage)?.parse::<u32>().context(usage)?);
    let random = &mut SmallRng::seed_from_u64(1);
    let peers: Vec<[u32; VIEW_SIZE]> =
        (0..nodes).map(|_| std::array::from_fn(|_| random.random_range(0..nodes))).collect();
    match name.as_str() {
        "avg" => {
            let mut protocol = Averaging { peers, values: (1..=nodes).map(f64::from).collect() };
            let messages = simulate(&mut protocol, nodes as usize, random);
            println!("{messages} messages, value {:?}", protocol.values.first());
        }
        "cyclon" => {
            let views = peers.iter().map(|peers| peers.map(|node| Entry { node, age: 0 }).to_vec()).collect();
            let mut protocol = Cyclon { views, offered: vec![Vec::new(); nodes as usize] };
            let messages = simulate(&mut protocol, nodes as usize, random);
            println!("{messages} messages, view of {:?}", protocol.views.first().map(Vec::len));
        }
        _ => bail!(usage),
    }
    Ok(())
}
