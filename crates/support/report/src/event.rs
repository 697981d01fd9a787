//! The events of a run. The engine creates them, and every reporter receives the same ones.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use splay_model::churn::NodeAction;
use splay_model::departure::Departure;
use splay_model::faults::Fault;
use splay_model::layer::LayerSettings;
use splay_model::scenario::{OccurrenceId, ScenarioChange, ScenarioReport};
use splay_model::view::View;

use crate::{
    CallStep, CheckReport, EndReason, InstanceNumber, MessageCounts, OutputStream, ProgramSeed, Report,
    ResourceUsage, Sample, SentTraffic,
};

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Event {
    /// Time since the start of the run.
    #[serde(serialize_with = "seconds")]
    pub at: Duration,
    #[serde(flatten)]
    pub what: EventKind,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum EventKind {
    /// The main chunk of an instance is about to run.
    Started { instance: InstanceNumber },
    Output {
        instance: InstanceNumber,
        #[serde(serialize_with = "stream_name")]
        stream: OutputStream,
        /// Any bytes.
        #[serde(serialize_with = "lossy_text")]
        line: Vec<u8>,
    },
    /// An uncaught error ended a thread.
    ThreadDied {
        instance: InstanceNumber,
        /// Message and traceback.
        error: String,
        /// First line of the message alone.
        #[serde(skip)]
        reason: String,
        /// The watchdog stopped it, because it ran longer than a slice.
        cut: bool,
        /// It was the thread of `events.run`, and the instance continues without it.
        lives_on: bool,
    },
    /// Something didn't go as asked. Instance 0: no single one. Notes aren't written to events.jsonl.
    #[serde(rename = "warning")]
    Departure {
        instance: InstanceNumber,
        #[serde(rename = "text", serialize_with = "sentence")]
        departure: Box<Departure>,
    },
    /// A check was violated.
    Violated {
        /// The instance that found it; `None`: found at the end of the run.
        instance: Option<InstanceNumber>,
        /// Name of the check.
        name: String,
        /// Why it was violated.
        message: String,
    },
    /// An instance recorded data for a check at the end of the run. Not written to events.jsonl.
    #[serde(skip)]
    Checked { instance: InstanceNumber, check: Box<CheckReport> },
    /// Samples of `splay.measure`, with times since the start of the run. Written to samples.csv, not to events.jsonl.
    #[serde(skip)]
    Measured { samples: Vec<Sample> },
    /// The messages of a worker's instances, by kind. Written to the summary, not to events.jsonl.
    #[serde(skip)]
    Counted { kinds: Vec<(String, MessageCounts)> },
    /// The settings of a layer. Written to the summary, not to events.jsonl.
    #[serde(skip)]
    Layer { layer: Box<LayerSettings> },
    /// An instance drew random numbers from a seed of its own. Not written to events.jsonl.
    #[serde(skip)]
    Seeded { instance: InstanceNumber, seed: ProgramSeed },
    /// The traffic of all instances since the last such event.
    #[serde(skip)]
    Sent { rows: Vec<SentTraffic> },
    /// A step of a remote call, if calls are traced. Not written to events.jsonl.
    #[serde(skip)]
    Call {
        instance: InstanceNumber,
        /// Number of the call on this side.
        number: u64,
        step: CallStep,
    },
    /// An instance exposed its view when it ended. Written to view.json, not to events.jsonl.
    #[serde(skip)]
    Viewed {
        instance: InstanceNumber,
        /// Its global `view`.
        view: Box<View>,
    },
    Ended {
        instance: InstanceNumber,
        ending: EndReason,
        #[serde(serialize_with = "usage_fields")]
        usage: ResourceUsage,
    },
    /// A churn event was executed.
    Churn {
        instance: InstanceNumber,
        action: NodeAction,
        /// Scheduled time since the start of the run.
        #[serde(serialize_with = "seconds")]
        due: Duration,
        /// Delay after the scheduled time.
        #[serde(serialize_with = "seconds")]
        late: Duration,
        /// False: the instance had already ended by itself.
        applied: bool,
    },
    /// A fault began or ended.
    Fault {
        /// The fault in the language of scripts.
        fault: String,
        /// True: the fault ended.
        over: bool,
        /// A testbed reports only the text.
        #[serde(skip)]
        parsed: Option<Box<Fault>>,
        #[serde(skip)]
        occurrence: Option<OccurrenceId>,
    },
    /// All instances are being stopped.
    Stopping { cause: StopCause },
    /// A worker failed, and its instances are lost.
    WorkerBroke { error: String },
}

/// Why all instances are being stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopCause {
    /// The time limit of `--for`.
    TimeLimit,
    /// Ctrl-C or SIGTERM.
    Interrupted,
    /// A check was violated.
    Violated,
    /// The reader of the output is gone.
    OutputClosed,
    /// The results cannot be written.
    ResultsFailed,
    /// The memory of the machine is about to run out.
    OutOfMemory,
    /// The nodes have been set up in ways that contradict each other.
    Refused,
}

