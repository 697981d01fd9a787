//! Translates the events and log lines of a job into the events of a run. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_model::churn::{ChurnSchedule, NodeAction};
use splay_protocol::api::{JobEvent, JobEventKind, JobState, LogLine, TIME_LIMIT};
use splay_protocol::sample_line::SampleLine;
use splay_protocol::session::{self, UsageTotals};
use splay_report::EndReason;
use splay_report::event::{Event, EventKind, StopCause};
use splay_runtime::host::{OutputStream, ResourceUsage, Sample};

pub struct Translator {
    /// Start of the job, in seconds since 1970.
    start: f64,
    /// By instance: its events of churn.
    churn: BTreeMap<u32, Vec<(Duration, NodeAction)>>,
    warnings: BTreeSet<String>,
}

impl Translator {
    pub fn new(start: f64, schedule: Option<&ChurnSchedule>) -> Translator {
        let mut churn: BTreeMap<u32, Vec<_>> = BTreeMap::new();
        for event in schedule.into_iter().flat_map(ChurnSchedule::events) {
            churn.entry(event.node).or_default().push((event.at, event.action));
        }
        Translator { start, churn, warnings: BTreeSet::new() }
    }

    /// The time of the run for one since 1970.
    pub fn time(&self, seconds: f64) -> Duration {
        Duration::from_micros(((seconds - self.start) * 1e6).round() as u64)
    }

    pub fn event(&mut self, event: JobEvent) -> Vec<Event> {
        let at = self.time(event.at);
        let kinds = match event.what {
            JobEventKind::Started { position, late_ms, .. } => {
                vec![
                    self.churn_event(position, at, late_ms, true),
                    Some(EventKind::Started { instance: position }),
                ]
            }
            JobEventKind::InstanceEnded { position, ending, detail, step, late_ms, usage } => {
                let (ending, usage) = (ending_of(ending, detail), usage_of(usage.unwrap_or_default()));
                let churn = self.churn_event(position, at, late_ms, false).filter(|_| step > 0);
                vec![churn, Some(EventKind::Ended { instance: position, ending, usage })]
            }
            JobEventKind::State { state: JobState::Stopping, why } if why.starts_with(TIME_LIMIT) => {
                vec![Some(EventKind::Stopping { cause: StopCause::TimeLimit })]
            }
            JobEventKind::Limit { position, limit, allowed, .. } => {
                vec![self.warning(position, format!("an instance has met the limit {limit} of {allowed}"))]
            }
            JobEventKind::Moved { position, from, .. } => {
                vec![self.warning(position, format!("the instances of {from} start again elsewhere"))]
            }
            JobEventKind::Note { text } => vec![self.warning(0, text)],
            JobEventKind::State { .. } => Vec::new(),
        };
        kinds.into_iter().flatten().map(|what| Event { at, what }).collect()
    }

    /// The scheduled start or end of an instance that is closest to a reported one.
    fn churn_event(&self, instance: u32, at: Duration, late_ms: f64, is_start: bool) -> Option<EventKind> {
        let late = Duration::from_micros((late_ms * 1e3) as u64);
        let events = self
            .churn
            .get(&instance)?
            .iter()
            .filter(|(_, action)| (*action == NodeAction::Start) == is_start);
        let &(due, action) = events.min_by_key(|(due, _)| at.abs_diff(*due + late))?;
        // The instance of a lost machine starts again at a time that no schedule has.
        let is_scheduled = !is_start || at.abs_diff(due + late) < Duration::from_secs(1);
        is_scheduled.then_some(EventKind::Churn { instance, action, due, late, applied: true })
    }

    pub fn line(&mut self, line: LogLine) -> Option<Event> {
        let LogLine { at_us, position: instance, kind, text, .. } = line;
        let at = self.time(at_us as f64 / 1e6);
        let output = |stream| EventKind::Output { instance, stream, line: text.clone().into_bytes() };
        let what = match (kind.as_str(), text.strip_prefix("[splayd] warning: ")) {
            ("system", Some(warning)) => self.warning(instance, warning.to_owned())?,
            _ if instance == 0 => self.warning(instance, text.clone())?,
            // places.csv has the sites.
            ("system", None) if text.starts_with("[splayd] at site ") => return None,
            ("system", None) => output(OutputStream::Err),
            ("err", _) => error_in(instance, &text).unwrap_or_else(|| output(OutputStream::Err)),
            _ => match SampleLine::parse(&text) {
                Some(SampleLine { name, value, key }) => {
                    EventKind::Measured { samples: vec![Sample { instance, at, name, value, key }] }
                }
                None => output(OutputStream::Out),
            },
        };
        Some(Event { at, what })
    }

    /// Each machine sends the same warnings. Warnings of the whole job have the instance 0.
    fn warning(&mut self, instance: u32, text: String) -> Option<EventKind> {
        self.warnings.insert(text.clone()).then_some(EventKind::Warning { instance, text })
    }
}

/// Recognises the lines with which a splayd reports a violated check or the error of a thread.
fn error_in(instance: u32, text: &str) -> Option<EventKind> {
    if let Some((name, message)) = text.strip_prefix("violated: ").and_then(|rest| rest.split_once(": ")) {
        return Some(EventKind::Violated {
            instance: Some(instance),
            name: name.into(),
            message: message.into(),
        });
    }
    let (_, reason) = text.strip_prefix("[splay.events] E: ")?.split_once(" DIE (error: ")?;
    let reason = reason.strip_suffix(')').unwrap_or(reason).to_owned();
    Some(EventKind::ThreadDied { instance, error: text.to_owned(), reason, cut: false, lives_on: false })
}

fn ending_of(ending: session::Ending, detail: String) -> EndReason {
    match ending {
        session::Ending::Finished => EndReason::Finished,
        session::Ending::ExitCode => {
            EndReason::Exit(detail.trim_start_matches("exit code ").parse().unwrap_or(1))
        }
        session::Ending::Limit if detail.starts_with("max_memory_bytes") => EndReason::Memory,
        session::Ending::Error | session::Ending::Limit => EndReason::Error(detail),
        session::Ending::Stopped | session::Ending::Churn => EndReason::Stopped,
        session::Ending::Lost => EndReason::Lost,
    }
}

fn usage_of(usage: UsageTotals) -> ResourceUsage {
    let UsageTotals {
        cpu_us,
        memory_bytes,
        sent_bytes,
        received_bytes,
        calls_made,
        calls_served,
        thread_errors,
    } = usage;
    let cpu = Duration::from_micros(cpu_us);
    ResourceUsage { cpu, memory_bytes, sent_bytes, received_bytes, calls_made, calls_served, thread_errors }
}
