//! Sizes, durations, rates and shares as users write them: one parser for options, configuration files and
//! scripts, and the texts that show them. Errors name the value. Pure.

pub mod fields;
mod rates;

use std::fmt::Display;
use std::time::Duration;

pub use rates::rate;
pub use rates::rate_unit;

/// Splits a text into the number at its beginning and the rest, both without spaces around them.
fn split(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    Some((number.parse().ok()?, rest.trim()))
}

/// Parses `1000000`, `512k`, `64MB` or `1.5GiB` as bytes. MB is a million bytes; M and MiB are 2^20.
pub fn size(text: &str) -> Result<u64, String> {
    let error = || format!("`{text}` is not a size such as 1000000, 512k, 64MB or 1GiB");
    let (number, unit) = split(text).ok_or_else(error)?;
    let factor: u64 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" | "byte" | "bytes" => 1,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        "t" | "tib" => 1 << 40,
        _ => return Err(error()),
    };
    let bytes = number * factor as f64;
    if bytes < 1.0 || bytes > 2f64.powi(53) {
        return Err(format!("the size `{text}` is not between 1 byte and 2^53"));
    }
    Ok(bytes.round() as u64)
}

/// Parses a size, or `0` for no limit.
pub fn size_limit(text: &str) -> Result<u64, String> {
    if text == "0" { Ok(0) } else { size(text) }
}

/// Parses `60`, `250us`, `1.5s`, `1m30s` or `2 hours`. A number without a unit is seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    Duration::try_from_secs_f64(seconds(text)?).map_err(|_| not_a_duration(text))
}

fn not_a_duration(text: &str) -> String {
    format!("`{text}` is not a duration such as 60s, 500ms, 1m30s or 2h")
}

/// Like [`duration`], but keeps fractions of a nanosecond.
pub(crate) fn seconds(text: &str) -> Result<f64, String> {
    let error = || not_a_duration(text);
    let mut rest = text.trim();
    if let Ok(seconds) = rest.parse::<f64>() {
        return Ok(seconds);
    }
    if rest.is_empty() {
        return Err(error());
    }
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let (number, behind) = split(rest).ok_or_else(error)?;
        let end = behind.find(|c: char| !c.is_alphabetic()).unwrap_or(behind.len());
        seconds += number * unit_seconds(&behind[..end]).ok_or_else(error)?;
        rest = behind[end..].trim_start();
    }
    Ok(seconds)
}

/// Refuses a whole number as the delay of a packet: a user who writes `20` means 20 ms, and [`duration`] reads
/// 20 s. Recorded command lines have such numbers, so that [`duration`] accepts them.
pub fn check_delay_unit(text: &str) -> Result<(), String> {
    let text = text.trim();
    match text.parse::<f64>() {
        Ok(number) if number >= 1.0 => Err(format!("`{text}` has no unit: write {text}ms or {text}s")),
        _ => Ok(()),
    }
}

/// Refuses `1` as a share of the packets. It's the only whole number that passes for both a fraction and a percentage.
pub fn check_share_unit(text: &str) -> Result<(), String> {
    if text.trim() == "1" { Err("`1` is ambiguous: write 1% or 100%".to_owned()) } else { Ok(()) }
}

/// Parses a duration that is longer than zero.
pub fn positive_duration(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err(format!("the duration `{text}` must be more than 0")),
        duration => Ok(duration),
    }
}

/// Returns the seconds of a unit of time, which may be in upper or lower case.
pub fn unit_seconds(unit: &str) -> Option<f64> {
    Some(match unit.to_lowercase().as_str() {
        "ns" | "nsec" | "nanosecond" | "nanoseconds" => 1e-9,
        // The micro sign and the Greek letter look the same.
        "us" | "\u{b5}s" | "\u{3bc}s" | "usec" | "usecs" | "microsecond" | "microseconds" => 1e-6,
        "ms" | "msec" | "msecs" | "millisecond" | "milliseconds" => 0.001,
        "s" | "sec" | "secs" | "second" | "seconds" => 1.0,
        "m" | "min" | "mins" | "minute" | "minutes" => 60.0,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3600.0,
        "d" | "day" | "days" => 86_400.0,
        "w" | "week" | "weeks" => 604_800.0,
        _ => return None,
    })
}

