//! Reads the changing rate of a link from a file.
//!
//! A file with one whole number on each line is in Mahimahi's format: each number is a millisecond at which a full-size packet
//! may pass. Any other file is a table with a column of times and a column of rates. A wrong guess at a unit
//! would be off by a factor of eight or a thousand, so a rate always has to state its unit.

use std::time::Duration;

use splay_model::faults::RateTrace;
use splay_model::quantity::{counted, rate_unit, short_duration_text};

use crate::table::cell::{is_missing, measured, number, thousands_advice};
use crate::table::header::Word;
use crate::table::{Column, Row, Table, TableError, time};

/// A table whose first time is later than this has dates, so its first row is the start.
const FIRST_DATE: Duration = Duration::from_secs(100_000_000);

const DAY: Duration = Duration::from_secs(86_400);

/// For a table, also says how it was read.
pub fn parse(text: &str) -> Result<(RateTrace, Option<String>), TableError> {
    let table = Table::read(text, None)?;
    let (trace, reading) = if table.rows.iter().all(|row| row.filled() == 1) {
        (RateTrace::of_deliveries(deliveries(&table)?), None)
    } else {
        let (steps, reading) = rates(&table)?;
        (RateTrace::of_rates(steps), Some(reading))
    };
    Ok((trace.map_err(|problem| table.rows[table.rows.len() - 1].error("trace", problem))?, reading))
}

fn deliveries(table: &Table<'_>) -> Result<Vec<(u64, u64)>, TableError> {
    const FORMS: &str =
        "a trace has either whole milliseconds, as in Mahimahi, or a column of times and one of rates";
    if let Some(title) = table.comments.iter().find(|row| row.filled() == 1 && unit_in(row.cell(0)).is_some())
    {
        return Err(title.error("column", format!("has rates without times: {FORMS}")));
    }
    let mut steps: Vec<(u64, u64)> = Vec::new();
    for row in &table.rows {
        let at = row.cell(0).parse().map_err(|_| row.error(format!("value `{}`", row.cell(0)), FORMS))?;
        match steps.last_mut() {
            Some((last, count)) if *last == at => *count += 1,
            Some((last, _)) if *last > at => {
                return Err(row.error("time", format!("goes backwards: {FORMS}")));
            }
            _ => steps.push((at, 1)),
        }
    }
    Ok(steps)
}

/// The bits per second of the unit in a header such as `Mbps`, `rate_kbps` or `Throughput (MB/s)`.
pub(crate) fn unit_in(header: &str) -> Option<f64> {
    let header = header.trim_end_matches([')', ']', ' ']).replace(" / ", "/").replace('_', " ");
    let starts = header.match_indices([' ', '(', '[', '.', '-']).map(|(at, _)| at + 1);
    let (start, unit) =
        [0].into_iter().chain(starts).find_map(|start| Some((start, rate_unit(&header[start..])?)))?;
    let has_factor =
        header[..start].contains(['(', '[']) && header[..start].trim_end().ends_with(char::is_numeric);
    (!has_factor).then_some(unit)
}

/// Splits a cell such as `1,5 Mbit/s` into its number and the bits per second of its unit.
fn rate_cell(cell: &str) -> Option<(f64, Option<f64>)> {
    if let Some(number) = number(cell) {
        return Some((number, None));
    }
    let (value, unit) = cell.split_at(cell.find(char::is_alphabetic)?);
    Some((number(value.trim())?, Some(rate_unit(unit)?)))
}

