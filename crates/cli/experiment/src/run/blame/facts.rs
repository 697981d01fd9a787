//! Reads what the files of a run say about its end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::ExitStatus;

use splay_machines::ERRORS;
use splay_model::departure::Departure;
use splay_report::EndReason;
use splay_report::checks::Check;
use splay_reporters::results::ReadError;
use splay_reporters::summary::{InstanceRow, Summary};
use splay_runtime::memory::SHORTAGE_FILE;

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
    pub departures: Vec<Departure>,
    pub memory_shortage: Option<MemoryShortage>,
    /// For a job with a flaw: a machine that couldn't reach the controller for a while, which may explain it.
    pub cut_off: Option<String>,
    /// For a job: its machines, and those that have lost their instances.
    pub machines: BTreeSet<String>,
    pub lost_on: BTreeSet<String>,
}

/// The machine had no more memory for the run. An instance that exceeds its own limit doesn't count.
#[derive(Debug, Clone, Default)]
pub struct MemoryShortage {
    /// How much the run could get, if it has found out.
    pub reachable_bytes: Option<u64>,
    /// The machines on which it couldn't get more. The caller adds them.
    pub too_small: BTreeSet<String>,
}

impl MemoryShortage {
    fn read(results: &Path) -> Option<MemoryShortage> {
        let text = std::fs::read_to_string(results.join(SHORTAGE_FILE)).ok()?;
        Some(MemoryShortage { reachable_bytes: text.parse().ok(), too_small: BTreeSet::new() })
    }
}

/// How many processes this machine's kernel has killed for lack of memory. `None`: it doesn't say.
pub fn kills_for_memory() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/vmstat").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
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
        let memory_shortage = MemoryShortage::read(results);
        let Some(summary) = Summary::read_after_exit(results, exit)? else {
            return Ok(Facts {
                exit,
                machine,
                is_job,
                message: message_in(folder, false),
                memory_shortage,
                ..Facts::default()
            });
        };
        let has_flaws = !summary.flaws().is_empty();
        let outage = if has_flaws { summary.outages.iter().flatten().next() } else { None };
        Ok(Facts {
            exit,
            machine,
            loss: None,
            is_job,
            message: summary.flaws().last().cloned().unwrap_or_else(|| message_in(folder, true)),
            has_summary: true,
            has_flaws,
            violations: summary.violations().cloned().collect(),
            memory_shortage,
            cut_off: outage.map(|outage| outage.machine.clone()),
            lost_on: if is_job {
                machines_with_lost_instances(results, &summary.per_instance)?
            } else {
                BTreeSet::new()
            },
            departures: summary.departures,
            machines: summary.machines.unwrap_or_default(),
        })
    }

    /// `None`: a signal has ended the process.
    pub fn status(&self) -> Option<u8> {
        self.exit.code().map(|code| code as u8)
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
fn machines_with_lost_instances(results: &Path, rows: &[InstanceRow]) -> Result<BTreeSet<String>, ReadError> {
    if !rows.iter().any(|row| row.ending == Some(EndReason::Lost)) {
        return Ok(BTreeSet::new());
    }
    let path = results.join("machines.csv");
    let table = std::fs::read(&path).map_err(|source| ReadError { path: path.clone(), source })?;
    let mut places: BTreeMap<u32, String> = BTreeMap::new();
    for row in csv::Reader::from_reader(&table[..]).into_records() {
        let row = row.map_err(|error| ReadError::damaged(&path, error))?;
        let (Some(Ok(instance)), Some(machine)) = (row.get(0).map(str::parse), row.get(1)) else {
            return Err(ReadError::damaged(&path, "a row lacks its instance or its machine"));
        };
        places.insert(instance, machine.to_owned());
    }
    let machines_with = |is_meant: fn(&EndReason) -> bool| -> BTreeSet<String> {
        let rows = rows.iter().filter(|row| row.ending.as_ref().is_some_and(is_meant));
        rows.filter_map(|row| places.get(&row.instance).cloned()).collect()
    };
    let with_errors = machines_with(|ending| matches!(ending, EndReason::Error(_)));
    Ok(&machines_with(|ending| *ending == EndReason::Lost) - &with_errors)
}
