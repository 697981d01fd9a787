//! The content of summary.json, for the run that writes it and for every command that reads it.
//!
//! The summaries of all releases have to open, so a field that release 0.1.0 didn't write is an `Option` or has a default. All
//! other fields are required, which keeps a damaged file from passing for an uneventful run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use serde::{Deserialize, Serialize};
use splay_model::churn::stats::Distribution;
use splay_model::departure::Departure;
use splay_model::layer::LayerSettings;
use splay_report::checks::{Check, CheckState, Checks};
use splay_report::event::{StopCause, UsageFields};
use splay_report::{EndReason, MessageCounts, ResourceUsage};

use super::abridged::AbridgedSummary;
use crate::machines::{MachineClock, Outage};
use crate::results::{self, ReadError};
use crate::run_state::first_line;

pub const SUMMARY: &str = "summary.json";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Summary {
    pub app: PathBuf,
    pub started_at: String,
    pub duration_seconds: f64,
    pub status: u8,
    pub stopped_by: Option<StopCause>,
    /// Since 0.5.0.
    pub checks: Option<Checks>,
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Since 0.8.0.
    #[serde(default)]
    pub departures: Vec<Departure>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub layers: Vec<LayerSettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flaws: Option<Vec<String>>,
    /// Only a testbed's jobs have this field and the next three.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mishaps: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clocks: Option<Vec<MachineClock>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outages: Option<Vec<Outage>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machines: Option<BTreeSet<String>>,
    pub instances: u32,
    /// Since 0.4.0.
    pub mean_live: Option<f64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, GroupTotals>,
    pub ended_well: u32,
    pub failed: u32,
    pub never_started: u32,
    pub lines: u64,
    /// See [`crate::counted::names`]. Since 0.7.0.
    pub counted: Option<Vec<String>>,
    pub usage: Usage,
    /// By kind. Since 0.3.0.
    pub messages: Option<BTreeMap<String, MessageCounts>>,
    /// Delays of churn events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn_late_seconds: Option<Distribution>,
    pub per_instance: Vec<InstanceRow>,
}

impl Summary {
    /// Reads the summary in a run's results folder.
    pub fn read(results: &Path) -> Result<Summary, ReadError> {
        let path = results.join(SUMMARY);
        results::read(&path)
            .or_else(|error| results::read::<AbridgedSummary>(&path).map(Summary::from).or(Err(error)))
    }

    /// For a run that may have failed before it wrote a summary.
    pub fn read_if_present(results: &Path) -> Result<Option<Summary>, ReadError> {
        match Summary::read(results) {
            Err(error) if error.is_missing() => Ok(None),
            read => read.map(Some),
        }
    }

    /// See [`results::read_after_exit`].
    pub fn read_after_exit(results: &Path, exit: ExitStatus) -> Result<Option<Summary>, ReadError> {
        results::read_after_exit(&results.join(SUMMARY), exit)
    }

    pub fn violations(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().flat_map(|checks| checks.in_state(CheckState::Violated))
    }

    /// The reasons why the run's results don't count.
    pub fn flaws(&self) -> &[String] {
        self.flaws.as_deref().unwrap_or(&[])
    }

    /// The first line of the error of the first instance that has one.
    pub fn first_error(&self) -> Option<&str> {
        self.per_instance.iter().find_map(|row| match (&row.first_thread_error, &row.ending) {
            (Some(error), _) | (None, Some(EndReason::Error(error))) => Some(first_line(error)),
            _ => None,
        })
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Usage {
    #[serde(flatten)]
    pub fields: UsageFields,
    /// `None`: the release that made the run didn't count them.
    pub sent_messages: Option<u64>,
    pub wire_bytes: Option<u64>,
}

impl Usage {
    pub(super) fn of(usage: &ResourceUsage) -> Usage {
        Usage {
            fields: usage.into(),
            sent_messages: Some(usage.sent_messages),
            wire_bytes: Some(usage.wire_bytes),
        }
    }
}

/// Sums over the members of a group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GroupTotals {
    pub instances: u32,
    pub mean_live: f64,
    pub sent_bytes: u64,
    pub calls_made: u64,
}

impl GroupTotals {
    pub(super) fn add(&mut self, live_share: f64, sent_bytes: u64, calls_made: u64) {
        self.instances += 1;
        self.mean_live += live_share;
        self.sent_bytes += sent_bytes;
        self.calls_made += calls_made;
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct InstanceRow {
    pub instance: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// `None`: the instance never started.
    pub ending: Option<EndReason>,
    pub started_at: Option<f64>,
    pub ended_at: Option<f64>,
    pub starts: u32,
    /// The fraction of the run in which it was live. Since 0.7.0.
    pub live: Option<f64>,
    pub lines: u64,
    pub usage: Usage,
    pub threads_died: u64,
    pub first_thread_error: Option<String>,
}
