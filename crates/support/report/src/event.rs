//! The events of a run. Workers emit those of their instances, and the engine adds its own, such as churn and faults. Every reporter
//! receives the same ones, whether they come from this process or from a testbed.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use splay_model::churn::NodeAction;
use splay_model::departure::{Cause, Departure};
use splay_model::faults::Fault;
use splay_model::layer::LayerSettings;
use splay_model::scenario::{OccurrenceId, ScenarioChange, ScenarioReport};
use splay_model::view::View;

use crate::{
    CallStep, CheckReport, EndReason, InstanceNumber, MessageCounts, OutputStream, ProgramSeed,
    ResourceUsage, Sample, SentTraffic,
};

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Event {
    /// A worker counts the time since 1970, and reporters since the [start of the run](Event::for_reporters).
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
        /// Level of a `splay.log` message: 1 debug, 2 notice, 3 warning, 4 error; 0: none.
        #[serde(skip)]
        level: u8,
        /// Any bytes, without the newline.
        #[serde(serialize_with = "lossy_text")]
        line: Vec<u8>,
    },
    /// An uncaught error ended a thread.
    ThreadDied {
        instance: InstanceNumber,
        /// Message and traceback.
        error: String,
        /// The message alone.
        #[serde(skip)]
        message: String,
        /// The watchdog stopped it, because it ran longer than a slice.
        cut: bool,
        /// It was the thread of `events.run`, and the instance continues without it.
        lives_on: bool,
    },
    /// Something didn't go as asked. Instance 0: no single one. It's no part of a recording, and notes aren't written to
    /// events.jsonl.
    #[serde(rename = "warning")]
    Departure {
        instance: InstanceNumber,
        #[serde(rename = "text", serialize_with = "sentence")]
        departure: Box<Departure>,
    },
    /// A limit of the sandbox has refused something, for the first time in this instance's life.
    #[serde(skip)]
    Limit {
        instance: InstanceNumber,
        /// A field of [`splay_model::Limits`].
        limit: &'static str,
        allowed: u64,
        /// Value that the refused request would have reached.
        reached: u64,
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
    /// What `splay.check` reports. Not written to events.jsonl.
    #[serde(skip)]
    Checked { instance: InstanceNumber, check: Box<CheckReport> },
    /// Samples of `splay.measure`, in the order of their times. Written to samples.csv, not to events.jsonl.
    #[serde(skip)]
    Measured { samples: Vec<Sample> },
    /// Messages by kind, of the instances that have ended since the last such event. It precedes the end of a worker's last
    /// instance. Written to the summary, not to events.jsonl.
    #[serde(skip)]
    Counted { kinds: Vec<(String, MessageCounts)> },
    /// The settings of a layer. Written to the summary, not to events.jsonl.
    #[serde(skip)]
    Layer { instance: InstanceNumber, layer: Box<LayerSettings> },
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
        /// Digest of what `math.random` gave, unless the compiler was on.
        #[serde(skip)]
        drawn: u64,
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
    /// A warning that the program probably doesn't do what its author means.
    pub fn warning(instance: InstanceNumber, at: Duration, text: String) -> Event {
        let departure = Box::new(Departure::warning(Cause::Program, text));
        Event { at, what: EventKind::Departure { instance, departure } }
    }

    /// The instance that it is about; `None`: several, or none.
    #[inline]
    pub fn instance(&self) -> Option<InstanceNumber> {
        match self.what {
            EventKind::Measured { .. }
            | EventKind::Counted { .. }
            | EventKind::Sent { .. }
            | EventKind::Fault { .. }
            | EventKind::Stopping { .. }
            | EventKind::WorkerBroke { .. } => None,
            EventKind::Violated { instance, .. } => instance,
            EventKind::Started { instance }
            | EventKind::Output { instance, .. }
            | EventKind::Limit { instance, .. }
            | EventKind::Departure { instance, .. }
            | EventKind::Seeded { instance, .. }
            | EventKind::Layer { instance, .. }
            | EventKind::ThreadDied { instance, .. }
            | EventKind::Checked { instance, .. }
            | EventKind::Viewed { instance, .. }
            | EventKind::Call { instance, .. }
            | EventKind::Churn { instance, .. }
            | EventKind::Ended { instance, .. } => Some(instance),
        }
    }

    /// Counts a worker's times from `start`, and drops the details of limits and violations, which only hosts and hunts need.
    pub fn for_reporters(self, start: Duration) -> Event {
        let what = match self.what {
            EventKind::Limit { instance, limit, allowed, .. } => {
                EventKind::Departure { instance, departure: Box::new(Departure::of_limit(limit, allowed)) }
            }
            EventKind::Checked { instance, check } => match *check {
                CheckReport::Violated { name, message, .. } => {
                    EventKind::Violated { instance: Some(instance), name, message }
                }
                _ => EventKind::Checked { instance, check },
            },
            EventKind::Measured { mut samples } => {
                for sample in &mut samples {
                    sample.at = sample.at.saturating_sub(start);
                }
                EventKind::Measured { samples }
            }
            other => other,
        };
        Event { at: self.at.saturating_sub(start), what }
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
            json(EventKind::Output {
                instance: 3,
                stream: OutputStream::Out,
                level: 0,
                line: b"caf\xe9".to_vec()
            }),
            r#"{"at":1.500001,"event":"output","instance":3,"stream":"out","line":"caf�"}"#
        );
        assert_eq!(
            json(EventKind::Stopping { cause: StopCause::TimeLimit }),
            r#"{"at":1.500001,"event":"stopping","cause":"time_limit"}"#
        );
        let departure = Box::new(Departure::warning(Cause::Program, "odd"));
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
                usage: ResourceUsage { sent_bytes: 7, ..ResourceUsage::default() },
                drawn: 0
            }),
            concat!(
                r#"{"at":1.500001,"event":"ended","instance":1,"ending":{"reason":"exit","status":3},"#,
                r#""usage":{"cpu_seconds":0.0,"memory_bytes":0,"sent_bytes":7,"received_bytes":0,"#,
                r#""calls_made":0,"calls_served":0,"thread_errors":0}}"#
            )
        );
    }
}