/// Parses `1%` or `0.01` as a number from 0 to 1.
pub fn share(text: &str) -> Result<f64, String> {
    let error = || format!("`{text}` is not a fraction such as 1% or 0.01");
    let (number, percent) = match text.trim().strip_suffix('%') {
        Some(number) => (number.trim(), true),
        None => (text.trim(), false),
    };
    let number: f64 = number.parse().map_err(|_| error())?;
    let value = if percent { number / 100.0 } else { number };
    if (0.0..=1.0).contains(&value) {
        Ok(value)
    } else {
        Err(format!("the share `{text}` must be between 0 and 1 (0% and 100%)"))
    }
}

/// Formats a size for users, rounded: `512 B`, `1.5 MB`.
pub fn size_text(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["kB", "MB", "GB", "TB"];
    if bytes < 1000 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1e3;
    let mut unit = 0;
    while value >= 999.95 && unit + 1 < UNITS.len() {
        value /= 1e3;
        unit += 1;
    }
    format!("{value:.1} {}", UNITS[unit])
}

/// Formats a count with a noun whose plural ends in `s`: `1 run`, `2 runs`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    if count == "1" { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// Formats a size and the limit that it exceeds: rounded, or in bytes if both would look the same.
pub fn size_and_limit_text(bytes: u64, limit: u64) -> (String, String) {
    match (size_text(bytes), size_text(limit)) {
        (same, other) if same == other => (format!("{bytes} bytes"), format!("{limit} bytes")),
        texts => texts,
    }
}

/// Formats a duration in seconds without rounding, for a command line: `1.86s`.
pub fn duration_text(duration: Duration) -> String {
    let fraction = format!("{:09}", duration.subsec_nanos());
    match fraction.trim_end_matches('0') {
        "" => format!("{}s", duration.as_secs()),
        digits => format!("{}.{digits}s", duration.as_secs()),
    }
}

/// Formats a duration in the greatest unit that gives at least 1, rounded to three decimals: `20ms`, `1.5s`.
pub fn short_duration_text(duration: Duration) -> String {
    let nanoseconds = duration.as_nanos() as f64;
    let (value, unit) = match nanoseconds {
        n if n >= 1e9 => (n / 1e9, "s"),
        n if n >= 1e6 || n == 0.0 => (n / 1e6, "ms"),
        n if n >= 1e3 => (n / 1e3, "us"),
        n => (n, "ns"),
    };
    format!("{}{unit}", (value * 1000.0).round() / 1000.0)
}

/// Formats a rate: `10Mbps`.
pub fn rate_text(bits_per_second: u64) -> String {
    let bits = bits_per_second as f64;
    let (value, unit) = match bits {
        b if b >= 1e9 => (b / 1e9, "Gbps"),
        b if b >= 1e6 => (b / 1e6, "Mbps"),
        b if b >= 1e3 => (b / 1e3, "kbps"),
        b => (b, "bps"),
    };
    format!("{}{unit}", (value * 1000.0).round() / 1000.0)
}

/// The same without rounding, for a text that repeats a run.
pub fn exact_rate_text(bits_per_second: u64) -> String {
    let text = rate_text(bits_per_second);
    if rate(&text) == Ok(bits_per_second) { text } else { format!("{bits_per_second}bps") }
}

