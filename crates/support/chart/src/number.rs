//! Formats the numbers of tables, messages and axes.

use crate::prefix::prefix_of;

/// Significant digits of a value whose precision is unknown.
const DEFAULT_DIGITS: i32 = 4;

/// Significant digits of a mean on which all runs agree.
const CERTAIN_DIGITS: i32 = 6;

/// Significant digits of a margin.
const MARGIN_DIGITS: i32 = 2;

/// A decimal with at most this many significant digits is taken for exact, and keeps all of them.
const EXACT_DIGITS: i32 = 8;

/// Significant digits above the rounding errors of sums of floating-point numbers.
const RELIABLE_DIGITS: i32 = 12;

/// Significant digits that tell all floating-point numbers apart.
const ALL_DIGITS: i32 = 17;

/// Powers of ten of the numbers that are written without an exponent.
const PLAIN_POWERS: std::ops::RangeInclusive<i32> = -7..=14;

/// A number with four significant digits. A short decimal such as 0.99996 keeps all its digits.
pub fn number(value: f64) -> String {
    with_digits(value, DEFAULT_DIGITS)
}

/// A mean and its margin. The margin has two significant digits, and the mean ends at the same decimal place. Without a
/// margin, the second text is empty.
pub fn with_margin(mean: f64, margin: Option<f64>) -> (String, String) {
    let Some(margin) = margin else { return (number(mean), String::new()) };
    if !mean.is_finite() || !margin.is_finite() {
        return (number(mean), number(margin));
    }
    if margin <= mean.abs() * 10_f64.powi(-RELIABLE_DIGITS) {
        return (with_digits(mean, CERTAIN_DIGITS), "0".to_owned());
    }
    let last_place = power_of(rounded(margin, MARGIN_DIGITS)) - (MARGIN_DIGITS - 1);
    let is_plain = PLAIN_POWERS.contains(&power_of(mean.abs().max(margin)));
    let text = |value: f64| {
        let unit = 10_f64.powi(last_place);
        // The sum turns -0 into 0.
        let value = (value / unit).round() * unit + 0.0;
        if is_plain {
            format!("{value:.*}", (-last_place).max(0) as usize)
        } else if value == 0.0 {
            "0".to_owned()
        } else {
            format!("{value:.*e}", (power_of(value) - last_place).max(0) as usize)
        }
    };
    (text(mean), text(margin))
}

/// The same for the summary, which scripts read: each has four significant digits, without zeros at the end. The mean has more
/// if its interval leaves them certain.
pub fn in_detail(mean: f64, margin: Option<f64>) -> (String, String) {
    match margin {
        Some(margin) if margin.is_finite() && margin > mean.abs() * 10_f64.powi(-RELIABLE_DIGITS) => {
            let certain_digits = power_of(mean) - power_of(margin) + 1;
            (shortest(mean, certain_digits.max(DEFAULT_DIGITS)), shortest(margin, DEFAULT_DIGITS))
        }
        _ => with_margin(mean, margin),
    }
}

/// Labels of the ticks of an axis, which are different and sorted. Each is far nearer to its tick than to the next one.
/// With a `unit`, each label has its own prefix, which suits logarithmic axes too.
pub fn tick_labels(ticks: &[f64], unit: Option<&str>) -> Vec<String> {
    let label = |(at, &tick): (usize, &f64)| {
        let neighbours = [at.checked_sub(1), Some(at + 1)].into_iter().filter_map(|other| ticks.get(other?));
        let gap = neighbours.map(|other| (other - tick).abs()).reduce(f64::min);
        let is_near =
            |digits: &i32| gap.is_none_or(|gap| (rounded(tick, *digits) - tick).abs() <= gap / 1000.0);
        let digits = (DEFAULT_DIGITS..ALL_DIGITS).find(is_near).unwrap_or(ALL_DIGITS);
        match unit {
            Some(unit) => {
                let (prefix, factor) = prefix_of(rounded(tick, digits));
                format!("{} {prefix}{unit}", shortest(tick / factor, digits))
            }
            None if gap.is_none() => number(tick),
            None => shortest(tick, digits),
        }
    };
    ticks.iter().enumerate().map(label).collect()
}

fn with_digits(value: f64, digits: i32) -> String {
    if !value.is_finite() {
        return value.to_string();
    }
    if rounded(value, EXACT_DIGITS) == rounded(value, RELIABLE_DIGITS) {
        return shortest(value, EXACT_DIGITS);
    }
    // A fraction or a percentage that is almost whole must not read as whole.
    let is_whole = |digits: i32| [1.0, 100.0].contains(&rounded(value, digits));
    if is_whole(digits) {
        let first_different = (digits..RELIABLE_DIGITS).find(|digits| !is_whole(*digits));
        return shortest(value, first_different.map_or(RELIABLE_DIGITS, |digits| digits + 1));
    }
    shortest(value, digits)
}

