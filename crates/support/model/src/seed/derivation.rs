//! Derives every stream of random numbers from the seed of a run, a purpose and an index.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{GAMMA, SplitMix64, mix};

/// The use of a stream, with the index that tells streams of one use apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// `math.random` of an instance.
    Instance {
        position: u32,
        earlier_starts: u32,
    },
    /// `math.random` after `math.randomseed` with the bits of this argument.
    Reseed(u64),
    /// `crypto.rand` and the keys of remote calls in a simulation.
    RandomBytes,
    /// A random node list, at an instant of churn.
    NodeList {
        position: u32,
        instant: u64,
    },
    Churn,
    /// The nodes that are taken from a table of uptimes.
    TraceNodes,
    /// The members of a group of a fault script.
    FaultGroup(u64),
    /// The nodes that an occurrence of a fault hits.
    FaultTargets(u32),
    /// The errors of the disk of an instance with this [seed](Seed::of_instance).
    DiskErrors(u64),
    /// The data that a power failure loses.
    PowerFailure {
        position: u32,
        earlier_failures: u64,
    },
    Topology,
    /// The order of the sites of a topology.
    Sites,
    /// Delays and losses from one node to another.
    Path {
        from: u32,
        to: u32,
    },
    /// The latency that two nodes keep for a whole run, in both directions.
    PairLatency {
        lower: u32,
        higher: u32,
    },
    /// The splayds of a job.
    Placement,
    ExclusivePlacement,
    /// The faults of a run of a hunt.
    HuntRun(u64),
    /// An attempt to shrink a run.
    Shrinking(u32),
    /// The hashes of table keys, which decide the order of `pairs`.
    TableOrder,
    /// The bursts of losses from one node to another.
    LossBursts {
        from: u32,
        to: u32,
    },
    /// The nodes whose access links get a rate, from a time in nanoseconds.
    LinkTargets {
        from: u64,
        rate: u64,
    },
    /// The choice among equally good paths, for the flows from one node to another.
    Multipath {
        from: u32,
        to: u32,
    },
    /// The small delays that keep connections from locking onto the rhythm of a FIFO queue.
    QueueNoise,
    /// The order of packets that arrive at the same instant.
    Ties,
    /// `math.random` in a set-up function, by the hash of its name.
    SetUp(u64),
}

impl Purpose {
    /// Its tag and its index. A tag never changes, because stored runs depend on it.
    fn words(self) -> [u64; 3] {
        match self {
            Purpose::Instance { position, earlier_starts } => [1, position.into(), earlier_starts.into()],
            Purpose::Reseed(bits) => [2, bits, 0],
            Purpose::RandomBytes => [3, 0, 0],
            Purpose::NodeList { position, instant } => [4, position.into(), instant],
            Purpose::Churn => [5, 0, 0],
            Purpose::TraceNodes => [6, 0, 0],
            Purpose::FaultGroup(index) => [7, index, 0],
            Purpose::FaultTargets(occurrence) => [8, occurrence.into(), 0],
            Purpose::DiskErrors(instance) => [9, instance, 0],
            Purpose::PowerFailure { position, earlier_failures } => [10, position.into(), earlier_failures],
            Purpose::Topology => [11, 0, 0],
            Purpose::Sites => [12, 0, 0],
            Purpose::Path { from, to } => [13, from.into(), to.into()],
            Purpose::Placement => [14, 0, 0],
            Purpose::ExclusivePlacement => [15, 0, 0],
            Purpose::HuntRun(number) => [16, number, 0],
            Purpose::Shrinking(attempt) => [17, attempt.into(), 0],
            Purpose::PairLatency { lower, higher } => [18, lower.into(), higher.into()],
            Purpose::TableOrder => [19, 0, 0],
            Purpose::LossBursts { from, to } => [20, from.into(), to.into()],
            Purpose::LinkTargets { from, rate } => [21, from, rate],
            Purpose::Multipath { from, to } => [22, from.into(), to.into()],
            Purpose::QueueNoise => [23, 0, 0],
            Purpose::Ties => [24, 0, 0],
            Purpose::SetUp(name) => [32, name, 0],
        }
    }
}

