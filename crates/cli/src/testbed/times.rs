//! Parses and formats times for people.

use std::time::{Duration, SystemTime};

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

/// Seconds since 1970.
pub fn now() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

/// Formats a time relative to `now`: `3s ago`, `5m ago`, `in 2d03h`.
pub fn ago(at: f64, now: f64) -> String {
    match now - at {
        past if past >= 1.0 => format!("{} ago", span(past)),
        future if future <= -1.0 => format!("in {}", span(-future)),
        _ => "now".to_owned(),
    }
}

/// Formats a duration: `0.3s`, `45s`, `1m30s`, `2h05m`, `3d02h`. A negative one counts as 0.
pub fn span(seconds: f64) -> String {
    let seconds = seconds.max(0.0);
    let whole = seconds.round() as u64;
    match whole {
        0..=9 => format!("{seconds:.1}s"),
        10..=119 => format!("{whole}s"),
        120..=7199 => format!("{}m{:02}s", whole / 60, whole % 60),
        7200..=172_799 => format!("{}h{:02}m", whole / 3600, whole / 60 % 60),
        _ => format!("{}d{:02}h", whole / 86_400, whole / 3600 % 24),
    }
}

/// Formats a time in the user's time zone: `2026-03-01 18:30:00`.
pub fn local_time(at: f64) -> String {
    zoned(at).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Formats the time of a log line in the user's time zone: `18:30:00.123`.
pub fn log_time(at_us: u64) -> String {
    zoned(at_us as f64 / 1e6).strftime("%H:%M:%S%.3f").to_string()
}

fn zoned(at: f64) -> ZonedDateTime {
    let at = Timestamp::from_microsecond((at * 1e6) as i64).unwrap_or_default();
    at.to_zoned_datetime(TimeZone::system())
}

/// Parses a past time: how long ago (`5m`), seconds since 1970, `2026-03-01T18:30:00Z`, or in the user's time zone
/// `2026-03-01 18:30` and `18:30:00` (its last occurrence).
pub fn parse_past_time(text: &str) -> Result<f64, String> {
    match splay_model::quantity::duration(text) {
        Ok(ago) if ago < Duration::from_secs(1_000_000_000) => Ok(now() - ago.as_secs_f64()),
        _ => splay_protocol::instant::past_instant(text, &ZonedDateTime::now()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans() {
        let texts: Vec<String> = [-0.3, 0.34, 45.0, 150.0, 7505.0, 200_000.0].map(span).into();
        assert_eq!(texts, ["0.0s", "0.3s", "45s", "2m30s", "2h05m", "2d07h"]);
        assert_eq!(
            (ago(10.0, 70.0), ago(10.0, 10.0), ago(70.0, 10.0)),
            ("60s ago".into(), "now".into(), "in 60s".into())
        );
    }

    #[test]
    fn past_instants() {
        assert!((now() - parse_past_time("5m").unwrap() - 300.0).abs() < 5.0);
        for time in ["00:00:01", "23:59:59"] {
            assert!(parse_past_time(time).unwrap() <= now(), "{time}");
        }
    }
}
