//! Rates: one parser of units for options, configuration files, fault scripts and topologies. Pure.

use super::split;

/// The units that errors list.
const ACCEPTED: &str = "bps, kbps, Mbps or Gbps for bits, kB/s, MB/s or MiB/s for bytes";

/// Parses `10Mbps`, `512 kbit/s`, `100 Mbit`, `125MBps` or `1 MB/s` as bits per second.
pub fn rate(text: &str) -> Result<u64, String> {
    let error = || format!("`{text}` is not a rate such as 10Mbps or 125MB/s (units: {ACCEPTED})");
    let (number, unit) = split(text).ok_or_else(error)?;
    let bits = (number * rate_unit(unit).ok_or_else(error)?).round();
    if !(1.0..=1e15).contains(&bits) {
        return Err(format!("the rate `{text}` is not between 1bps and 1000000Gbps"));
    }
    Ok(bits as u64)
}

/// Returns the bits per second of a unit. Factors are powers of 1000, or of 1024 in `KiB/s`. `B` is a byte and `b` a
/// bit, so `MBps` is eight times `Mbps`. `MBPS`, in which the letter says nothing, is no unit.
pub fn rate_unit(unit: &str) -> Option<f64> {
    const PER_SECOND: [&str; 7] = [" per second", " per sec", "/second", "/sec", "/s", " ps", "ps"];
    const WORDS: [(&str, f64); 6] =
        [("bytes", 8.0), ("byte", 8.0), ("octets", 8.0), ("octet", 8.0), ("bits", 1.0), ("bit", 1.0)];
    let lower = unit.to_ascii_lowercase();
    let amount = PER_SECOND.iter().find_map(|end| lower.strip_suffix(end));
    let (amount, has_time) = (unit[..amount.unwrap_or(&lower).len()].trim_end(), amount.is_some());
    let lower = amount.to_ascii_lowercase();
    let word = WORDS.iter().find_map(|(word, bits)| Some((lower.strip_suffix(word)?, *bits)));
    let (prefix, bits) = match word {
        // `100 Mbit` is a rate, and `100 MByte` a size.
        Some((_, 8.0)) if !has_time => return None,
        Some(found) => found,
        None if !has_time || unit.ends_with("PS") => return None,
        None => (lower.strip_suffix('b')?, if amount.ends_with('B') { 8.0 } else { 1.0 }),
    };
    let factor = match prefix.trim_end() {
        "" => 1.0,
        "k" | "kilo" => 1e3,
        "m" | "mega" => 1e6,
        "g" | "giga" => 1e9,
        "t" | "tera" => 1e12,
        "ki" | "kibi" => 1024.0,
        "mi" | "mebi" => 1_048_576.0,
        "gi" | "gibi" => 1_073_741_824.0,
        "ti" | "tebi" => 1_099_511_627_776.0,
        _ => return None,
    };
    Some(factor * bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_and_bytes_are_told_apart() {
        for (bits, texts) in [
            (
                80_000_000,
                &[
                    "10MBps",
                    "10 MB/s",
                    "10MB/sec",
                    "10 MBytes/sec",
                    "10 megabytes per second",
                    "10000 KBps",
                    "10000kB/s",
                ][..],
            ),
            (
                10_000_000,
                &[
                    "10Mbps",
                    "10mbps",
                    "10 Mb/s",
                    "10Mb/sec",
                    "10 Mbit/s",
                    "10Mbits/sec",
                    "10 Mbit",
                    "10 Megabits",
                    "10000 Kbps",
                ],
            ),
            (8192, &["1KiB/s", "1 KiBps", "8 Kibit/s", "1024 Bps", "8192 bits per second", "8192b/s"]),
            (1_500_000_000, &["1.5Gbps", "187.5 MB/s"]),
        ] {
            texts.iter().for_each(|text| assert_eq!(rate(text), Ok(bits), "{text}"));
        }
    }

    #[test]
    fn other_units_are_refused() {
        for bad in [
            "",
            "10",
            "0bps",
            "10MB",
            "10 MByte",
            "10MBPS",
            "10M",
            "10 xbps",
            "10Mbpm",
            "1e9bps",
            "99999999Gbps",
            "10ps",
            "10 µs",
        ] {
            assert!(rate(bad).unwrap_err().contains(&format!("`{bad}`")), "{bad}");
        }
        assert!(rate("10MB").unwrap_err().contains("MB/s"));
    }
}
