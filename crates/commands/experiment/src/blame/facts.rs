//! Reads what the files of a run say about its end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitStatus;

use splay_machines::ERRORS;
use splay_report::EndReason;
use splay_report::checks::Check;
use splay_report::event::StopCause;
use splay_reporters::results::ReadError;
use splay_reporters::summary::{InstanceRow, Summary};

use crate::modes::StoredOptions;

/// The error that Lua raises when an allocation fails.
const NO_MEMORY: &str = "not enough memory";

/// What is known about one attempt at a run.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub exit: ExitStatus,
    /// The machine of its process, which for a job is only the client.
    pub machine: String,
    /// A machine that the sweep has lost meanwhile.
    pub loss: Option<String>,
    pub is_job: bool,
    /// What the process gave as the reason for its failure.
    pub message: String,
    pub has_summary: bool,
    pub has_flaws: bool,
    pub violations: Vec<Check>,
    /// The machine refused memory. An instance that exceeds its own limit doesn't count.
    pub lacked_memory: bool,
    /// For a job: what has disturbed its machines.
    pub mishaps: Vec<String>,
    /// For a job: its machines, and those that have lost their instances.
    pub machines: BTreeSet<String>,
    pub lost_on: BTreeSet<String>,
}

impl Facts {
    /// Reads the folder and the results of a run whose process has exited. The caller adds the loss of a machine.
    pub fn read(
        folder: &Path,
        results: &Path,
        exit: ExitStatus,
        machine: String,
        is_job: bool,
    ) -> Result<Facts, ReadError> {
        let Some(summary) = Summary::read_after_exit(results, exit)? else {
            return Ok(Facts {
                exit,
                machine,
                is_job,
                message: message_in(folder, false),
                ..Facts::default()
            });
        };
        let is_refused = |row: &InstanceRow| {
            row.ending == Some(EndReason::Memory) || row.first_thread_error.as_deref() == Some(NO_MEMORY)
        };
        let lacked_memory = summary.stopped_by == Some(StopCause::OutOfMemory)
            || summary.per_instance.iter().any(is_refused)
                && StoredOptions::read(results)?.max_memory_bytes.is_none();
        let has_flaws = !summary.flaws().is_empty();
        let mut mishaps = summary.mishaps.clone();
        // An outage between machines is among the mishaps already. Losing the controller only matters if it has left a flaw, for
        // example by delaying churn.
        if has_flaws && let Some(outage) = summary.outages.iter().flatten().next() {
            mishaps.push(format!("{} couldn't reach the controller", outage.machine));
        }
        Ok(Facts {
            exit,
            machine,
            loss: None,
            is_job,
            message: summary.flaws().last().cloned().unwrap_or_else(|| message_in(folder, true)),
            has_summary: true,
            has_flaws,
            violations: summary.violations().cloned().collect(),
            lacked_memory,
            mishaps,
            lost_on: if is_job {
                machines_with_lost_instances(results, &summary.per_instance)
            } else {
                BTreeSet::new()
            },
            machines: summary.machines.unwrap_or_default(),
        })
    }

    pub fn has_succeeded(&self) -> bool {
        self.exit.success() && !self.has_flaws
    }
}

/// A process that gives up prints its reason last, unless it goes on to write and print a summary.
fn message_in(folder: &Path, has_summary: bool) -> String {
    let errors = std::fs::read(folder.join(ERRORS)).unwrap_or_default();
    let errors = String::from_utf8_lossy(&errors);
    let mut messages = errors.split("splay: ").map(str::trim).filter(|message| !message.is_empty());
    let message = if has_summary { messages.next() } else { messages.last() };
    message.and_then(|message| message.lines().next()).unwrap_or("no message").to_owned()
}

/// An instance that blocks its worker ends with an error and takes its neighbours along, so their machine doesn't count.
fn machines_with_lost_instances(results: &Path, rows: &[InstanceRow]) -> BTreeSet<String> {
    let places =
        csv::Reader::from_path(results.join("machines.csv")).into_iter().flat_map(csv::Reader::into_records);
    let place = |row: csv::StringRecord| Some((row.get(0)?.parse().ok()?, row.get(1)?.to_owned()));
    let places: BTreeMap<u32, String> = places.flatten().filter_map(place).collect();
    let machines_with = |is_meant: fn(&EndReason) -> bool| -> BTreeSet<String> {
        let rows = rows.iter().filter(|row| row.ending.as_ref().is_some_and(is_meant));
        rows.filter_map(|row| places.get(&row.instance).cloned()).collect()
    };
    let with_errors = machines_with(|ending| matches!(ending, EndReason::Error(_)));
    &machines_with(|ending| *ending == EndReason::Lost) - &with_errors
}