/// A value with at most these significant digits, and without zeros at the end. Digits before the point are all kept.
fn shortest(value: f64, digits: i32) -> String {
    let power = power_of(value);
    if PLAIN_POWERS.contains(&power) {
        (rounded(value, digits.max(power + 1)) + 0.0).to_string()
    } else {
        format!("{:e}", rounded(value, digits))
    }
}

/// Rounds to significant digits, in decimal.
fn rounded(value: f64, digits: i32) -> f64 {
    format!("{value:.*e}", digits as usize - 1).parse().unwrap_or(value)
}

/// The power of ten of the first digit; 0 for 0.
fn power_of(value: f64) -> i32 {
    let text = format!("{value:.*e}", RELIABLE_DIGITS as usize);
    text.rsplit_once('e').and_then(|(_, power)| power.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_has_four_digits_and_all_that_are_certain() {
        for (mean, margin, expected) in [
            (0.023_626_4, 0.002_543_18, "0.02363 0.002543"),
            (0.999_961_3, 0.000_021_963, "0.99996 0.00002196"),
            (0.040_000_04, 0.000_000_568, "0.04 0.000000568"),
            (0.999_999, 0.0, "0.999999 0"),
        ] {
            let (mean, margin) = in_detail(mean, Some(margin));
            assert_eq!(format!("{mean} {margin}"), expected);
        }
    }

    #[test]
    fn numbers_keep_four_digits_or_all_of_a_short_decimal() {
        for (value, text) in [
            (1.0 / 81.0, "0.01235"),
            (100_000.0 / 3.0, "33333"),
            (0.1 + 0.2, "0.3"),
            (100.0, "100"),
            (-0.0, "0"),
            (0.999_96, "0.99996"),
            (1000.04, "1000.04"),
            (123_456_789_012.0, "123456789012"),
            (1.0 - 1.0 / 30_000.0, "0.999967"),
            (100.0 - 1.0 / 30_000.0, "99.999967"),
            (2.5e-15, "2.5e-15"),
            (-1e300, "-1e300"),
            (f64::NAN, "NaN"),
        ] {
            assert_eq!(number(value), text);
        }
    }

    #[test]
    fn a_mean_has_the_digits_that_its_margin_justifies() {
        for (mean, margin, text) in [
            (3.0, 1.963, "3.0 2.0"),
            (0.999_961_2, 0.000_004_31, "0.9999612 0.0000043"),
            (12_345.6, 1234.0, "12300 1200"),
            (5.4321, 0.0996, "5.43 0.10"),
            (-0.001, 0.5, "0.00 0.50"),
            (0.999_999, 0.0, "0.999999 0"),
            (8.0 / 3.0, 1e-16, "2.66667 0"),
            (0.0, 0.0, "0 0"),
            (1.2348e-12, 2.1e-14, "1.235e-12 2.1e-14"),
        ] {
            let (mean, margin) = with_margin(mean, Some(margin));
            assert_eq!(format!("{mean} {margin}"), text);
        }
        assert_eq!(with_margin(7.0, None), ("7".to_owned(), String::new()));
    }

    #[test]
    fn labels_of_ticks_differ() {
        assert_eq!(tick_labels(&[0.9999, 0.999_92, 0.999_94], None), ["0.9999", "0.99992", "0.99994"]);
        assert_eq!(tick_labels(&[1e9, 1e9 + 0.001], None), ["1000000000", "1000000000.001"]);
        assert_eq!(tick_labels(&[0.1 + 0.2, 1.0 / 1.5, 1024.0], None), ["0.3", "0.6667", "1024"]);
        assert_eq!(tick_labels(&[0.0, 2e-13], None), ["0", "2e-13"]);
    }

    #[test]
    fn ticks_with_a_unit_have_prefixes() {
        let labels = |ticks: &[f64], unit| tick_labels(ticks, Some(unit)).join(", ");
        assert_eq!(labels(&[0.0, 6e8, 1.2e9], "B"), "0 B, 600 MB, 1.2 GB");
        assert_eq!(
            labels(&[-2e3, 0.5, 999.0, 1e3, 5e7], "bit/s"),
            "-2 kbit/s, 0.5 bit/s, 999 bit/s, 1 kbit/s, 50 Mbit/s"
        );
        assert_eq!(labels(&[131_072.0, 999_999.999_999], "B"), "131.1 kB, 1 MB");
        assert_eq!(labels(&[1e9, 1e9 + 1.0], "B"), "1 GB, 1.000000001 GB");
        assert_eq!(labels(&[2.5e18], "B/s"), "2500 PB/s");
    }
}
