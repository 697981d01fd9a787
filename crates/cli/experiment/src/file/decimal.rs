//! Arithmetic on numbers that people wrote as decimals. Binary fractions would turn 0.07 × 100 into 7.000000000000001.

use splay_reporters::across_runs::CLOCK_STEP;

/// Greatest relative difference between two computations of the same number.
pub const ROUNDING_ERROR: f64 = 1e-9;

/// Rounds to the 15 significant digits that every decimal keeps as a binary fraction.
pub fn rounded(value: f64) -> f64 {
    // The sum turns -0 into 0.
    format!("{value:.14e}").parse().unwrap_or(value) + 0.0
}

/// The product of two decimals. A value with more digits is no decimal, and is not rounded.
pub fn product(value: f64, factor: f64) -> f64 {
    if factor != 1.0 && rounded(value) == value { rounded(value * factor) } else { value * factor }
}

/// Whether two numbers differ by a rounding error at most.
pub fn is_close(one: f64, other: f64) -> bool {
    (one - other).abs() <= ROUNDING_ERROR * one.abs().max(other.abs())
}

/// The error that samples have if they are differences of clock readings, each of which was rounded.
///
/// Such a difference is a whole number of the clock's steps, or half of one, which few other numbers are unless they're round. So
/// other samples keep their exact comparison, however close they are.
#[derive(Debug, Clone, Copy)]
pub struct ClockError {
    /// The clock's step in the unit of the samples.
    step: f64,
}

fn is_round(sample: f64) -> bool {
    !sample.is_finite() || (sample * 1024.0).fract() == 0.0
}

fn is_in_steps(sample: f64, step: f64) -> bool {
    (2.0 * sample / step).fract() == 0.0
}

impl ClockError {
    pub fn of(samples: &[f64]) -> ClockError {
        // Differences converted to microseconds or milliseconds, and differences of readings in milliseconds.
        let mut steps = [1e6, 1e3, 1024.0].into_iter().map(|scale| scale * CLOCK_STEP);
        let fits = |step: &f64| samples.iter().all(|&sample| is_round(sample) || is_in_steps(sample, *step));
        ClockError { step: steps.find(fits).unwrap_or(CLOCK_STEP) }
    }

    /// Whether a sample would equal `exact` if the readings hadn't been rounded.
    pub fn is_same(self, sample: f64, exact: f64) -> bool {
        let distance = (sample - exact).abs();
        if is_round(sample) {
            return distance == 0.0;
        }
        // The clocks that start with the run only have the usual rounding errors.
        distance < 1e-10 && is_close(sample, exact)
            || distance <= 2.0 * self.step && is_in_steps(sample, self.step)
    }
}

/// The integer part of a quotient that may have fallen short of it, as 0.3 / 0.1 does.
pub fn floor(quotient: f64) -> f64 {
    (quotient + ROUNDING_ERROR).floor()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_of_clock_readings_equal_the_exact_time() {
        let reading = |nanoseconds: u64| {
            std::time::Duration::from_nanos(946_684_800_000_000_000 + nanoseconds).as_secs_f64()
        };
        let units: [(fn(f64, f64) -> f64, f64); 5] = [
            (|sent, arrived| arrived - sent, 0.1),
            (|sent, arrived| (arrived - sent) / 2.0, 0.05),
            (|sent, arrived| (arrived - sent) * 1e3, 100.0),
            (|sent, arrived| (arrived - sent) * 1e6, 1e5),
            (|sent, arrived| arrived * 1e3 - sent * 1e3, 100.0),
        ];
        for (delay, exact) in units {
            let starts = (0..1000).map(|number| number * 987_654_321);
            let delays =
                Vec::from_iter(starts.map(|start| delay(reading(start), reading(start + 100_000_000))));
            let error = ClockError::of(&delays);
            assert!(delays.iter().any(|delay| *delay != exact));
            assert!(delays.iter().all(|delay| error.is_same(*delay, exact)), "{exact}");
            assert!(delays.iter().all(|delay| !error.is_same(*delay, exact * 1.000_01)), "{exact}");
        }
        for (sample, exact) in [(0.0, 1e-7), (1.0, 1.000_000_1), (0.100_000_1, 0.1), (2e-12, 1e-12)] {
            assert!(!ClockError::of(&[sample]).is_same(sample, exact), "{sample}");
        }
    }

    #[test]
    fn decimals_stay_decimals() {
        assert_eq!([product(0.07, 100.0), product(1.1, 100.0), product(3.0, 0.1)], [7.0, 110.0, 0.3]);
        assert_eq!(product(1.0 / 3.0, 1000.0), 1.0 / 3.0 * 1000.0);
        assert_eq!([floor(0.3 / 0.1), floor(0.299 / 0.1), floor(-0.01 / 0.1)], [3.0, 2.0, -1.0]);
        assert!(is_close(0.1 + 0.2, 0.3) && is_close(0.0, 0.0) && !is_close(1e-12, 2e-12));
    }
}
