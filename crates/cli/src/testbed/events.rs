//! Translates the events and reports of a job into the events of a run. Pure.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_model::churn::{ChurnEvent, ChurnSchedule, NodeAction};
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_protocol::api::{JobEvent, JobEventKind, JobState, KillCause, scheduled_event};
use splay_protocol::job_reports::{JobReport, ReportKind, SentRow};
use splay_protocol::session::{Ending, OwnEnd, UsageTotals};
use splay_report::event::{Event, EventKind, StopCause};
use splay_report::{EndReason, MessageCounts, OutputStream, ProgramSeed, ResourceUsage, Sample, SentTraffic};
use splay_reporters::conditions::departure_of_note;
use splay_reporters::job_checks::check_report;
use splay_reporters::run_state::JobOutcome;

pub struct Translator {
    /// Start of the job, in seconds since 1970.
    pub start: f64,
    instances: u32,
    pub time_limit: Option<Duration>,
    schedule: Option<ChurnSchedule>,
    /// The numbers of the faults that some machine has applied.
    faults: BTreeSet<u64>,
    /// The instances that have started at least once.
    started: BTreeSet<u32>,
    /// What the events and reports so far have added to the job's outcome.
    pub outcome: JobOutcome,
}

impl Translator {
    pub fn new(start: f64, instances: u32, schedule: Option<ChurnSchedule>) -> Translator {
        let (faults, started, outcome) = Default::default();
        Translator { start, instances, time_limit: None, schedule, faults, started, outcome }
    }

    /// Converts seconds since 1970 to the time of the run.
    pub fn time(&self, seconds: f64) -> Duration {
        Duration::from_micros(((seconds - self.start) * 1e6).round() as u64)
    }

    pub fn event(&mut self, event: JobEvent) -> Vec<Event> {
        let mut at = self.time(event.at);
        let mut kinds = Vec::new();
        match event.what {
            JobEventKind::Started { position, late_ms, step } => {
                kinds.extend(self.churn_event(position, step, late_ms, true));
                kinds.push(EventKind::Started { instance: position });
            }
            JobEventKind::InstanceEnded { position, ending, detail, step, late_ms, usage, own_end } => {
                // The controller itself reports the end of an instance whose splayd is lost.
                let own_end = own_end.unwrap_or(ending.into());
                let (ending, usage) = (end_reason(own_end, detail), usage_of(usage.unwrap_or_default()));
                kinds.extend(self.churn_event(position, step, late_ms, false));
                kinds.push(EventKind::Ended { instance: position, ending, usage, drawn: 0 });
            }
            JobEventKind::State {
                state: JobState::Stopping, kill_cause: Some(KillCause::TimeLimit), ..
            } => {
                // The machines stop on time even if the controller is suspended.
                at = self.time_limit.unwrap_or(at);
                kinds.push(EventKind::Stopping { cause: StopCause::TimeLimit });
            }
            JobEventKind::State { .. } => {}
            JobEventKind::Limit { position, limit, allowed, .. } => {
                kinds.push(departed(position, Departure::of_limit(&limit, allowed)));
            }
            JobEventKind::Moved { position, from, .. } => {
                let text = format!("the instances of {from} start again elsewhere, without their files");
                let departure = Departure::warning(Cause::Machine, text).of_kind(DepartureKind::Disturbance);
                kinds.push(departed(position, departure));
                if !from.is_empty() {
                    let mishap = format!("{from} lost its instances");
                    if !self.outcome.mishaps.contains(&mishap) {
                        self.outcome.mishaps.push(mishap);
                    }
                    self.outcome.machines.insert(from);
                }
            }
            JobEventKind::Note { text, flaw } => kinds.push(departed(0, departure_of_note(&text, flaw))),
        }
        kinds.into_iter().map(|what| Event { at, what }).collect()
    }

    /// The event of the schedule that a start or an end has carried out, if any.
    fn churn_event(&mut self, instance: u32, step: u64, late_ms: f64, is_start: bool) -> Option<EventKind> {
        let events = self.schedule.as_ref()?.events();
        let (due, action) = if is_start && self.started.insert(instance) && step == 0 {
            (Duration::ZERO, NodeAction::Start)
        } else {
            let &ChurnEvent { at, action, .. } = events.get(scheduled_event(step)?)?;
            (at, action)
        };
        let late = Duration::from_micros((late_ms * 1e3) as u64);
        // A start can first end the old instance, which is no event of its own.
        ((action == NodeAction::Start) == is_start).then_some(EventKind::Churn {
            instance,
            action,
            due,
            late,
            applied: true,
        })
    }