/// The seed of a run. Its text and its JSON are the plain number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Seed {
    pub number: u64,
}

impl Seed {
    pub fn new(number: u64) -> Seed {
        Seed { number }
    }

    /// The seed that comes `count` after this one.
    pub fn plus(self, count: u64) -> Seed {
        Seed::new(self.number.wrapping_add(count))
    }

    /// The first state of a generator for a purpose.
    pub fn derive(self, purpose: Purpose) -> u64 {
        // The state is mixed before each word enters, so no two words can take each other's place.
        let absorb = |state: u64, word: u64| mix(state.wrapping_add(GAMMA)) ^ word;
        mix(purpose.words().into_iter().fold(self.number, absorb))
    }

    pub fn stream(self, purpose: Purpose) -> SplitMix64 {
        SplitMix64::new(self.derive(purpose))
    }

    /// The seed of an instance's `math.random`.
    pub fn of_instance(self, position: u32, earlier_starts: u32) -> u64 {
        self.stream(Purpose::Instance { position, earlier_starts }).next_u64()
    }

    /// The number that LuaJIT gets when a program calls `math.randomseed(argument)`.
    pub fn of_program(self, argument: f64) -> f64 {
        // Adding 0 makes -0 equal to 0. A double holds 53 bits exactly.
        (self.derive(Purpose::Reseed((argument + 0.0).to_bits())) >> 11) as f64
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// All purposes, with the indices 1 to 3.
    fn purposes() -> Vec<Purpose> {
        use Purpose::*;
        let mut all = vec![RandomBytes, Churn, TraceNodes, Topology, Sites, Placement, ExclusivePlacement];
        for index in 1..=3 {
            all.extend([Reseed, FaultGroup, DiskErrors, HuntRun].map(|purpose| purpose(index.into())));
            all.extend([FaultTargets(index), Shrinking(index)]);
            for other in 0..3 {
                all.push(Instance { position: index, earlier_starts: other });
                all.push(NodeList { position: index, instant: other.into() });
                all.push(PowerFailure { position: index, earlier_failures: other.into() });
                all.push(Path { from: index, to: other });
            }
        }
        all
    }

    #[test]
    fn no_two_streams_overlap() {
        let (mut seen, mut repeated) = (HashSet::new(), 0);
        for seed in (0..50).map(Seed::new) {
            for mut stream in purposes().into_iter().map(|purpose| seed.stream(purpose)) {
                repeated += (0..20).filter(|_| !seen.insert(stream.next_u64())).count();
            }
        }
        assert_eq!(repeated, 0);
    }

    /// Pearson's statistic for each pair of streams of a seed and the next one. It counts the quartiles of their first numbers.
    fn chi_squares() -> Vec<f64> {
        const SEEDS: u64 = 480;
        let quartiles = |purpose, offset| -> Vec<u32> {
            (0..SEEDS).map(|pair| Seed::new(2 * pair + offset).stream(purpose).below(4)).collect()
        };
        let streams: Vec<_> =
            purposes().into_iter().flat_map(|one| [quartiles(one, 0), quartiles(one, 1)]).collect();
        let statistic = |one: &[u32], other: &[u32]| -> f64 {
            let (mut cells, expected) = ([0.0_f64; 16], SEEDS as f64 / 16.0);
            one.iter().zip(other).for_each(|(row, column)| cells[(4 * row + column) as usize] += 1.0);
            cells.iter().map(|count| (count - expected).powi(2) / expected).sum()
        };
        let pairs = (0..streams.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
        pairs.map(|(one, other)| statistic(&streams[one], &streams[other])).collect()
    }

    #[test]
    fn streams_are_pairwise_independent() {
        // With 15 degrees of freedom the mean is 15, and one of 10^7 values exceeds 62.4. There are 7,381 pairs.
        const LIMIT: f64 = 62.4;
        let values = chi_squares();
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        // The 122 streams' own statistics give the mean a standard deviation of 0.45.
        assert!((mean - 15.0).abs() < 1.5, "{mean}");
        assert!(values.iter().all(|value| *value < LIMIT));
    }
}
