//! What the instances of a job report, as typed values, and how these travel with the job's log.
//!
//! A splayd writes a violation, a sample or the error of a thread twice: as text for people, and as a report for programs. Each
//! block of [log lines](crate::log_lines) has a block of reports, which follows it in a skippable frame of zstd. So reports have
//! the order, the limits and the exactly-once delivery of lines. A stored block can lack that frame, and is then
//! plain output.
//!
//! The block of reports has the records of a block of lines. A record's number is the index of the line at which it stands, and
//! its text is the JSON of an [`Entry`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splay_model::departure::{Cause, Departure, Severity};
use splay_model::host::HostRecord;
use splay_model::layer::LayerSettings;

use crate::log_lines::{LineKind, LogRecord, push_line, read_lines};

/// An event of `GET /jobs/ID/reports`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobReport {
    /// Microseconds since 1970, on the controller's clock.
    pub at_us: u64,
    /// Position of the instance; 0: the report is about no single instance.
    pub position: u32,
    #[serde(flatten)]
    pub what: ReportKind,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "report", rename_all = "snake_case")]
pub enum ReportKind {
    /// A line that means nothing but its text. `kind` is the name of a [`LineKind`].
    Output { kind: String, text: String },
    /// A thread died of an uncaught error.
    ThreadDied {
        /// The thread's name, the message and the traceback.
        error: String,
        /// The message alone.
        message: String,
        /// The thread exceeded its slice.
        cut: bool,
        /// It was the thread of `events.run`, and the instance continues without it.
        lives_on: bool,
    },
    /// A warning or a flaw. A stored one may only have its text.
    Warning {
        text: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        departure: Option<Departure>,
    },
    /// A departure that is no reason for a warning.
    Note { departure: Departure },
    /// An instance has drawn random numbers after a call to `math.randomseed`. `bits` are those of its last
    /// argument.
    Seeded { bits: u64 },
    /// What has become of a call to a remote function. `progress` has a word of `CallProgress` in the crate `report`.
    Called { function: String, progress: String },
    /// An argument such as `cyclon.c=20` is waiting for a layer to read it, or one has.
    Setting { argument: String, is_read: bool },
    /// A check was violated.
    Violated { name: String, message: String },
    /// Some instance should reach this state of `check.reachable`.
    Declared { name: String },
    /// An instance has reached it.
    Reached { name: String },
    /// A check other than `check.reachable` is registered, or has made progress. `kind` and `stage` have the words of
    /// `CheckKind` and `CheckStage` in the crate `report`.
    Check { name: String, kind: String, stage: String },
    /// The verdict of `proof.judge`. `wrong` is its line, unless it is correct.
    Verdict { wrong: Option<String> },
    /// A sample of `splay.measure`.
    Sample {
        name: String,
        #[serde(with = "exact_number")]
        value: f64,
        key: String,
    },
    /// What some instances sent in one second of the job, or in one minute after its first hour.
    Sent { rows: Vec<SentRow> },
    /// An instance has sent this many messages over reliable links, where faults of one kind don't apply.
    OnLinks { kind: String, messages: u64 },
    /// Some instance has loaded this module of the job, or this shipped one. Each worker of a splayd reports it once.
    Loaded { module: String },
    /// A layer has become ready with these settings. Each worker of a splayd reports them once.
    Layer { layer: LayerSettings },
    /// An operation of `check.history` begins or ends.
    Operation {
        history: String,
        /// At a level below linearizability, this is `MODEL/LEVEL`.
        model: String,
        /// An invocation has either the name of its session, or the id of its thread.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        thread: Option<u64>,
        /// Unique until the instance restarts.
        number: u64,
        step: OperationStep,
    },
    /// All workers of a machine have applied the beginning or the end of a fault.
    Fault {
        machine: String,
        /// The same on all machines. Beginnings and ends are counted together, from 0.
        number: u64,
        /// In the language of scripts, with its random targets chosen.
        fault: String,
        over: bool,
        /// Its time in the script.
        due_us: u64,
        late_us: u64,
    },
    /// Churn has taken a node offline, or brought it back.
    Connectivity {
        is_online: bool,
        /// False: the program had exited, or a fault had crashed it.
        has_instance: bool,
        /// Its time in the schedule.
        due_us: u64,
        late_us: u64,
    },
    /// The state of a machine's clock, at the start of the job and whenever it changes.
    Clock {
        machine: String,
        /// What splayd adds to the machine's clock for programs.
        offset_us: i64,
        /// How far the programs' clock may still be from the reference clock.
        uncertainty_us: u64,
        /// The furthest that the times of the job's reports have jumped, because of corrections or a suspension.
        step_us: u64,
        /// What splayd adds to the reference clock for the job's reports. Normally, all machines have the same value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lead_us: Option<i64>,
    },
    /// A machine's hardware, at the start of the job.
    Host(HostRecord),
    /// A machine has heard nothing from another one since `from_us`, counted from the start of the job. The report is
    /// repeated while that lasts.
    Outage {
        machine: String,
        from_us: u64,
        to_us: u64,
        /// `None`: the controller, or whichever machine has the reference clock.
        peer: Option<String>,
    },
    /// Another machine has missed some probes since `from_us`. That needn't become an outage, but it can break a short deadline.
    Silence { machine: String, peer: String, from_us: u64 },
    /// An instance has tried to read a file that the job doesn't have.
    FileMissing { path: String },
    /// An instance has required a module that the job doesn't have.
    ModuleMissing { module: String },
    /// An instance has left a file outside of `results/`, which nobody fetches.
    FileLeft { path: String },
    /// Reports that the job's measurements need are missing.
    Lost { why: String },
    /// The job is over, and no report follows.
    End,
    /// A report that this release doesn't know.
    #[serde(other)]
    Unknown,
}