    pub fn report(&mut self, report: JobReport) -> Option<Event> {
        let JobReport { at_us, position: instance, what } = report;
        let at = self.time(at_us as f64 / 1e6);
        let what = match what {
            ReportKind::Lost { why } => departed(
                instance,
                Departure::flaw(Cause::Unknown, why).of_kind(DepartureKind::MissingResults),
            ),
            ReportKind::Warning { .. } | ReportKind::Note { .. } => departed(instance, what.departure()?),
            ReportKind::Output { text, .. } if instance == 0 => {
                departed(0, Departure::warning(Cause::Unknown, text))
            }
            ReportKind::Layer { layer } => EventKind::Layer { instance, layer: Box::new(layer) },
            ReportKind::OnLinks { kind, messages } => EventKind::Counted {
                kinds: vec![(kind, MessageCounts { on_links: messages, ..MessageCounts::default() })],
            },
            ReportKind::Sent { rows } => {
                let row =
                    |SentRow { group, kind, messages, bytes }| SentTraffic { group, kind, messages, bytes };
                EventKind::Sent { rows: rows.into_iter().map(row).collect() }
            }
            ReportKind::Fault { number, fault, over, .. } => self
                .faults
                .insert(number)
                .then_some(EventKind::Fault { fault, over, parsed: None, occurrence: None })?,
            // The controller stores reports unread, so nobody has checked their positions.
            _ if !(1..=self.instances).contains(&instance) => return None,
            ReportKind::Output { kind, text } => {
                let stream =
                    if kind == "err" || kind == "system" { OutputStream::Err } else { OutputStream::Out };
                EventKind::Output { instance, stream, level: 0, line: text.into_bytes() }
            }
            ReportKind::ThreadDied { error, message, cut, lives_on } => {
                EventKind::ThreadDied { instance, error, message, cut, lives_on }
            }
            ReportKind::Violated { name, message } => {
                EventKind::Violated { instance: Some(instance), name, message }
            }
            ReportKind::Declared { .. }
            | ReportKind::Reached { .. }
            | ReportKind::Check { .. }
            | ReportKind::Called { .. }
            | ReportKind::Setting { .. }
            | ReportKind::Operation { .. }
            | ReportKind::Verdict { .. } => {
                EventKind::Checked { instance, check: Box::new(check_report(what)?) }
            }
            ReportKind::Connectivity { is_online, has_instance, due_us, late_us } => EventKind::Churn {
                instance,
                action: if is_online { NodeAction::Online } else { NodeAction::Offline },
                due: Duration::from_micros(due_us),
                late: Duration::from_micros(late_us),
                applied: has_instance,
            },
            ReportKind::Seeded { bits } => EventKind::Seeded { instance, seed: ProgramSeed { bits } },
            ReportKind::Sample { name, value, key } => {
                EventKind::Measured { samples: vec![Sample { instance, at, name, value, key }] }
            }
            ReportKind::Loaded { .. }
            | ReportKind::Clock { .. }
            | ReportKind::Host(_)
            | ReportKind::Outage { .. }
            | ReportKind::Silence { .. }
            | ReportKind::FileMissing { .. }
            | ReportKind::ModuleMissing { .. }
            | ReportKind::FileLeft { .. }
            | ReportKind::End
            | ReportKind::Unknown => return None,
        };
        Some(Event { at, what })
    }
}

fn departed(instance: u32, departure: Departure) -> EventKind {
    EventKind::Departure { instance, departure: Box::new(departure) }
}

fn end_reason(OwnEnd { ending, exit_code, limit }: OwnEnd, detail: String) -> EndReason {
    match ending {
        Ending::Finished => exit_code.map_or(EndReason::Finished, EndReason::Exit),
        Ending::ExitCode => EndReason::Exit(exit_code.unwrap_or(1)),
        Ending::Limit if limit.as_deref() == Some("max_memory_bytes") => EndReason::Memory,
        Ending::Error | Ending::Limit => EndReason::Error(detail),
        Ending::Stopped | Ending::Churn => EndReason::Stopped,
        Ending::Lost => EndReason::Lost,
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
        sent_messages,
        wire_bytes,
    } = usage;
    let cpu = Duration::from_micros(cpu_us);
    let [sent_messages, wire_bytes] = [sent_messages, wire_bytes].map(Option::unwrap_or_default);
    ResourceUsage {
        cpu,
        memory_bytes,
        sent_bytes,
        received_bytes,
        sent_messages,
        wire_bytes,
        calls_made,
        calls_served,
        thread_errors,
    }
}

#[cfg(test)]
mod tests {
    use splay_import::churn::expand_schedule;
    use splay_model::seed::Seed;
    use splay_protocol::api::{ChurnFlaw, EXTRA_STEP_BITS};

    use super::*;

    #[test]
    fn a_late_start_carries_out_the_event_of_its_step() {
        let schedule = expand_schedule("0 1 2 3 4\n", Seed::new(1)).unwrap();
        let mut translator = Translator::new(100.0, 1, Some(schedule));
        let mut due_of = |step| {
            let what = JobEventKind::Started { position: 1, late_ms: 0.0, step };
            match translator.event(JobEvent { number: 1, at: 104.0, what })[0].what {
                EventKind::Churn { due, .. } => Some(due.as_secs()),
                _ => None,
            }
        };
        let third = 3 << EXTRA_STEP_BITS;
        assert_eq!([0, 0, third, third + 1].map(&mut due_of), [Some(0), None, Some(2), None]);
    }

    #[test]
    fn churn_that_was_not_kept_is_a_flaw_but_lateness_blames_no_machine() {
        for (flaw, departure) in [
            (Some(ChurnFlaw::NoSeat), Departure::flaw(Cause::Machine, "no seat for 2 instances")),
            (Some(ChurnFlaw::MissedEvents), Departure::flaw(Cause::Unknown, "an event was 9 s late")),
            (None, Departure::warning(Cause::Unknown, "another note")),
        ] {
            let mut translator = Translator::new(0.0, 1, None);
            let events = translator.event(JobEvent {
                number: 1,
                at: 1.0,
                what: JobEventKind::Note { text: departure.to_string(), flaw },
            });
            assert_eq!(events[0].what, departed(0, departure));
        }
    }
}