impl fmt::Display for StopCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StopCause::TimeLimit => "time limit reached",
            StopCause::Interrupted => "interrupted",
            StopCause::Violated => "a check was violated",
            StopCause::OutputClosed => "output closed",
            StopCause::ResultsFailed => "results cannot be written",
            StopCause::OutOfMemory => "out of memory",
            StopCause::Refused => "refused",
        })
    }
}

impl From<ScenarioReport> for Event {
    fn from(ScenarioReport { at, change, occurrence }: ScenarioReport) -> Self {
        let fault = |fault: Fault, over| EventKind::Fault {
            fault: fault.to_string(),
            over,
            parsed: Some(Box::new(fault)),
            occurrence,
        };
        let what = match change {
            ScenarioChange::Churn { event, applied } => {
                let late = at.saturating_sub(event.at);
                EventKind::Churn { instance: event.node, action: event.action, due: event.at, late, applied }
            }
            ScenarioChange::FaultBegan(began) => fault(began, false),
            ScenarioChange::FaultEnded(ended) => fault(ended, true),
        };
        Event { at, what }
    }
}

impl Event {
    /// Converts the report of a worker. `start` is the start of the run since 1970.
    pub fn from_report(report: Report, start: Duration) -> Event {
        let (at, what) = match report {
            Report::Started { instance, at } => (at, EventKind::Started { instance }),
            Report::Output { instance, at, stream, level: _, line } => {
                (at, EventKind::Output { instance, stream, line })
            }
            Report::Departure { instance, at, departure } => {
                (at, EventKind::Departure { instance, departure })
            }
            Report::Limit { instance, at, limit, allowed, .. } => (
                at,
                EventKind::Departure { instance, departure: Box::new(Departure::of_limit(limit, allowed)) },
            ),
            Report::Seeded { instance, at, seed } => (at, EventKind::Seeded { instance, seed }),
            Report::ThreadDied { instance, at, error, message, cut, lives_on } => {
                let reason = message.lines().next().unwrap_or_default().to_owned();
                (at, EventKind::ThreadDied { instance, error, reason, cut, lives_on })
            }
            Report::Check { instance, at, check } => match *check {
                CheckReport::Violated { name, message, .. } => {
                    (at, EventKind::Violated { instance: Some(instance), name, message })
                }
                _ => (at, EventKind::Checked { instance, check }),
            },
            Report::Measured { samples } => {
                let last = samples.last().map_or(start, |sample| sample.at);
                let since = |sample: Sample| Sample { at: sample.at.saturating_sub(start), ..sample };
                (last, EventKind::Measured { samples: samples.into_iter().map(since).collect() })
            }
            Report::Call { instance, at, number, step } => (at, EventKind::Call { instance, number, step }),
            Report::Layer { at, layer, .. } => (at, EventKind::Layer { layer }),
            Report::Sent { at, rows } => (at, EventKind::Sent { rows }),
            Report::Counted { at, kinds } => (at, EventKind::Counted { kinds }),
            Report::Viewed { instance, at, view } => (at, EventKind::Viewed { instance, view }),
            Report::Ended { instance, at, reason, usage, .. } => {
                (at, EventKind::Ended { instance, ending: reason, usage })
            }
        };
        Event { at: at.saturating_sub(start), what }
    }
}

