//! Reports when instances start and end.

use std::time::Instant;

use splay_drivers::system::{refused_writes, stalls};
use splay_model::message_kind::CountsByKind;
use splay_protocol::session::{Ending, OwnEnd, UsageTotals};
use splay_runtime::host::{EndReason, ResourceUsage};

use super::{ReportWriter, StopReason, shortened, usage_totals};
use crate::pipe::{EndReport, FromJobd, StartReport};

impl ReportWriter {
    /// Reports an ordered instance that was never loaded.
    pub fn instance_not_loaded(&self, position: u32) {
        self.send(FromJobd::Ended(EndReport {
            position,
            at_us: 0,
            ending: Ending::Stopped,
            own_end: Ending::Stopped.into(),
            detail: String::new(),
            usage: UsageTotals::default(),
            messages: CountsByKind::new(),
            step: 0,
            planned_us: 0,
            acted_us: 0,
            instance: 0,
            unstarted: 1,
        }));
    }

    pub(super) fn instance_started(&mut self, position: u32, at_us: u64) {
        stalls::begin();
        self.latest_start_us = at_us;
        let Some(instance) = self.instances.get_mut(&position) else { return };
        instance.started = true;
        let (planned_us, step, instance) = (instance.planned_us, instance.step, instance.number);
        self.starts.borrow_mut().push(StartReport { position, at_us, planned_us, step, instance });
        self.starts_since.set(self.starts_since.get().or_else(|| Some(Instant::now())));
    }

    pub(super) fn instance_ended(
        &mut self,
        position: u32,
        at_us: u64,
        reason: EndReason,
        usage: &ResourceUsage,
    ) {
        let messages = std::mem::take(&mut self.ending_messages);
        // If start and stop were both late, the program had no time to run. Both are reported all
        // the same.
        if self.instances.get(&position).is_some_and(|instance| instance.released && !instance.started) {
            self.instance_started(position, at_us);
        }
        let Some(instance) = self.instances.remove(&position) else { return };
        self.broken.remove(&position);
        let violation = self.violations.remove(&position);
        if self.running().remove(&position).is_none() {
            // The watchdog has already reported its end.
            return;
        }
        let unstarted = !instance.released && reason == EndReason::Stopped;
        let plain = |ending, detail: &str| StopReason {
            ending,
            detail: detail.to_owned(),
            step: 0,
            planned_us: 0,
            acted_us: 0,
        };
        match reason {
            EndReason::Stopped | EndReason::Lost => self.exited.remove(&position),
            _ => self.exited.insert(position),
        };
        let exit_code = match reason {
            EndReason::Exit(code) => Some(code),
            _ => None,
        };
        let limit = (reason == EndReason::Memory).then(|| "max_memory_bytes".to_owned());
        let StopReason { ending, detail, step, planned_us, acted_us } = match reason {
            EndReason::Finished | EndReason::Exit(0) => plain(Ending::Finished, ""),
            EndReason::Exit(code) => plain(Ending::ExitCode, &format!("exit code {code}")),
            EndReason::Error(error) => {
                self.add_text(at_us, position, &error, None);
                plain(Ending::Error, &error)
            }
            EndReason::Memory => {
                let allowed = self.limits.max_memory_bytes;
                plain(Ending::Limit, &format!("max_memory_bytes {allowed}: all used"))
            }
            EndReason::Stopped | EndReason::Lost => match instance.stop_reason {
                Some(stop_reason) => stop_reason,
                None => plain(Ending::Stopped, ""),
            },
        };
        let own_end = OwnEnd { ending, exit_code, limit };
        let (ending, detail) = match (ending, violation) {
            (Ending::Finished | Ending::Stopped | Ending::Churn, Some(text)) => (Ending::Error, text),
            _ => (ending, detail),
        };
        self.add_file_notes(at_us);
        let machine = Some(self.machine.as_str());
        let departures = [stalls::take_departure(machine), refused_writes::take_departure(machine)];
        for departure in departures.into_iter().flatten() {
            self.add_departure(at_us, position, departure);
        }
        self.flush_with_traffic();
        self.send(FromJobd::Ended(EndReport {
            position,
            at_us,
            ending,
            own_end,
            detail: shortened(&detail),
            usage: usage_totals(usage),
            messages,
            step,
            planned_us,
            acted_us,
            instance: instance.number,
            unstarted: unstarted.into(),
        }));
    }
}
