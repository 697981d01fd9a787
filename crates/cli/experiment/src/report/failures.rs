//! The section on failed runs, with which the page begins.

use std::fmt::Write as _;

use splay_common::shell::shell_line;
use splay_model::quantity::counted;
use splay_overlay_svg::svg::escape;

use super::Report;
use crate::metrics::row::RunRecord;

/// Every run can have its own reason, and the results shouldn't be pages away.
const MAX_REASONS: usize = 3;

impl Report<'_> {
    /// The most frequent reasons, each with a command that repeats it, and then the commands of all failed runs.
    pub(super) fn failures_html(&self) -> String {
        let failed: Vec<&RunRecord> = self.records.iter().filter(|record| !record.succeeded()).collect();
        if failed.is_empty() {
            return String::new();
        }
        let all = counted(self.records.len(), "run");
        let mut html =
            format!("<section class=\"failed-runs\">\n<h2>{} of {all} failed</h2>\n", failed.len());
        html += if failed.len() == self.records.len() {
            "<p>There are no results to plot.</p>\n"
        } else {
            "<p>The tables and plots below have no mean for the levels of these runs.</p>\n"
        };
        let mut sorted = failed.clone();
        sorted.sort_by_key(|record| (record.status, &record.reason));
        let mut groups: Vec<&[&RunRecord]> = sorted
            .chunk_by(|one, other| (one.status, &one.reason) == (other.status, &other.reason))
            .collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
        for group in groups.iter().take(MAX_REASONS) {
            let first = group[0];
            let reason = first.reason.clone().unwrap_or_else(|| format!("exit status {}", first.status));
            let runs = match group.len() {
                1 => format!("The run with {}", self.settings_of(first)),
                count => format!("{count} runs, such as the one with {}", self.settings_of(first)),
            };
            let [runs, reason, command] =
                [runs, reason, shell_line(&first.command)].map(|text| escape(&text));
            // Writing into memory does not fail.
            let _ = writeln!(html, "<p>{runs}: <b>{reason}</b></p>\n<pre>{command}</pre>");
        }
        let others: usize = groups.iter().skip(MAX_REASONS).map(|group| group.len()).sum();
        if others > 0 {
            let _ = writeln!(html, "<p>{} failed in other ways.</p>", counted(others, "more run"));
        }
        html + &commands_html("Failed runs", &failed) + "</section>\n"
    }

    /// Tells a run from the others: `fanout = 2, seed 3`.
    fn settings_of(&self, record: &RunRecord) -> String {
        let levels = self.varied().into_iter().map(|factor| format!("{factor} = {}", record.levels[factor]));
        levels.chain([format!("seed {}", record.seed)]).collect::<Vec<_>>().join(", ")
    }
}

/// A folded list of the commands that repeat these runs, with the reason for each failure.
pub(super) fn commands_html(title: &str, records: &[&RunRecord]) -> String {
    let mut html =
        format!("<details><summary>{title}: {}</summary><pre>\n", counted(records.len(), "command"));
    for record in records {
        let reason = record.reason.as_ref().map(|reason| format!("   # {reason}")).unwrap_or_default();
        let _ = writeln!(html, "{}{}", escape(&shell_line(&record.command)), escape(&reason));
    }
    html + "</pre></details>\n"
}