/// Formats a share: `1%`.
pub fn share_text(share: f64) -> String {
    format!("{}%", (share * 1e7).round() / 1e5)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 21].map(|count| counted(count, "run")), ["0 runs", "1 run", "21 runs"]);
    }

    #[test]
    fn durations() {
        let ok = |text| duration(text).unwrap_or_else(|_| panic!("{text}"));
        assert_eq!(ok("60"), Duration::from_secs(60));
        assert_eq!(ok("60s"), Duration::from_secs(60));
        assert_eq!(ok("1.5"), Duration::from_millis(1500));
        assert_eq!(ok("1e3"), Duration::from_secs(1000));
        assert_eq!(ok("500ms"), Duration::from_millis(500));
        assert_eq!(ok("20us"), Duration::from_micros(20));
        assert_eq!(ok(" 20 µs "), Duration::from_micros(20));
        assert_eq!(ok("7ns"), Duration::from_nanos(7));
        assert_eq!(ok("1m30s"), Duration::from_secs(90));
        assert_eq!(ok("1 hour 30 min"), Duration::from_secs(5400));
        assert_eq!(ok("2h"), Duration::from_secs(7200));
        assert_eq!(ok("7d"), Duration::from_secs(7 * 86_400));
        assert_eq!(ok("1 day"), Duration::from_secs(86_400));
        for bad in [
            "", " ", "s", "ms", "-1", "-1ms", "-5s", "soon", "nan", "inf", "1 banana", "1s2", "1..s",
            "1.2.3s",
        ] {
            assert!(duration(bad).unwrap_err().contains(&format!("`{bad}`")), "{bad}");
        }
        assert_eq!((ok("5 \u{3bc}s"), ok("3 msec")), (Duration::from_micros(5), Duration::from_millis(3)));
        assert_eq!((check_delay_unit("0.02"), check_delay_unit("20 ms")), (Ok(()), Ok(())));
        assert_eq!(check_delay_unit("20").unwrap_err(), "`20` has no unit: write 20ms or 20s");
        assert_eq!(positive_duration("0s").unwrap_err(), "the duration `0s` must be more than 0");
        assert_eq!(positive_duration("1s"), Ok(Duration::from_secs(1)));
    }

    #[test]
    fn sizes() {
        assert_eq!(size("1000000"), Ok(1_000_000));
        assert_eq!(size("512k"), Ok(524_288));
        assert_eq!(size("64MB"), Ok(64_000_000));
        assert_eq!(size("64 MiB"), Ok(67_108_864));
        assert_eq!(size("1.5GiB"), Ok(1_610_612_736));
        for bad in ["", "MB", "-1", "1XB", "0", "1e400", "99999999999GB"] {
            assert!(size(bad).unwrap_err().contains(&format!("`{bad}`")), "{bad}");
        }
        assert_eq!((size_limit("0"), size_limit("1k")), (Ok(0), Ok(1024)));
    }

    #[test]
    fn shares() {
        assert_eq!(share(" 1% "), Ok(0.01));
        assert_eq!(share("0.25"), Ok(0.25));
        for bad in ["", "101%", "-1%", "1.01", "nan", "%"] {
            assert!(share(bad).unwrap_err().contains(&format!("`{bad}`")), "{bad}");
        }
    }

    #[test]
    fn texts_are_parsed_back() {
        for text in ["20ms", "1.5s", "250us", "7ns", "0ms"] {
            assert_eq!(short_duration_text(duration(text).unwrap()), text);
        }
        for text in ["10Mbps", "512kbps", "1.5Gbps", "9bps"] {
            assert_eq!(rate_text(rate(text).unwrap()), text);
        }
        assert_eq!(share_text(0.015), "1.5%");
        assert_eq!(
            duration(&duration_text(Duration::from_millis(90_500))),
            Ok(Duration::from_millis(90_500))
        );
        assert_eq!(duration_text(Duration::from_millis(1860)), "1.86s");
        assert_eq!(duration_text(Duration::from_secs(60)), "60s");
    }

    #[test]
    fn sizes_for_users() {
        assert_eq!(size_text(999), "999 B");
        assert_eq!(size_text(1500), "1.5 kB");
        assert_eq!(size_text(999_999), "1.0 MB");
        assert_eq!(size_text(2_000_000_000), "2.0 GB");
        let texts = |bytes, limit| {
            let (bytes, limit) = size_and_limit_text(bytes, limit);
            format!("{bytes} > {limit}")
        };
        assert_eq!(texts(70_000_000, 64 << 20), "70.0 MB > 67.1 MB");
        assert_eq!(texts((64 << 20) + 1, 64 << 20), "67108865 bytes > 67108864 bytes");
    }
}
