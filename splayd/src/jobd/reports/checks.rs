//! Converts what instances report about their checks.

use splay_protocol::job_reports::ReportKind;
use splay_runtime::host::{CheckKind, CheckReport, CheckStage, CoverageReport, word_of};

use super::{ReportWriter, shortened};

/// The names are outside the instances' memory limits. Further states are reported each time that they are reached.
const MAX_REMEMBERED_STATES: usize = 256;

impl ReportWriter {
    pub(super) fn handle_check(&mut self, position: u32, at_us: u64, check: CheckReport) {
        match check {
            CheckReport::Violated { name, message, .. } => {
                let text = format!("violated: {name}: {message}");
                let report = ReportKind::Violated { name: shortened(&name), message: shortened(&message) };
                if self.violations.contains_key(&position) {
                    return self.add_text(at_us, position, &text, Some(report));
                }
                // The first violation stops the run, so it is reported even if the instance's log is full.
                self.add_report(at_us, position, report);
                self.add_text(at_us, position, &text, None);
                self.violations.insert(position, text);
            }
            CheckReport::Operation { history, model, level, session, number, phase } => {
                let history = shortened(&history);
                match self.histories.report(position, (&history, model, level), session, number, phase) {
                    Some(report) => self.add_report(at_us, position, report),
                    None => self.add_stage(
                        at_us,
                        position,
                        (history, CheckKind::History),
                        CheckStage::Unsupported,
                    ),
                }
            }
            CheckReport::Stage { name, kind: CheckKind::Reachable, stage: CheckStage::Registered } => {
                self.add_report(at_us, position, ReportKind::Declared { name: shortened(&name) });
            }
            CheckReport::Stage { name, kind: CheckKind::Reachable, .. } => {
                // A program can mark the same state any number of times.
                let name = shortened(&name);
                if !self.reached.contains(&name) {
                    if self.reached.len() < MAX_REMEMBERED_STATES {
                        self.reached.insert(name.clone());
                    }
                    self.add_report(at_us, position, ReportKind::Reached { name });
                }
            }
            CheckReport::Stage { name, kind, stage } => {
                self.add_stage(at_us, position, (shortened(&name), kind), stage);
            }
            CheckReport::VerdictGiven { wrong } if self.verdicts.insert(wrong.is_some()) => {
                self.add_report(
                    at_us,
                    position,
                    ReportKind::Verdict { wrong: wrong.as_deref().map(shortened) },
                );
            }
            // Each worker reports these once.
            CheckReport::Coverage(CoverageReport::Called { function, progress }) => {
                self.add_report(
                    at_us,
                    position,
                    ReportKind::Called { function, progress: word_of(progress) },
                );
            }
            CheckReport::Coverage(CoverageReport::Setting { argument, is_read }) => {
                self.add_report(
                    at_us,
                    position,
                    ReportKind::Setting { argument: shortened(&argument), is_read },
                );
            }
            _ => {}
        }
    }

    /// Reports each stage of a check once, so that a program can't send more than its log allows in this way.
    fn add_stage(&mut self, at_us: u64, position: u32, (name, kind): (String, CheckKind), stage: CheckStage) {
        let report = ReportKind::Check { name, kind: word_of(kind), stage: word_of(stage) };
        if self.stages.contains(&report) {
            return;
        }
        if self.stages.len() < MAX_REMEMBERED_STATES {
            self.stages.push(report.clone());
            self.add_report(at_us, position, report);
        } else if !std::mem::replace(&mut self.has_too_many_checks, true) {
            let text = "the job has too many differently named checks to list them all; violations are still reported";
            self.add_warning(at_us, position, text.to_owned());
        }
    }
}
