//! Dates, times and durations in cells.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};
use splay_model::churn::exact_seconds;
use splay_model::quantity::duration;

use super::cell::{number, thousands_advice, ungrouped};
use super::header::Word;
use super::{Column, TableError};

const DAY_SECONDS: f64 = 86_400.0;

/// Seconds since 1970 of the year 5000. Greater numbers are milli-, micro- or nanoseconds.
pub(crate) const MAX_SECONDS: u64 = 100_000_000_000;

/// Parses ISO 8601, `01.03.2026 18:30` and `2026/03/01 18:30`. Other dates with slashes have no agreed order.
fn date(cell: &str) -> Option<Timestamp> {
    let cell = cell.strip_suffix(" UTC").unwrap_or(cell);
    let (day, clock) = cell.split_once([' ', 'T', '_']).unwrap_or((cell, "00:00"));
    // G-NetTrack, which recorded many cellular traces, writes `2026.03.01_18.30.00`.
    let clock = if cell.contains('_') && !clock.contains(':') { &clock.replacen('.', ":", 2) } else { clock };
    let parts: Vec<&str> = day.split(['-', '/', '.']).collect();
    let [year, month, day] = match parts[..] {
        [year, month, day] if year.len() == 4 => [year, month, day],
        [day, month, year] if year.len() == 4 && cell.contains(&format!(".{year}")) => [year, month, day],
        _ => return None,
    };
    let padding = if clock.find(':') == Some(1) { "0" } else { "" };
    let text = format!("{year}-{month:0>2}-{day:0>2}T{padding}{clock}");
    let in_utc =
        || Some(text.parse::<DateTime>().ok()?.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp());
    text.parse().ok().or_else(in_utc)
}

/// Rewrites `20260301`, `202603011830` or `20260301183000` as ISO 8601.
pub(crate) fn expand_compact(cell: &str) -> Option<String> {
    let is_compact = [8, 12, 14].contains(&cell.len()) && cell.bytes().all(|byte| byte.is_ascii_digit());
    if !is_compact || !("1990".."2100").contains(&&cell[..4]) {
        return None;
    }
    let full = format!("{cell:0<14}");
    let [month, day, hours, minutes, seconds] = [4, 6, 8, 10, 12].map(|at| &full[at..at + 2]);
    Some(format!("{}-{month}-{day} {hours}:{minutes}:{seconds}", &full[..4]))
        .filter(|text| date(text).is_some())
}

/// Refuses small numbers under a header whose brackets have no known unit, such as `length (ticks)`.
pub(crate) fn check_unit(column: &Column<'_>, option: &str) -> Result<(), TableError> {
    let has_brackets = column.name.contains(['(', '[']);
    let is_known =
        column.header.unit.is_some() || column.header.has_word("min") || column.has_times_since_1970();
    if has_brackets && !is_known && column.most(|cell| number(cell).is_some()) {
        return Err(column
            .error(&column.rows[0], format!("has no known unit of time: add one, such as `{option} h`")));
    }
    Ok(())
}

/// Whether a cell has a date in any order, also one that [`time`] refuses.
pub(crate) fn is_date(cell: &str) -> bool {
    let day = cell.split([' ', 'T', '_']).next().unwrap_or_default();
    let parts = || day.split(['-', '/', '.']);
    parts().count() == 3
        && parts().all(|part| part.parse::<u16>().is_ok())
        && parts().any(|part| part.len() == 4)
}

/// Whether a cell has a date without a time of day.
pub(crate) fn is_day(cell: &str) -> bool {
    is_date(cell) && !cell.contains([':', '_'])
}

/// Whether a cell has hours and minutes.
pub(crate) fn is_clock(cell: &str) -> bool {
    (1..=2).contains(&cell.matches(':').count()) && cell.split(':').all(|part| number(part).is_some())
}

/// Seconds of the unit of some columns of times or durations; `None`: they show none.
///
/// Spreadsheets and MATLAB save dates, times of day and durations as days.
pub(crate) fn unit(column: &Column<'_>, related: &[&Column<'_>]) -> Result<Option<f64>, TableError> {
    let named = column.header.unit.or(column.header.has_word("min").then_some(60.0));
    let cells = || related.iter().flat_map(|column| column.values());
    let all = |fits: fn(f64) -> bool| cells().all(|cell| number(cell).is_some_and(fits));
    if named.is_some() || !all(|days| days < 1e6) {
        return Ok(named);
    }
    // Days since 1900, or since the year 0.
    let like_dates =
        all(|days| (20_000.0..80_000.0).contains(&days) || (700_000.0..800_000.0).contains(&days));
    let whole_seconds = all(|days| (days * DAY_SECONDS - (days * DAY_SECONDS).round()).abs() < 0.01);
    let fractions = cells()
        .filter(|cell| !cell.contains(['e', 'E']))
        .filter_map(|cell| Some(cell.rsplit_once(['.', ','])?.1));
    match fractions.map(|fraction| fraction.trim_end_matches('0').len()).max() {
        _ if like_dates && column.has(&[Word::Date]) => Ok(Some(DAY_SECONDS)),
        // Measured seconds with 7 decimals are no multiples of 1/86400.
        Some(7..) if whole_seconds => Ok(Some(DAY_SECONDS)),
        Some(5..=6) if like_dates => {
            let problem =
                "may have days, as spreadsheets save dates, or seconds: add `--unit days` or `--unit s`";
            Err(column.error(&column.rows[0], problem))
        }
        _ => Ok(None),
    }
}

/// Parses a time. A number without a unit is seconds, or a shorter unit if it is too great for them.
pub(crate) fn time(cell: &str, unit: Option<f64>) -> Result<Duration, String> {
    if let Ok(seconds) = exact_seconds(ungrouped(cell).as_deref().unwrap_or(cell)) {
        let divisor = match unit {
            Some(unit) if unit > 1.0 => return length(cell, Some(unit)),
            Some(unit) => (1.0 / unit).round() as u32,
            None => {
                let fits = |divisor: &u32| seconds.as_secs() / u64::from(*divisor) < MAX_SECONDS;
                [1, 1_000, 1_000_000].into_iter().find(fits).unwrap_or(1_000_000_000)
            }
        };
        return Ok(seconds / divisor);
    }
    let wrong = || {
        let advice = if is_date(cell) { "" } else { thousands_advice(cell) };
        format!("`{cell}` is not a time in seconds such as 100 or 0.25, or as 2026-03-01 18:30:00{advice}")
    };
    Duration::try_from(date(cell).ok_or_else(wrong)?.as_duration())
        .map_err(|_| format!("`{cell}` is before 1970"))
}

/// Parses a duration: `90`, `90 min`, `1m30s`, `00:01:30` or `PT20M`.
pub(crate) fn length(cell: &str, unit: Option<f64>) -> Result<Duration, String> {
    let parts: Option<Vec<f64>> = cell.split(':').map(number).collect();
    let seconds = match parts.as_deref() {
        Some([number]) => number * unit.unwrap_or(1.0),
        Some([hours, minutes]) => hours * 3600.0 + minutes * 60.0,
        Some([hours, minutes, seconds]) => hours * 3600.0 + minutes * 60.0 + seconds,
        _ => match cell.parse::<SignedDuration>() {
            Ok(length) if cell.starts_with('P') => length.as_secs_f64(),
            _ => duration(cell)?.as_secs_f64(),
        },
    };
    let length = Duration::try_from_secs_f64(seconds).ok().filter(|length| length.as_secs() < MAX_SECONDS);
    length.ok_or_else(|| format!("`{cell}` is negative or too long"))
}
