//! Instants as users write them: one parser for options and files. Pure.

use jiff::civil::{DateTime, Time};
use jiff::{Timestamp, ZonedDateTime};

use splay_model::quantity::duration;

/// Smaller numbers would be seconds of the last century: they are a year, a date or a time of day without its signs.
const LEAST_SECONDS: f64 = 1e9;

/// Parses an instant as seconds since 1970: that number, `2026-03-01T18:30:00Z`, `2026-03-01 18:30` or `18:30:00` in
/// the time zone of `now`, or `+2h`. A time of day is the next one.
pub fn instant(text: &str, now: &ZonedDateTime) -> Result<f64, String> {
    let error =
        || format!("`{text}` is no instant such as 18:30:00, +2h, 2026-03-01 18:30 or 2026-03-01T18:30:00Z");
    if let Some(later) = text.strip_prefix('+') {
        let later = duration(later).map_err(|_| error())?;
        return Ok(seconds(now.timestamp()) + later.as_secs_f64());
    }
    parse(text, now, false).ok_or_else(error)
}

/// Parses an instant of the past. A time of day is the last one.
pub fn past_instant(text: &str, now: &ZonedDateTime) -> Result<f64, String> {
    parse(text, now, true).ok_or_else(|| {
        format!("`{text}` is no instant such as 18:30:00, 2026-03-01 18:30 or 2026-03-01T18:30:00Z")
    })
}

fn seconds(at: Timestamp) -> f64 {
    at.as_microsecond() as f64 / 1e6
}

fn parse(text: &str, now: &ZonedDateTime, past: bool) -> Option<f64> {
    if let Ok(number) = text.parse::<f64>() {
        return (LEAST_SECONDS..1e11).contains(&number).then_some(number);
    }
    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(seconds(at));
    }
    if let Ok(at) = text.parse::<ZonedDateTime>() {
        return Some(seconds(at.timestamp()));
    }
    let here = |at: DateTime| at.to_zoned_datetime(now.time_zone().clone()).ok();
    // As a time, jiff reads a date with a time too, and drops the date.
    if text.contains(':') && text.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte)) {
        let time: Time = text.parse().ok()?;
        let today = here(now.date().to_datetime(time))?;
        let day = if !past && today < *now {
            now.date().tomorrow().ok()?
        } else if past && today > *now {
            now.date().yesterday().ok()?
        } else {
            now.date()
        };
        return here(day.to_datetime(time)).map(|at| seconds(at.timestamp()));
    }
    // As a date and a time, it reads an unknown time zone too, and drops it.
    let at: DateTime = (!text.contains('[')).then(|| text.parse().ok())??;
    here(at).map(|at| seconds(at.timestamp()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants() {
        let now: ZonedDateTime = "2026-03-01T12:00:00+01:00[+01:00]".parse().unwrap();
        let read = |text| instant(text, &now).unwrap();
        assert_eq!(read("2026-03-01T18:30:00Z"), 1_772_389_800.0);
        assert_eq!(read("1772389800"), 1_772_389_800.0);
        assert_eq!(read("2026-03-01 19:30"), 1_772_389_800.0);
        assert_eq!(read("19:30:00"), 1_772_389_800.0);
        assert_eq!(read("11:30:00"), 1_772_389_800.0 + 16.0 * 3600.0);
        assert_eq!(read("+1h30m"), 1_772_389_800.0 - 7.5 * 3600.0 + 1.5 * 3600.0);
        assert!(instant("soon", &now).is_err() && instant("+soon", &now).is_err());
    }

    #[test]
    fn a_date_stays_with_its_time() {
        let now: ZonedDateTime = "2026-03-01T12:00:00+01:00[+01:00]".parse().unwrap();
        let read = |text| instant(text, &now).unwrap();
        let at = read("2030-03-01T17:30:00Z");
        for text in
            ["2030-03-01 18:30", "2030-03-01T18:30", "2030-03-01 18:30:00.0", "2030-03-01T12:30-05:00"]
        {
            assert_eq!(read(text), at, "{text}");
        }
        assert_eq!(read("2030-03-01"), at - 18.5 * 3600.0);
        assert_eq!(read("2030-07-01T18:30[Europe/Paris]"), read("2030-07-01T16:30Z"));
        // A year, a date or a time without its signs would be seconds after the beginning of 1970.
        for wrong in [
            "2030",
            "20300301",
            "1830",
            "18.30",
            "0",
            "1e400",
            "2030-03-01T18:30[Nowhere/At-all]",
            "2030-02-30",
        ] {
            assert!(instant(wrong, &now).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_time_of_day_in_the_past_is_the_last_one() {
        let now: ZonedDateTime = "2026-03-01T12:00:00+01:00[+01:00]".parse().unwrap();
        let ago = |text| (now.timestamp().as_second() as f64 - past_instant(text, &now).unwrap()) / 3600.0;
        assert_eq!((ago("11:30"), ago("18:30:00"), ago("2026-02-28 12:00")), (0.5, 17.5, 24.0));
        assert!(past_instant("+2h", &now).is_err());
    }
}