fn rates(table: &Table<'_>) -> Result<(Vec<(u64, u64)>, String), TableError> {
    // Cells such as `1 Mbps` are no values to the table, so it can't tell a header from them.
    let first = &table.rows[0];
    let is_time = |cell: &str| measured(cell).is_some() || time::is_date(cell) || time::is_clock(cell);
    let (names, rows) = if first.cells.iter().any(|cell| is_time(cell)) {
        (None, &table.rows[..])
    } else {
        (Some(first), &table.rows[1..])
    };
    let width = table.columns()?.len();
    let column = |index| Column::unnamed(index, rows).named(names.map_or("", |names| names.cell(index)));
    let has_unit = |cell: &str| rate_cell(cell).is_some_and(|(_, unit)| unit.is_some());
    let (of_rates, mut others): (Vec<_>, Vec<_>) =
        (0..width).map(column).partition(|column| unit_in(column.name).is_some() || column.most(has_unit));
    let of_rates = match &of_rates[..] {
        [only] => only,
        [] => return Err(first.error("rates", "have no unit: name their column as in `time_s,rate_Mbps`")),
        several => {
            let names: Vec<String> = several.iter().map(Column::to_string).collect();
            return Err(
                first.error("rates", format!("are in several columns ({}): keep one", names.join(", ")))
            );
        }
    };
    others.retain(|column| column.most(is_time));
    crate::table::narrow(&mut others, |column| !column.has(&[Word::RoundTrip, Word::OneWay, Word::Latency]));
    crate::table::narrow(&mut others, |column| {
        column.header.unit.is_some()
            || column.name == "t"
            || column.has(&[Word::Time, Word::Timestamp, Word::Date, Word::Start])
    });
    let [of_times] = &others[..] else {
        return Err(first.error(
            "times",
            "need exactly one column, named as in `time_s`, with numbers, dates or 24-hour times",
        ));
    };
    if of_times.has(&[Word::Duration, Word::End]) && !of_times.header.has_word("elapsed") {
        return Err(
            first.error("times", "must be those at which each rate begins, in a column such as `time_s`")
        );
    }
    for (column, often_thousands) in
        [(of_times, of_times.header.unit.is_some_and(|unit| unit < 1.0)), (of_rates, true)]
    {
        Column::check_decimal_marks(&[column], table.separator, often_thousands)?;
    }
    let time_unit = time::unit(of_times, &[of_times])?;
    let mut steps: Vec<(Duration, u64)> = Vec::new();
    for row in rows {
        let mut at =
            read_time(of_times.cell(row), time_unit).map_err(|problem| of_times.error(row, problem))?;
        while time::is_clock(of_times.cell(row)) && steps.last().is_some_and(|(last, _)| *last > at + DAY / 2)
        {
            at += DAY;
        }
        if steps.last().is_some_and(|(last, _)| *last >= at) {
            return Err(of_times.error(row, "must be later than in the row above"));
        }
        steps.push((at, read_rate(of_rates, row)?));
    }
    let has_dates = |at: &Duration| *at >= FIRST_DATE || of_times.most(time::is_clock);
    let start = steps.first().map(|(at, _)| *at).filter(has_dates).unwrap_or_default();
    let nanoseconds = |at: Duration| u64::try_from((at - start).as_nanos()).unwrap_or(u64::MAX);
    let mut reading =
        format!("{} from column {of_rates}, at the times in column {of_times}", counted(steps.len(), "rate"));
    if let Some((first, _)) = steps.first().filter(|(at, _)| *at > start) {
        reading += &format!("; the first rate also applies before its time, {}", short_duration_text(*first));
    }
    let unused = (0..width).filter(|index| ![of_rates.index, of_times.index].contains(index));
    let unused: Vec<String> = unused.map(|index| column(index).to_string()).collect();
    if !unused.is_empty() {
        reading += &format!("; not used: {}", unused.join(", "));
    }
    Ok((steps.into_iter().map(|(at, rate)| (nanoseconds(at), rate)).collect(), reading))
}

fn read_time(cell: &str, unit: Option<f64>) -> Result<Duration, String> {
    match measured(cell) {
        Some((value, Some(unit))) => {
            Duration::try_from_secs_f64(value * unit).map_err(|_| format!("`{cell}` is negative"))
        }
        _ if time::is_clock(cell) => match cell.matches(':').count() {
            2 => time::length(cell, None),
            // Spreadsheets show fractions only for seconds.
            _ if cell.contains(['.', ',']) => time::length(&format!("0:{cell}"), None),
            _ => Err(format!("`{cell}` could be hours or minutes; write it as h:mm:ss")),
        },
        Some(_) => time::time(cell, unit).or_else(|_| time::length(cell, unit)),
        None => time::time(cell, unit),
    }
}

