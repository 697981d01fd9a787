//! Pseudo-random numbers that are the same on every machine and in every version, so that an old seed repeats
//! its run.

mod derivation;

use std::collections::BTreeMap;
use std::f64::consts::TAU;

pub use derivation::{Purpose, Seed};

/// The SplitMix64 generator: one word of state, and every seed is good.
#[derive(Debug, Clone)]
pub struct SplitMix64 {
    state: u64,
}

impl SplitMix64 {
    /// Makes a generator for a seed.
    pub fn new(seed: u64) -> Self {
        SplitMix64 { state: seed }
    }

    /// Makes the generator with a number among those of a random key. The two arguments are interchangeable, so the seed of a
    /// run needs [`Seed::stream`].
    pub fn keyed(key: u64, number: u64) -> Self {
        let mut outer = SplitMix64::new(key);
        SplitMix64::new(outer.next_u64() ^ mix(number.wrapping_add(GAMMA)))
    }

    /// The seed of a generator that continues as this one does.
    pub fn state(&self) -> u64 {
        self.state
    }

    /// Returns 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.state = self.state.wrapping_add(GAMMA);
        mix(self.state)
    }

    /// Returns a number in `0..bound`, uniformly distributed. `bound` must not be 0.
    pub fn below(&mut self, bound: u32) -> u32 {
        assert!(bound > 0, "a number below 0 was asked for");
        // Lemire's method: the high half of a product; the few values that would make some results more
        // likely are rejected.
        let threshold = bound.wrapping_neg() % bound;
        loop {
            let product = (self.next_u64() >> 32) * u64::from(bound);
            if product as u32 >= threshold {
                return (product >> 32) as u32;
            }
        }
    }

    /// Returns a number in `0..bound` for bounds beyond 32 bits, uniformly distributed. `bound` must not be
    /// 0.
    pub fn below_u64(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "a number below 0 was asked for");
        let threshold = bound.wrapping_neg() % bound;
        loop {
            let product = u128::from(self.next_u64()) * u128::from(bound);
            if product as u64 >= threshold {
                return (product >> 64) as u64;
            }
        }
    }

    /// Returns a number from 0 to 1, without 1, with 53 random bits.
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns a number of the standard normal distribution (Box and Muller).
    pub fn normal(&mut self) -> f64 {
        let (u, v) = (1.0 - self.unit(), self.unit());
        (-2.0 * u.ln()).sqrt() * (TAU * v).cos()
    }
}

/// The odd number nearest to 2^64 divided by the golden ratio.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

fn mix(mut word: u64) -> u64 {
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// Returns up to `amount` different numbers of `0..bound` in random order: the beginning of a shuffle. `random(from, bound)`
/// returns a number of `from..bound`.
pub fn draw<E>(
    bound: u32,
    amount: u32,
    mut random: impl FnMut(u32, u32) -> Result<u32, E>,
) -> Result<Vec<u32>, E> {
    let amount = amount.min(bound);
    // Only the numbers that have moved are stored beyond this length: ten of a million take ten steps.
    let stored = if amount < bound / 64 { amount } else { bound };
    let (mut numbers, mut moved): (Vec<u32>, _) = ((0..stored).collect(), BTreeMap::new());
    for index in 0..amount {
        let other = random(index, bound)?;
        if other < stored {
            numbers.swap(index as usize, other as usize);
        } else {
            std::mem::swap(&mut numbers[index as usize], moved.entry(other).or_insert(other));
        }
    }
    numbers.truncate(amount as usize);
    Ok(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_is_the_published_one() {
        let mut numbers = SplitMix64::new(1234567);
        assert_eq!(numbers.next_u64(), 6457827717110365317);
        assert_eq!(numbers.next_u64(), 3203168211198807973);
        assert_eq!(numbers.next_u64(), 9817491932198370423);
    }

    #[test]
    fn below_is_even() {
        let mut numbers = SplitMix64::new(7);
        let mut seen = [0u32; 10];
        for _ in 0..100_000 {
            seen[numbers.below(10) as usize] += 1;
        }
        assert!(seen.iter().all(|&count| (9_500..10_500).contains(&count)), "{seen:?}");
    }

    #[test]
    fn wide_numbers_and_fractions_stay_in_their_bounds() {
        let mut numbers = SplitMix64::new(7);
        let bound = 3 << 40;
        let above = (0..10_000).filter(|_| numbers.below_u64(bound) >= bound / 3).count();
        assert!((6_400..6_900).contains(&above), "{above}");
        let sum: f64 = (0..10_000).map(|_| numbers.unit()).sum();
        assert!((4_900.0..5_100.0).contains(&sum), "{sum}");
        assert!((0..10_000).all(|_| numbers.below_u64(3) < 3 && numbers.unit() < 1.0));
    }

    #[test]
    fn normal_has_the_known_tails() {
        let mut random = SplitMix64::new(5);
        let count = 100_000;
        let beyond = (0..count).filter(|_| random.normal().abs() > 1.96).count();
        let share = beyond as f64 / f64::from(count);
        assert!((share - 0.05).abs() < 0.003, "{share}");
    }

    #[test]
    fn instances_have_seeds_of_their_own() {
        let mut seeds: Vec<u64> = (1..=1000).map(|position| Seed::new(1).of_instance(position, 0)).collect();
        assert_ne!(seeds[0], Seed::new(2).of_instance(1, 0));
        seeds.sort_unstable();
        seeds.dedup();
        assert_eq!(seeds.len(), 1000);
    }

    #[test]
    fn a_draw_is_the_beginning_of_a_shuffle() {
        for (seed, bound, amount) in (0..2000).map(|seed| (seed, 1 + seed as u32 % 997, seed as u32 % 23)) {
            let mut random = SplitMix64::new(seed);
            let mut all: Vec<u32> = (0..bound).collect();
            (0..bound)
                .for_each(|index| all.swap(index as usize, (index + random.below(bound - index)) as usize));
            all.truncate(amount as usize);
            let mut random = SplitMix64::new(seed);
            let drawn = draw::<()>(bound, amount, |from, bound| Ok(from + random.below(bound - from)));
            assert_eq!(drawn, Ok(all), "seed {seed}");
        }
    }
}
