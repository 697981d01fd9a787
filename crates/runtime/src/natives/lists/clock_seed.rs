//! Recognizes an argument of `math.randomseed` that comes from the clock.
//!
//! A program that calls `math.randomseed(os.time())` wants its own numbers in each process, but all instances of a run read the
//! same time. A constant, on the other hand, is meant to give them the same numbers, even in a program that also reads the clock.
//! A number doesn't show where it came from, so we compare it with what the usual idioms would have made of the present time.

use crate::natives::misc::has_just_read_clock;
use crate::vm::Ctx;

/// A program may add its port, or a constant, to the time.
const MAX_OFFSET_SECONDS: f64 = 86_400.0;

/// Shorter parts of the time could easily be a constant, or the number of a round.
const MIN_MODULUS: u64 = 1000;

/// `is_first`: the instance hasn't set a seed before. One that sets many, such as one for each key, would sooner or later hit a
/// part of the time by chance.
pub(super) fn is_from_clock(cx: &Ctx, seed: f64, is_first: bool) -> bool {
    let wall = cx.wall().as_secs_f64();
    if scales().any(|scale| (seed / scale - wall).abs() < MAX_OFFSET_SECONDS) {
        return true;
    }
    let has_read_timer = cx.totals.timer_reader.get() == Some((cx.number(), cx.pass_start()));
    is_first
        && (has_read_timer && scales().any(|scale| (cx.now().as_secs_f64() * scale).floor() == seed.floor())
            || has_just_read_clock(cx) && is_part_of(wall, seed.floor()))
}

/// The units in a second, from seconds to nanoseconds.
fn scales() -> impl Iterator<Item = f64> {
    (0..=9).map(|digits| 10_f64.powi(digits))
}

/// Whether a number is the last digits or bits of a time, as in `os.time() % 1000`, or its last digits in reverse.
fn is_part_of(time: f64, seed: f64) -> bool {
    let powers = |base: u64| (1..32).filter_map(move |exponent| base.checked_pow(exponent));
    let moduli = || {
        powers(10)
            .chain(powers(2))
            .chain([i32::MAX as u64, 1 << 32])
            .filter(|&modulus| modulus >= MIN_MODULUS)
    };
    let is_remainder = |whole: u64| moduli().any(|modulus| (whole % modulus) as f64 == seed);
    let reversed: String = (time as u64).to_string().chars().rev().collect();
    let is_reversal = (4..=reversed.len()).any(|digits| reversed[..digits].parse() == Ok(seed));
    // A simulation starts at a round time, so many of its parts are small numbers or powers of two.
    seed >= 100.0
        && !(seed as u64).is_power_of_two()
        && (is_reversal || [1.0, 1e3, 1e6].into_iter().any(|scale| is_remainder((time * scale) as u64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_the_time_differ_from_favourite_constants() {
        let time = 946_684_800.0;
        for part in [800, 84_800, 946_684_800 % 65_536, 8486, 946_684_800_000_u64 % 2_147_483_647] {
            assert!(is_part_of(time, part as f64), "{part}");
        }
        for constant in (0..=500).chain([1000, 1024, 1234, 1337, 2024, 12_345, 123_456]) {
            assert!(!is_part_of(time, constant.into()), "{constant}");
        }
    }
}
