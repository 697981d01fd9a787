//! Counts the states in which the runs' checks ended, for each row of the summary.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::quantity::counted;
use splay_overlay_svg::svg::escape;
use splay_report::checks::CheckState;

use super::Report;
use crate::metrics::row::RunRecord;
use crate::report::table::{Format, Table};

pub const FILE: &str = "checks.csv";

/// A longer table is left to the report and the file.
const MAX_PRINTED_ROWS: usize = 20;

const COLUMNS: [(CheckState, &str); 4] = [
    (CheckState::Held, "held"),
    (CheckState::Violated, "violated"),
    (CheckState::NeverExercised, "never_exercised"),
    (CheckState::NotSupported, "not_supported"),
];

impl Report<'_> {
    /// A row for each combination and check, with the number of runs in each state; `None`: no run has a check.
    pub(super) fn check_table(&self) -> Option<Table> {
        let factors = self.varied();
        let mut counts: Vec<(Vec<&str>, BTreeMap<&str, [usize; 4]>)> = Vec::new();
        for record in &self.records {
            let levels: Vec<&str> = factors.iter().map(|factor| record.levels[*factor].as_str()).collect();
            let row = counts.iter().rposition(|(known, _)| *known == levels).unwrap_or_else(|| {
                counts.push((levels, BTreeMap::new()));
                counts.len() - 1
            });
            for check in record.checks.iter().flat_map(|checks| checks.iter()) {
                let column = COLUMNS.iter().position(|(state, _)| *state == check.state);
                counts[row].1.entry(&check.name).or_default()[column.expect("each state has one")] += 1;
            }
        }
        let mut header: Vec<String> = factors.iter().map(|factor| (*factor).to_owned()).collect();
        for name in ["check"].into_iter().chain(COLUMNS.map(|(_, name)| name)) {
            let is_taken = factors.iter().any(|factor| factor.eq_ignore_ascii_case(name));
            header.push(if is_taken { format!("{name}_") } else { name.to_owned() });
        }
        let mut rows = vec![header];
        for (levels, checks) in counts {
            for (name, runs) in checks {
                let texts = levels.iter().chain([&name]).map(|text| (*text).to_owned());
                rows.push(texts.chain(runs.map(|count| count.to_string())).collect());
            }
        }
        (rows.len() > 1).then(|| Table::from(rows))
    }

    fn runs_whose_checks_held(&self) -> usize {
        let has_held = |record: &&RunRecord| {
            let checks = record.checks.as_ref().filter(|checks| record.succeeded() && !checks.is_empty());
            checks.is_some_and(|checks| checks.iter().all(|check| check.state == CheckState::Held))
        };
        self.records.iter().filter(has_held).count()
    }

    /// The report's section on the checks: a sentence if all have held in every run, and otherwise their table.
    pub(super) fn checks_html(&self) -> String {
        let Some(table) = self.check_table() else { return String::new() };
        let (held, all) = (self.runs_whose_checks_held(), self.records.len());
        let link = format!("<a href=\"{FILE}\">{FILE}</a>");
        let body = if held == all {
            let checks =
                self.records.iter().flat_map(|record| &record.checks).flat_map(|checks| checks.iter());
            let names: BTreeSet<&str> = checks.map(|check| check.name.as_str()).collect();
            let names = escape(&Vec::from_iter(names).join(", "));
            format!("<p>All held in {}: {names} ({link}).</p>\n", counted(all, "run"))
        } else {
            format!("<p>The number of runs in each state ({link}).</p>\n{}", table.html())
        };
        format!("<h2>Checks</h2>\n{body}")
    }

    /// What the terminal says about the checks: a line if all have held in every run, and otherwise their table.
    pub fn check_summary(&self) -> Option<String> {
        let table = self.check_table()?;
        let (held, all) = (self.runs_whose_checks_held(), self.records.len());
        let line = match held {
            0 => "no run passed all of its checks".to_owned(),
            _ => format!("all checks held in {held} of {all} runs"),
        };
        Some(match table.rows.len() {
            _ if held == all => line,
            ..=MAX_PRINTED_ROWS => format!("{line}:\n{}", table.print(Format::Text).trim_end()),
            _ => format!("{line}; {FILE} and the report count their states for each row"),
        })
    }
}
