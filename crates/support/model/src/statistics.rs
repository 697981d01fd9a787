//! Statistics that several reports share, so that all of them mean the same.

/// Sorts values for the functions below. Unlike their callers, this crate is optimised in the quick build.
pub fn sort(values: &mut [f64]) {
    values.sort_unstable_by(f64::total_cmp);
}

/// Returns the median of sorted values: for an even number, the mean of the middle two. `None`: there is no value.
pub fn median(sorted: &[f64]) -> Option<f64> {
    let middle = sorted.len() / 2;
    let upper = *sorted.get(middle)?;
    if sorted.len() % 2 == 1 {
        return Some(upper);
    }
    let lower = sorted[middle - 1];
    // Half of each, because the sum of two large values may not be finite.
    Some(if lower == upper { lower } else { lower / 2.0 + upper / 2.0 })
}

/// Returns the least of the sorted values that at least this share of them does not exceed (nearest rank). `None`: there is
/// no value.
pub fn percentile(sorted: &[f64], share: f64) -> Option<f64> {
    let rank = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(rank.clamp(1, sorted.len().max(1)) - 1).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_values_are_on_each_side() {
        for (values, expected) in
            [(&[][..], None), (&[7.0], Some(7.0)), (&[10.0, 20.0], Some(15.0)), (&[1.0, 2.0, 9.0], Some(2.0))]
        {
            assert_eq!(median(values), expected);
        }
        assert_eq!(median(&[f64::MAX, f64::MAX]), Some(f64::MAX));
        assert_eq!(median(&[0.1, 0.2, 0.3, 0.4]), Some(0.25));
    }

    #[test]
    fn percentiles_are_values() {
        let values: Vec<f64> = (1..=100).map(f64::from).collect();
        assert_eq!(
            [0.0, 0.9, 0.99, 1.0].map(|share| percentile(&values, share).unwrap()),
            [1.0, 90.0, 99.0, 100.0]
        );
        assert_eq!(percentile(&[], 0.5), None);
    }
}