fn read_rate(column: &Column<'_>, row: &Row<'_>) -> Result<u64, TableError> {
    let cell = column.cell(row);
    let Some((value, unit)) = rate_cell(cell).filter(|_| !is_missing(cell)) else {
        return Err(column.error(row, format!("`{cell}` is not a rate{}", thousands_advice(cell))));
    };
    let unit = unit.or(unit_in(column.name)).or((value == 0.0).then_some(1.0));
    let bits = value * unit.ok_or_else(|| column.error(row, format!("`{cell}` has no unit")))?;
    if !(0.0..=1e15).contains(&bits) {
        return Err(column.error(row, format!("`{cell}` is not between 0 and 1000000Gbps")));
    }
    Ok(bits.round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        parse(text).map(|(trace, _)| trace.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn mahimahi_lists_each_packet() {
        assert_eq!(read("0\n3\n3\r\n10\n\n").as_deref(), Ok("packets 0 3:2 7"));
        assert_eq!(read("1\n").as_deref(), Ok("packets 1"));
    }

    #[test]
    fn every_way_to_save_a_table_gives_the_same_trace() {
        for text in [
            "time_s,rate_Mbps\n0,1.5\n0.5,0\n2,12\n",
            "\u{feff}sep=;\r\nZeit (s);Durchsatz (Mbit/s)\r\n0;1,5\r\n0,5;0\r\n2;12\r\n;\r\n",
            "\"Time (ms)\"\t\"Throughput [kbps]\"\n\"0\"\t\"1500\"\n\"500\"\t\"0\"\n\"2000\"\t\"12000\"\n",
            "Mbps,time,signal\n1.5,0,-80\n0,0.5,-120\n12,2,-70\n",
            "0s 1.5Mbps\n500ms 0\n2s 12Mbps\n",
            "time,rate\n0,1.5 Mbit/s\n0.5,0 Mbit/s\n2,1.5 MB/s\n",
            "Drive test\ntimestamp,MB/s\n1767225600,0.1875\n1767225600.5,0\n1767225602,1.5\n",
            "date,kbit/s\n2026-03-01 18:30:00,1500\n2026-03-01 18:30:00.5,0\n2026-03-01 18:30:02,12000\n",
            "time,bps\n18:30:00,1.5E+06\n18:30:00.5,0\n18:30:02,1.2E+07\n",
            "time,Mbps\n00:00.0,1.5\n00:00.5,0\n00:02.0,12\n",
            "time,Mbps\n23:59:59,1.5\n23:59:59.5,0\n00:00:01,12\n",
            ",t,Mbps\n0,0,1.5\n1,0.5,0\n2,2,12\n",
            "elapsed_ms,Mbps\n0,1.5\n500,0\n2000,12\n",
            ",time,Mbps\n0,0,1.5\n1,0.5,0\n2,2,12\n",
            "time_s,rtt_ms,rate_Mbps\n0,40,1.5\n0.5,38,0\n2,41,12\n",
            "offset,rate_Mbps,delay_ms\n0,1.5,10\n0.5,0,20\n2,12,30\n",
        ] {
            assert_eq!(
                read(text).as_deref(),
                Ok("rates 0:1500000 500000000:0 1500000000:12000000"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_table_says_how_it_was_read() {
        let (_, reading) = parse("time_s,rate_Mbps,rtt_ms\n177,1,40\n178,2,41\n").unwrap();
        let reading = reading.unwrap();
        assert!(reading.contains("also applies before its time, 177s; not used: `rtt_ms`"), "{reading}");
    }

    #[test]
    fn doubtful_files_are_refused_with_their_line() {
        for (text, expected) in [
            ("0,5\n1,7\n", "1: "),
            ("time,rate\n0,5\n1,7\n", "1: rates: have no unit"),
            ("time,up_Mbps,down_Mbps\n0,1,2\n", "several columns"),
            ("time,Mbps\n0,1\n2,1\n1,1\n", "4: "),
            ("time,Mbps\n0,1\n1,\n2,1\n", "3: "),
            ("time,Mbps\n0,1\n1,-1\n", "3: "),
            ("time,Mbps\n0,0\n1,0\n", "no rate is more than 0"),
            ("duration,Mbps\n1,1\n2,2\n", "at which each rate begins"),
            ("time;kbps\n0;1.200\n1;800\n", "thousands or decimals"),
            ("time\tkbps\n0\t2,500\n2\t6,000\n", "thousands or decimals"),
            ("time,Mbps\n0:00,1\n0:02,2\n", "hours or minutes"),
            ("time,rate (1000 bps)\n0,1\n2,2\n", "have no unit"),
            ("Mbps\n1\n2\n", "rates without times"),
            ("5\n3\n", "2: time: goes backwards"),
            ("0\n0\n", "the last time must be between"),
            ("", "has no rows"),
        ] {
            assert!(read(text).is_err_and(|error| error.contains(expected)), "{text}: {:?}", read(text));
        }
    }
}
