//! Arithmetic on numbers that people wrote as decimals. Binary fractions would turn 0.07 × 100 into 7.000000000000001.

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

/// The integer part of a quotient that may have fallen short of it, as 0.3 / 0.1 does.
pub fn floor(quotient: f64) -> f64 {
    (quotient + ROUNDING_ERROR).floor()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_stay_decimals() {
        assert_eq!([product(0.07, 100.0), product(1.1, 100.0), product(3.0, 0.1)], [7.0, 110.0, 0.3]);
        assert_eq!(product(1.0 / 3.0, 1000.0), 1.0 / 3.0 * 1000.0);
        assert_eq!([floor(0.3 / 0.1), floor(0.299 / 0.1), floor(-0.01 / 0.1)], [3.0, 2.0, -1.0]);
        assert!(is_close(0.1 + 0.2, 0.3) && is_close(0.0, 0.0) && !is_close(1e-12, 2e-12));
    }
}