/// Serializes a duration as seconds with microseconds.
pub fn seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(rounded_seconds(*duration))
}

/// Reads what [`seconds`] has written.
pub fn from_seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Duration::try_from_secs_f64(f64::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

/// Seconds rounded to microseconds, so that JSON has no rounding noise.
pub fn rounded_seconds(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1e6
}

fn stream_name<S: Serializer>(stream: &OutputStream, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match stream {
        OutputStream::Out => "out",
        OutputStream::Err => "err",
    })
}

fn sentence<S: Serializer>(departure: &Departure, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(departure)
}

fn lossy_text<S: Serializer>(line: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&String::from_utf8_lossy(line))
}

/// [`ResourceUsage`] with the field names of the results.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct UsageFields {
    pub cpu_seconds: f64,
    pub memory_bytes: u64,
    pub sent_bytes: u64,
    pub received_bytes: u64,
    pub calls_made: u64,
    pub calls_served: u64,
    pub thread_errors: u64,
}

impl From<&ResourceUsage> for UsageFields {
    fn from(usage: &ResourceUsage) -> Self {
        UsageFields {
            cpu_seconds: rounded_seconds(usage.cpu),
            memory_bytes: usage.memory_bytes,
            sent_bytes: usage.sent_bytes,
            received_bytes: usage.received_bytes,
            calls_made: usage.calls_made,
            calls_served: usage.calls_served,
            thread_errors: usage.thread_errors,
        }
    }
}

fn usage_fields<S: Serializer>(usage: &ResourceUsage, serializer: S) -> Result<S::Ok, S::Error> {
    UsageFields::from(usage).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(what: EventKind) -> String {
        serde_json::to_string(&Event { at: Duration::from_micros(1_500_001), what }).unwrap()
    }

    #[test]
    fn written_form_is_stable() {
        assert_eq!(
            json(EventKind::Output { instance: 3, stream: OutputStream::Out, line: b"caf\xe9".to_vec() }),
            r#"{"at":1.500001,"event":"output","instance":3,"stream":"out","line":"caf�"}"#
        );
        assert_eq!(
            json(EventKind::Stopping { cause: StopCause::TimeLimit }),
            r#"{"at":1.500001,"event":"stopping","cause":"time_limit"}"#
        );
        let departure = Box::new(Departure::warning(splay_model::departure::Cause::Program, "odd"));
        assert_eq!(
            json(EventKind::Departure { instance: 2, departure }),
            r#"{"at":1.500001,"event":"warning","instance":2,"text":"odd"}"#
        );
        let churn = EventKind::Churn {
            instance: 2,
            action: NodeAction::Leave,
            due: Duration::from_millis(1500),
            late: Duration::from_micros(250),
            applied: true,
        };
        assert_eq!(
            json(churn),
            concat!(
                r#"{"at":1.500001,"event":"churn","instance":2,"action":"leave","due":1.5,"late":0.00025,"#,
                r#""applied":true}"#
            )
        );
        let ending = EndReason::Exit(3);
        assert_eq!(
            json(EventKind::Ended {
                instance: 1,
                ending,
                usage: ResourceUsage { sent_bytes: 7, ..ResourceUsage::default() }
            }),
            concat!(
                r#"{"at":1.500001,"event":"ended","instance":1,"ending":{"reason":"exit","status":3},"#,
                r#""usage":{"cpu_seconds":0.0,"memory_bytes":0,"sent_bytes":7,"received_bytes":0,"#,
                r#""calls_made":0,"calls_served":0,"thread_errors":0}}"#
            )
        );
    }
}
