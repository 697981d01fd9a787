//! Times and lengths of periods in measurements of availability.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};

use splay_model::churn::exact_seconds;
use splay_model::quantity::duration;
use splay_model::table::{is_missing, number};

/// Units of numbers in a column of times.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum TimeUnit {
    Seconds(f64),
    /// Seconds. Numbers beyond the year 5000 are milli-, micro- or nanoseconds since 1970.
    ByMagnitude,
}

/// Whether a number may be a date: days since 1900, as in spreadsheets, or since the year 0, as in MATLAB.
pub(super) fn is_day_number(cell: &str) -> bool {
    number(cell)
        .is_some_and(|days| (20_000.0..80_000.0).contains(&days) || (700_000.0..800_000.0).contains(&days))
}

/// The unit of a column without one in its heading. Spreadsheets may save dates, times of day and periods as
/// days, and MATLAB too.
pub(super) fn guessed_unit<'a>(cells: impl Iterator<Item = &'a str>) -> Result<TimeUnit, &'static str> {
    let (mut digits, mut whole_seconds, mut like_dates) = (0, true, true);
    for cell in cells.filter(|cell| !is_missing(cell)) {
        let Some(days) = number(cell).filter(|&days| days < 1e6) else { return Ok(TimeUnit::ByMagnitude) };
        like_dates &= is_day_number(cell);
        // An exponent moves the point.
        let fraction =
            cell.split(['.', ',']).nth(1).filter(|_| !cell.contains(['e', 'E'])).unwrap_or_default();
        let fraction = fraction.trim_end_matches('0');
        digits = digits.max(fraction.len());
        let seconds = days * 86_400.0;
        whole_seconds &= (seconds - seconds.round()).abs() < 0.01;
    }
    // Measured seconds with so many decimals are no multiples of 1/86400.
    match digits {
        7.. if whole_seconds => Ok(TimeUnit::Seconds(86_400.0)),
        5..=6 if like_dates => Err(
            "may be a number of days, as spreadsheets save dates, or of seconds: call the column `time (days)` or `time (s)`",
        ),
        _ => Ok(TimeUnit::ByMagnitude),
    }
}

/// Parses a time.
pub(super) fn time(field: &str, unit: TimeUnit) -> Result<Duration, String> {
    if let Ok(number) = exact_seconds(field) {
        let factor = match (unit, number.as_secs()) {
            (TimeUnit::Seconds(factor), _) => factor,
            (_, 0..100_000_000_000) => 1.0,
            (_, 100_000_000_000..100_000_000_000_000) => 1e-3,
            (_, 100_000_000_000_000..100_000_000_000_000_000) => 1e-6,
            _ => 1e-9,
        };
        let scaled = match factor {
            1.0 => Some(number),
            f if f < 1.0 => Some(number / (1.0 / f).round() as u32),
            // Days have more decimals than microseconds.
            f => splay_model::table::number(field)
                .and_then(|number| Duration::try_from_secs_f64(number * f).ok()),
        };
        return scaled.ok_or_else(|| format!("`{field}` is too late"));
    }
    let date = field.parse::<Timestamp>().ok().or_else(|| {
        let date: DateTime = field.parse().ok().or_else(|| local_date(field))?;
        Some(date.to_zoned(jiff::tz::TimeZone::UTC).ok()?.timestamp())
    });
    match date.map(|date| u64::try_from(date.as_microsecond())) {
        Some(Ok(micros)) => Ok(Duration::from_micros(micros)),
        Some(Err(_)) => Err(format!("`{field}` is before 1970")),
        None => {
            Err(format!("`{field}` is not a time in seconds such as 100 or 0.25, or as 2026-03-01 18:30:00"))
        }
    }
}

/// Parses `01.03.2026 18:30` and `2026/03/01 18:30`. Other dates with slashes have no order that is the same everywhere.
fn local_date(field: &str) -> Option<DateTime> {
    let (date, time) = field.split_once(' ').unwrap_or((field, "00:00"));
    if date.find('/') == Some(4) {
        return format!("{}T{time}", date.replace('/', "-")).parse().ok();
    }
    let mut parts = date.split('.');
    let (day, month, year) = (parts.next()?, parts.next()?, parts.next().filter(|year| year.len() == 4)?);
    let time = if time.find(':') == Some(1) { format!("0{time}") } else { time.to_owned() };
    format!("{year}-{month:0>2}-{day:0>2}T{time}").parse().ok()
}

/// Parses the length of a period: `90`, `90 min`, `1m30s` or `00:01:30`.
pub(super) fn length(field: &str, unit: Option<f64>) -> Result<Duration, String> {
    if let Some(number) = number(field) {
        let seconds = Duration::try_from_secs_f64(number * unit.unwrap_or(1.0));
        return seconds.map_err(|_| format!("`{field}` is not the length of a period"));
    }
    let parts: Option<Vec<f64>> = field.split(':').map(number).collect();
    match parts.as_deref() {
        Some([hours, minutes]) => Ok(Duration::from_secs_f64((hours * 3600.0 + minutes * 60.0).max(0.0))),
        Some([hours, minutes, seconds]) => {
            Ok(Duration::from_secs_f64((hours * 3600.0 + minutes * 60.0 + seconds).max(0.0)))
        }
        // `PT20M`, as ISO 8601 writes it.
        _ => match field.parse::<SignedDuration>().ok().and_then(|length| Duration::try_from(length).ok()) {
            Some(length) if field.starts_with('P') => Ok(length),
            _ => duration(field),
        },
    }
}
