//! Reads the changing rate of a link from a file.
//!
//! A file with one whole number on each line is in Mahimahi's format: each number is a millisecond at which a full-size packet
//! may pass. Any other file is a table with a column of times and a column of rates. A wrong guess at a unit
//! would be off by a factor of eight or a thousand, so the table or the rule has to state the unit of the rates.

mod columns;

use std::time::Duration;

use splay_model::faults::{RateTrace, TraceColumn, TraceSource};
use splay_model::quantity::{counted, rate_unit, short_duration_text, unit_seconds};

use crate::table::cell::{is_missing, measured, number, thousands_advice, unit_name};
use crate::table::header::Word;
use crate::table::{Column, Row, Table, TableError, time};

/// A table whose first time is later than this has dates, so its first row is the start.
const FIRST_DATE: Duration = Duration::from_secs(100_000_000);

const DAY: Duration = Duration::from_secs(86_400);

/// The length of `20260301183000`. Shorter dates of this form could also be milliseconds.
const COMPACT_SECONDS: usize = 14;

const MAX_RATE: f64 = 1e15;

const OTHER_UNIT: &str = "has another unit than the rule gives it";

/// For a table, also says how it was read.
pub fn parse(text: &str, source: &TraceSource) -> Result<(RateTrace, Option<String>), TableError> {
    let mut table = Table::read(text, None)?;
    let (trace, reading) = if table.rows.iter().all(|row| row.filled() == 1) {
        if [&source.time, &source.rate] != [&TraceColumn::default(); 2] {
            return Err(table.rows[0].error("columns", "the rule names some, but the file has only one"));
        }
        (RateTrace::of_deliveries(deliveries(&table)?), None)
    } else {
        columns::find_header(&mut table, source);
        let (steps, reading) = rates(&table, source)?;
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

/// Nanoseconds since the start, each with its rate in bits per second.
type Steps = Vec<(u64, u64)>;

fn rates(table: &Table<'_>, source: &TraceSource) -> Result<(Steps, String), TableError> {
    if table.body().is_empty() {
        return Err(table.rows[0].error("table", "has no rows below its header"));
    }
    let all = table.columns()?;
    let [of_times, of_rates] = columns::choose(table, &all, source)?;
    let advice = |role: &str, column: &Column<'_>, unit: &str| {
        format!("give it after the file's name, as in `{role} {} in {unit}`", columns::argument(column, &all))
    };
    let first = &table.rows[0];
    if source.rate.unit.is_none() && !columns::has_rate_unit(of_rates) {
        return Err(first.error("rates", format!("have no unit: {}", advice("rate", of_rates, "Mbps"))));
    }
    if source.time.name.is_none()
        && of_times.has(&[Word::Duration, Word::End])
        && !of_times.header.has_word("elapsed")
    {
        return Err(
            first.error("times", format!("must be those at which each rate begins, unlike {of_times}"))
        );
    }
    let no_unit = || first.error("times", format!("have no unit: {}", advice("time", of_times, "s")));
    let time_unit = match source.time.unit.as_deref().and_then(unit_seconds) {
        Some(unit) if of_times.header.unit.is_some_and(|own| own != unit) => {
            return Err(of_times.error(first, OTHER_UNIT));
        }
        Some(unit) => Some(unit),
        None => time::unit(of_times, &[of_times]).map_err(|_| no_unit())?,
    };
    // Published tables of bare numbers have seconds about as often as milliseconds.
    let is_bare = !table.has_header && !columns::has_rate_unit(of_rates);
    let has_numbers = of_times.most(|cell| number(cell).is_some()) && !of_times.has_dates();
    if is_bare && has_numbers && time_unit.is_none() {
        return Err(no_unit());
    }
    for (column, often_thousands) in [(of_times, time_unit.is_some_and(|unit| unit < 1.0)), (of_rates, true)]
    {
        Column::check_decimal_marks(&[column], table.separator, often_thousands)?;
    }
    let times = read_times(of_times, time_unit)?;
    let start = times
        .first()
        .copied()
        .filter(|at| *at >= FIRST_DATE || of_times.most(time::is_clock))
        .unwrap_or_default();
    let are_bytes = source.rate.unit.as_deref() == Some(TraceColumn::BYTES);
    let unit = if are_bytes { Some(8.0) } else { source.rate.unit.as_deref().and_then(rate_unit) };
    let mut steps: Steps = Vec::new();
    for (row, at) in of_rates.rows.iter().zip(&times) {
        let (at, bits) =
            (u64::try_from((*at - start).as_nanos()).unwrap_or(u64::MAX), read_rate(of_rates, row, unit)?);
        match steps.last_mut().filter(|last| last.0 == at) {
            Some(last) if are_bytes => last.1 = last.1.saturating_add(bits),
            Some(last) => last.1 = bits,
            None => steps.push((at, bits)),
        }
    }
    let repeats = times.len() - steps.len();
    if are_bytes {
        let rate = |bits: u64, nanoseconds: u64| {
            (bits as f64 * 1e9 / nanoseconds as f64).round().min(MAX_RATE) as u64
        };
        steps = steps.windows(2).map(|pair| (pair[0].0, rate(pair[1].1, pair[1].0 - pair[0].0))).collect();
    }

    let in_unit =
        if has_numbers { format!(" in {}", unit_name(time_unit.unwrap_or(1.0))) } else { String::new() };
    let mut reading =
        format!("{} from {of_rates}, at the times in {of_times}{in_unit}", counted(steps.len(), "rate"));
    if let Some(first) = times.first().filter(|at| **at > start) {
        reading += &format!("; the first rate also applies before its time, {}", short_duration_text(*first));
    }
    if repeats > 0 && !are_bytes {
        reading += &format!("; {} replaced by the next, which has the same time", counted(repeats, "row"));
    }
    let unused = all.iter().filter(|column| ![of_rates.index, of_times.index].contains(&column.index));
    let unused: Vec<String> = unused.map(ToString::to_string).collect();
    if !unused.is_empty() {
        reading += &format!("; not used: {}", unused.join(", "));
    }
    Ok((steps, reading))
}

/// The time of each row. A coarse clock repeats a time now and then, but a table of several links repeats all of them.
fn read_times(column: &Column<'_>, unit: Option<f64>) -> Result<Vec<Duration>, TableError> {
    let is_compact = unit.is_none() && column.values().all(|cell| time::expand_compact(cell).is_some());
    let (mut times, mut repeats) = (Vec::<Duration>::new(), Vec::new());
    for row in column.rows {
        let cell = column.cell(row);
        let expanded = time::expand_compact(cell).filter(|_| is_compact && cell.len() == COMPACT_SECONDS);
        let mut at = read_time(expanded.as_deref().unwrap_or(cell), unit)
            .map_err(|problem| column.error(row, problem))?;
        while time::is_clock(cell) && times.last().is_some_and(|last| *last > at + DAY / 2) {
            at += DAY;
        }
        match times.last() {
            Some(last) if *last > at => return Err(column.error(row, "must be later than in the row above")),
            Some(last) if *last == at => repeats.push(row),
            _ => {}
        }
        times.push(at);
    }
    match repeats.first() {
        Some(row) if 2 * repeats.len() >= times.len() => Err(column
            .error(row, "repeats the time above, as half of the rows do: a trace describes only one link")),
        _ => Ok(times),
    }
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

/// `of_rule` is the unit that the rule gives the column.
fn read_rate(column: &Column<'_>, row: &Row<'_>, of_rule: Option<f64>) -> Result<u64, TableError> {
    let cell = column.cell(row);
    let Some((value, unit)) = rate_cell(cell).filter(|_| !is_missing(cell)) else {
        return Err(column.error(row, format!("`{cell}` is not a rate{}", thousands_advice(cell))));
    };
    let unit = unit.or_else(|| unit_in(column.name));
    if unit.zip(of_rule).is_some_and(|(own, of_rule)| own != of_rule) {
        return Err(column.error(row, OTHER_UNIT));
    }
    let unit = unit.or(of_rule).or((value == 0.0).then_some(1.0));
    let bits = value * unit.ok_or_else(|| column.error(row, format!("`{cell}` has no unit")))?;
    if !(0.0..=MAX_RATE).contains(&bits) {
        return Err(column.error(row, format!("`{cell}` is not between 0 and 1000000Gbps")));
    }
    Ok(bits.round() as u64)
}

#[cfg(test)]
mod tests {
    use splay_model::script::Script;

    use super::*;

    /// `words` follow the file's name in the rule.
    fn read_with(text: &str, words: &str) -> Result<String, String> {
        let mut script =
            Script::parse_for_job(&format!("at 0s downlink trace a.log {words} of {{1}}")).unwrap();
        let read = script.read_traces(|source| parse(text, source).map(|(trace, _)| Some(trace.into())));
        read.map_err(|error| error.to_string())?;
        // A saved script has the words too, and needs no file.
        assert_eq!(Script::parse(&script.to_string()).unwrap().to_string(), script.to_string());
        Ok(script.trace_lines().trim_end().rsplit_once(" = ").unwrap().1.to_owned())
    }

    fn read(text: &str) -> Result<String, String> {
        read_with(text, "")
    }

    const STEPS: &str = "rates 0:1500000 500000000:0 1500000000:12000000";

    #[test]
    fn the_rule_supplies_what_a_file_leaves_out() {
        let cellular = "Timestamp,Speed,RSRP,DL_bitrate,UL_bitrate,State\n2021.05.04_09.59.59,3,-,1500,7,D\n\
                        2021.05.04_09.59.59.5,4,-99,9,0,I\n2021.05.04_09.59.59.5,4,-99,0,0,I\n\
                        2021.05.04_10.00.01,4,-98,12000,31,D\n";
        let counts = "1620122399 0 59.1 10.7 800 0\n1620122399 500 59.2 10.7 93750 500\n\
                      1620122401 2000 59.2 10.8 0 1500\n1620122402 3000 59.3 10.8 1500000 1000\n";
        for (text, words) in [
            ("0.0\t1.5\n0.5\t0.0\n2.0\t12.0\n", "time in s rate in Mbps"),
            ("1500 0\n0 500\n12000 2000\n", "rate 1 in kbps time in ms"),
            (
                "1620122399 -33.9 151.2 1500\n1620122399.5 -33.8 151.2 0\n1620122401 -33.7 151.3 12000",
                "rate 4 in kbps",
            ),
            ("time,throughput,speed\n0,1.5,60\n0.5,0,61\n2,12,58\n", "rate in Mbps"),
            ("# seq, mode, load\n0,car,1.5\n0.5,car,0\n2,car,12\n", "time seq rate load in Mbps"),
            ("time,Up (Mbps),Down (Mbps)\n0,1,1.5\n0.5,1,0\n2,1,12\n", "rate \"Down (Mbps)\""),
            (cellular, "rate DL_bitrate in kbps"),
            (counts, "time 2 in ms rate 5 in bytes"),
        ] {
            assert_eq!(read_with(text, words).as_deref(), Ok(STEPS), "{text}");
        }
    }

    #[test]
    fn following_the_advice_loads_the_file() {
        for text in [
            "0 1.5\n0.5 0\n2 12\n",
            "time,down rate,up rate\n0,1.5,1\n0.5,0,1\n2,12,1\n",
            "a,b,c\n1.5,0,7\n0,0.5,7\n12,2,7",
        ] {
            let mut words = std::collections::BTreeMap::new();
            while let Err(error) = read_with(text, &Vec::from_iter(words.values().cloned()).join(" ")) {
                let advice = error.rsplit('`').nth(1).unwrap().to_owned();
                assert_ne!(words.insert(advice[..4].to_owned(), advice.clone()), Some(advice), "{error}");
            }
            assert_eq!(read_with(text, &Vec::from_iter(words.into_values()).join(" ")).as_deref(), Ok(STEPS));
        }
    }

    #[test]
    fn a_rule_that_contradicts_the_file_is_refused() {
        for (text, words, expected) in [
            ("time,kbps\n0,1\n", "rate in Mbps", "another unit"),
            ("time_ms,kbps\n0,1\n", "time in s", "another unit"),
            ("time,kbps\n0,1\n", "rate speed", "none is called `speed`"),
            ("time,kbps\n0,1\n", "time 2 rate 2", "both the times and the rates"),
            ("1\n2\n", "rate in Mbps", "only one"),
        ] {
            let result = read_with(text, words);
            assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "{words}: {result:?}");
        }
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
            "sep=;\r\nZeit (s);Durchsatz (Mbit/s)\r\n0;1,5\r\n0,5;0\r\n2;12\r\n;\r\n",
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
            "# time_s,rate_Mbps\n0,1.5\n0.5,0\n2,12\n",
            "# Drive 4\n# Time (s)  Rate [Mbit/s]\n# ------\n0 1.5\n0.5 0\n2 12\n",
            "time_s,rate_Mbps\n0 1.5\n0.5 0\n2 12\n",
            "timestamp,uptime_s,Mbps\n1767225600,7,1.5\n1767225600.5,7,0\n1767225602,9,12\n",
            "date,time,Mbps\n2026-03-01,23:59:59,1.5\n2026-03-01,23:59:59.5,0\n2026-03-02,00:00:01,12\n",
        ] {
            assert_eq!(read(text).as_deref(), Ok(STEPS), "{text}");
        }
    }

    #[test]
    fn a_table_says_how_it_was_read() {
        let (_, reading) =
            parse("time_s,rate_Mbps,rtt_ms\n177,1,40\n178,2,41\n", &TraceSource::default()).unwrap();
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
            ("time,link,Mbps\n0,a,1\n0,b,2\n1,a,1\n1,b,2\n", "only one link"),
            ("# time in Mbps\n0 1 2\n1 2 3\n", "several columns"),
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
            ("# unit: Mbps\n0 1\n1 2\n", "have no unit"),
            ("time_s,rate_Mbps\n", "has no rows"),
            ("", "has no rows"),
        ] {
            assert!(read(text).is_err_and(|error| error.contains(expected)), "{text}: {:?}", read(text));
        }
    }
}