impl ReportKind {
    pub fn of_departure(departure: Departure) -> ReportKind {
        match departure.severity {
            Severity::Note => ReportKind::Note { departure },
            Severity::Warning | Severity::Flaw => {
                ReportKind::Warning { text: departure.to_string(), departure: Some(departure) }
            }
        }
    }

    /// The departure that a machine has reported.
    pub fn departure(&self) -> Option<Departure> {
        match self {
            ReportKind::Warning { departure: Some(departure), .. } | ReportKind::Note { departure } => {
                Some(departure.clone())
            }
            ReportKind::Warning { text, departure: None } => Some(Departure::warning(Cause::Unknown, text)),
            _ => None,
        }
    }

    /// Whether the states of the job's checks depend on it, or whether its measurements count.
    pub fn concerns_checks(&self) -> bool {
        use ReportKind::{
            Check, Clock, Declared, Fault, Host, Layer, Lost, Operation, Outage, Reached, Setting, Verdict,
            Violated, Warning,
        };
        matches!(
            self,
            Violated { .. }
                | Declared { .. }
                | Reached { .. }
                | Check { .. }
                | Verdict { .. }
                | Lost { .. }
                | Operation { .. }
                | Clock { .. }
                | Host(_)
                | Outage { .. }
                | Fault { .. }
                | Layer { .. }
                | Setting { .. }
                | Warning { departure: Some(Departure { severity: Severity::Flaw, .. }), .. }
        )
    }
}

/// See [`ReportKind::Operation`]. Values are in the encoding of `splay.benc`, and then in Base64.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OperationStep {
    Invoke { name: String, arguments: Vec<String> },
    Ok(Vec<String>),
    Fail,
    Info,
}

/// The messages of one kind that the members of a group have sent. A link that breaks can make the counts negative.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentRow {
    pub group: String,
    pub kind: String,
    pub messages: i64,
    pub bytes: i64,
}

/// Writes a number as a string, because JSON readers can get the last digit of a number wrong.
mod exact_number {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// A record in a block of reports.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Entry {
    /// A report that comes before the line.
    Report(ReportKind),
    /// The line is only the text of a report or an event, so it is no output of the program.
    Text,
}

/// Appends an entry that stands at the line with this index.
pub fn push_entry(block: &mut Vec<u8>, at_us: u64, position: u32, line_index: u32, entry: &Entry) {
    let text = serde_json::to_vec(entry).expect("plain data always has a JSON form");
    push_line(block, LogRecord { at_us, position, number: line_index, kind: LineKind::System, text: &text });
}

/// One of the sixteen magic numbers of skippable frames (RFC 8878, section 3.1.2).
const FRAME_MAGIC: [u8; 4] = 0x184D_2A53_u32.to_le_bytes();

/// Appends a compressed block of reports to its compressed block of lines.
pub fn append_frame(data: &mut Vec<u8>, reports: &[u8]) {
    data.extend_from_slice(&FRAME_MAGIC);
    data.extend_from_slice(&(reports.len() as u32).to_le_bytes());
    data.extend_from_slice(reports);
}

/// Finds the compressed reports in the bytes that follow the compressed lines.
pub fn frame_content(after_lines: &[u8]) -> Option<&[u8]> {
    let (length, rest) = after_lines.strip_prefix(&FRAME_MAGIC)?.split_first_chunk()?;
    rest.get(..u32::from_le_bytes(*length) as usize)
}

