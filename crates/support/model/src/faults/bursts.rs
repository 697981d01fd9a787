//! Loses packets in bursts, as radio links and congested routers do.
//!
//! This is Gilbert's two-state model, which netem's `gemodel` has as its default. A path is either good or bad, and loses every
//! packet while it's bad. It may change its state with each packet, so a burst is measured in packets rather than in time.

use std::collections::HashMap;

use crate::quantity::share_text;
use crate::seed::{Purpose, Seed, SplitMix64};

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct BurstyLoss {
    share: f64,
    length: f64,
}

impl BurstyLoss {
    /// Loses this share of all packets, in bursts of `length` packets on average.
    pub fn new(share: f64, length: f64) -> Result<BurstyLoss, String> {
        if !(1.0..=1e9).contains(&length) {
            return Err(format!("the mean length of a burst must be at least 1 packet, not {length}"));
        }
        // At least one packet gets through between two bursts.
        let most = length / (length + 1.0);
        if !(0.0..=most).contains(&share) {
            let (most, share) = (share_text((most * 1e3).floor() / 1e3), share_text(share));
            return Err(format!("bursts of {length} can lose at most {most} of the packets, not {share}"));
        }
        Ok(BurstyLoss { share, length })
    }

    pub fn share(self) -> f64 {
        self.share
    }

    pub fn length(self) -> f64 {
        self.length
    }

    /// The probability that a path changes its state with the next packet.
    fn chance_of_change(self, is_bad: bool) -> f64 {
        if is_bad { 1.0 / self.length } else { self.share / (1.0 - self.share) / self.length }
    }
}

/// The state of one rule on one path.
#[derive(Debug)]
struct Chain {
    /// The kind of message that the rule selects; empty: all packets.
    kind: Box<str>,
    /// The number of the last packet that met it.
    packet: u64,
    /// Whether the next packet is lost.
    is_bad: bool,
    random: SplitMix64,
}

/// The state of every rule on every path that has met it.
///
/// Rules have no identifiers that all workers share, and they don't need any. Two rules with the same model and kind are
/// interchangeable on a path, so it's enough that a packet which meets several of them takes a different chain for each.
#[derive(Debug)]
pub struct Bursts {
    seed: Seed,
    packets: u64,
    /// By path, model and order of first use. Never iterated.
    chains: HashMap<((u32, u32), [u64; 2], u64), Chain>,
}

impl Bursts {
    pub fn new(seed: Seed) -> Bursts {
        Bursts { seed, packets: 0, chains: HashMap::new() }
    }

    /// Sends the fragments of a packet from one node to another, and returns whether any of them is lost. Each loss comes with
    /// the kind of message that its rule selects.
    pub fn loses<'a>(
        &mut self,
        losses: impl IntoIterator<Item = (BurstyLoss, &'a str)>,
        way @ (from, to): (u32, u32),
        fragments: usize,
    ) -> bool {
        self.packets += 1;
        let mut is_lost = false;
        for (loss, kind) in losses {
            let model = [loss.share, loss.length].map(f64::to_bits);
            for index in 0.. {
                let chain = self.chains.entry((way, model, index)).or_insert_with(|| {
                    let key = self.seed.derive(Purpose::LossBursts { from, to });
                    let mut random = SplitMix64::keyed(key, model[0] ^ model[1].rotate_left(32) ^ index);
                    Chain { kind: kind.into(), packet: 0, is_bad: random.unit() < loss.share, random }
                });
                if chain.packet == self.packets || *chain.kind != *kind {
                    continue;
                }
                chain.packet = self.packets;
                for _ in 0..fragments {
                    is_lost |= chain.is_bad;
                    chain.is_bad ^= chain.random.unit() < loss.chance_of_change(chain.is_bad);
                }
                break;
            }
        }
        is_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_have_the_requested_share_and_length() {
        for (share, length) in [(0.01, 1.0), (0.05, 4.0), (0.3, 2.5), (0.5, 1.0), (0.9, 20.0)] {
            let (loss, mut bursts) = (BurstyLoss::new(share, length).unwrap(), Bursts::new(Seed::new(1)));
            let fates: Vec<bool> = (0..400_000).map(|_| bursts.loses([(loss, "")], (1, 2), 1)).collect();
            let lost = fates.iter().filter(|is_lost| **is_lost).count() as f64;
            let count = fates.chunk_by(bool::eq).filter(|run| run[0]).count() as f64;
            assert!((lost / 4e5 / share - 1.0).abs() < 0.05, "{lost} lost at {share}");
            assert!((lost / count / length - 1.0).abs() < 0.05, "bursts of {} at {length}", lost / count);
        }
    }

    #[test]
    fn the_first_packet_of_a_path_is_as_likely_to_be_lost_as_any() {
        let (loss, mut bursts) = (BurstyLoss::new(0.2, 50.0).unwrap(), Bursts::new(Seed::new(1)));
        let lost = (0..20_000).filter(|to| bursts.loses([(loss, "")], (1, *to), 1)).count();
        assert!((3800..4200).contains(&lost), "{lost}");
    }

    /// A packet gets through if every rule lets it, and so does the next one if no rule begins a burst.
    #[test]
    fn equal_rules_are_independent() {
        let mut random = SplitMix64::new(1);
        for seed in 0..6 {
            let (share, length, rules) =
                (0.05 + 0.1 * random.unit(), 1.0 + 7.0 * random.unit(), 2 + seed % 3);
            let (loss, mut bursts) = (BurstyLoss::new(share, length).unwrap(), Bursts::new(Seed::new(seed)));
            let losses = || (0..rules).map(|_| (loss, ""));
            let fates: Vec<bool> = (0..100_000).map(|_| bursts.loses(losses(), (1, 2), 1)).collect();
            let passed = fates.iter().filter(|is_lost| !**is_lost).count() as f64;
            let begun = fates.windows(2).filter(|pair| !pair[0] && pair[1]).count() as f64;
            let any = |chance: f64| 1.0 - (1.0 - chance).powi(rules as i32);
            assert!(((1.0 - passed / 1e5) / any(share) - 1.0).abs() < 0.1, "seed {seed}: {passed} pass");
            let expected = any(share / (1.0 - share) / length);
            assert!((begun / passed / expected - 1.0).abs() < 0.1, "seed {seed}: {begun} bursts");
        }
    }

    #[test]
    fn a_rule_ignores_the_packets_of_a_rule_for_another_kind() {
        let loss = BurstyLoss::new(0.2, 5.0).unwrap();
        let pings = |has_pongs: bool| {
            let mut bursts = Bursts::new(Seed::new(1));
            Vec::from_iter((0..1000).map(|_| {
                let is_lost = bursts.loses([(loss, "ping")], (1, 2), 1);
                bursts.loses(has_pongs.then_some((loss, "pong")), (1, 2), 1);
                is_lost
            }))
        };
        assert!(pings(true) == pings(false) && pings(true).contains(&true));
    }

    #[test]
    fn impossible_combinations_are_refused() {
        assert!(BurstyLoss::new(0.7, 2.0).unwrap_err().contains("at most 66.6%"));
        assert!(BurstyLoss::new(0.1, 0.5).is_err() && BurstyLoss::new(0.1, f64::NAN).is_err());
    }
}