/// Merges a block of lines with its block of reports. Fails with the reason if either is damaged.
pub fn read_reports(lines: &[u8], entries: &[u8]) -> Result<Vec<JobReport>, String> {
    let mut reports = Vec::new();
    let mut lines = read_lines(lines).zip(0..).peekable();
    let output = |line: LogRecord<'_>| {
        let (kind, text) = (line.kind.name().to_owned(), String::from_utf8_lossy(line.text).into_owned());
        JobReport { at_us: line.at_us, position: line.position, what: ReportKind::Output { kind, text } }
    };
    for record in read_lines(entries) {
        let LogRecord { at_us, position, number, text, .. } = record.map_err(|error| error.to_string())?;
        while let Some((line, _)) = lines.next_if(|(_, index)| *index < number) {
            reports.push(output(line.map_err(|error| error.to_string())?));
        }
        match serde_json::from_slice(text).map_err(|error| error.to_string())? {
            Entry::Report(ReportKind::Unknown | ReportKind::End) => {}
            Entry::Report(what) => reports.push(JobReport { at_us, position, what }),
            Entry::Text => drop(lines.next()),
        }
    }
    for (line, _) in lines {
        reports.push(output(line.map_err(|error| error.to_string())?));
    }
    Ok(reports)
}

/// The indices of the lines that are the text of a sample, given their block of reports.
pub fn sample_lines(entries: &[u8]) -> Result<BTreeSet<u32>, String> {
    let mut indices = BTreeSet::new();
    for record in read_lines(entries) {
        let LogRecord { number, text, .. } = record.map_err(|error| error.to_string())?;
        let entry = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        if matches!(entry, Entry::Report(ReportKind::Sample { .. })) {
            indices.insert(number);
        }
    }
    Ok(indices)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn lines(texts: &[&str]) -> Vec<u8> {
        let mut block = Vec::new();
        for text in texts {
            let text = text.as_bytes();
            push_line(&mut block, LogRecord { at_us: 1, position: 2, number: 7, kind: LineKind::Err, text });
        }
        block
    }

    fn as_json(reports: Vec<JobReport>) -> Vec<String> {
        reports.iter().map(|report| serde_json::to_string(report).unwrap()).collect()
    }

    #[test]
    fn reports_replace_their_text_and_are_golden() {
        let lines = lines(&["before", "violated: a: b", "violated: printed: too"]);
        let mut entries = Vec::new();
        let violated = ReportKind::Violated { name: "a".into(), message: "b".into() };
        push_entry(&mut entries, 1, 2, 1, &Entry::Report(violated));
        push_entry(&mut entries, 1, 2, 1, &Entry::Text);
        assert!(entries.ends_with(b"\x01\0\0\0\0\0\0\0\x02\0\0\0\x01\0\0\0\x06\x06\0\0\0\"text\""));
        let later = br#"{"report":{"report":"of_a_later_release","x":1}}"#;
        push_line(
            &mut entries,
            LogRecord { at_us: 1, position: 2, number: 3, kind: LineKind::System, text: later },
        );
        assert_eq!(
            as_json(read_reports(&lines, &entries).unwrap()),
            [
                r#"{"at_us":1,"position":2,"report":"output","kind":"err","text":"before"}"#,
                r#"{"at_us":1,"position":2,"report":"violated","name":"a","message":"b"}"#,
                r#"{"at_us":1,"position":2,"report":"output","kind":"err","text":"violated: printed: too"}"#,
            ]
        );
        entries.pop();
        assert!(read_reports(&lines, &entries).is_err());
    }

    #[test]
    fn a_stored_warning_may_only_have_its_text() {
        let departure = Departure::flaw(Cause::Machine, "it stalled").although("it should run");
        let sent = serde_json::to_string(&ReportKind::of_departure(departure.clone())).unwrap();
        let released = r#"{"report":"warning","text":"it should run, but it stalled""#;
        assert!(sent.starts_with(released), "{sent}");
        let read = |text: &str| serde_json::from_str::<ReportKind>(text).unwrap().departure().unwrap();
        assert_eq!(read(&sent), departure);
        assert_eq!(read(&format!("{released}}}")), Departure::warning(Cause::Unknown, departure.to_string()));
    }

    #[test]
    fn a_block_without_the_frame_is_plain_output() {
        let mut data = Vec::new();
        assert_eq!(frame_content(&data), None);
        assert_eq!(
            as_json(read_reports(&lines(&["a"]), &[]).unwrap()),
            [r#"{"at_us":1,"position":2,"report":"output","kind":"err","text":"a"}"#]
        );
        append_frame(&mut data, b"xy");
        assert_eq!(data, b"\x53\x2a\x4d\x18\x02\0\0\0xy");
        assert_eq!(frame_content(&data), Some(&b"xy"[..]));
    }

    proptest! {
        #[test]
        fn samples_keep_every_digit(value in prop::num::f64::NORMAL, name in ".*") {
            let report = JobReport { at_us: 1, position: 2, what: ReportKind::Sample { name, value, key: String::new() } };
            let text = serde_json::to_string(&report).unwrap();
            prop_assert_eq!(serde_json::from_str::<JobReport>(&text).unwrap(), report);
        }
    }
}
