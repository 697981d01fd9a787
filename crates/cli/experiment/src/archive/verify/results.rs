//! Checks that the plots and tables of an archive follow from its own rows and samples.

use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_common::program_files::read_file;
use splay_reporters::counted::KINDS;

use super::archived::Archived;
use super::are_same;
use crate::archive::RESULTS;
use crate::metrics::row::{DEFINITIONS, RunRecord};
use crate::report::Report;
use crate::report::table::Format;
use crate::run::loaded::Loaded;
use crate::store::Store;
use crate::store::plan::PlannedRun;

impl Archived {
    /// Describes the files that do not follow. `ids` are those of the planned runs in the archive.
    pub fn wrong_results(
        &self,
        loaded: &Loaded,
        ids: &[Option<String>],
        parts: &Store,
    ) -> Result<Vec<String>, Failure> {
        let records =
            loaded.planned.iter().zip(ids).filter_map(|(run, id)| Some(self.record(run, id.as_ref()?)));
        let report = Report {
            experiment: &loaded.experiment,
            store: parts,
            samples: Default::default(),
            warm_up: loaded.experiment.warm_up,
            records: records.collect(),
            planned: &loaded.planned,
            undefined: Default::default(),
            protocol: Vec::new(),
            warnings: Vec::new(),
            is_silent: false,
        };
        let mut wrong = Vec::new();
        if report.records.len() < loaded.planned.len() {
            let missing = loaded.planned.len() - report.records.len();
            wrong.push(format!("results/runs.csv lacks {missing} of the runs that the experiment asks for"));
        }
        let mut comparisons = Vec::new();
        for (at, plot) in loaded.experiment.plots.iter().enumerate() {
            let (chart, comparison) = report.picture(plot)?;
            comparisons.push(comparison);
            let picture = chart.draw();
            for (ending, bytes) in [("svg", picture.svg().into_bytes()), ("pdf", picture.pdf())] {
                let name = format!("{RESULTS}/plot-{}.{ending}", at + 1);
                if read_file(&self.folder.join(&name))? != bytes {
                    wrong.push(format!("{name} does not match the runs' results"));
                }
            }
            for (ending, data) in [("csv", chart.csv()), ("tidy.csv", chart.tidy_csv())] {
                let name = format!("{RESULTS}/plot-{}.{ending}", at + 1);
                if !are_same_tables(&read_file(&self.folder.join(&name))?, &data) {
                    wrong.push(format!("{name} does not follow from the results of the runs"));
                }
            }
        }
        for verdict in report.verdicts(&comparisons) {
            print_status(&verdict);
        }
        if !report.has_verdicts_in(&self.folder.join(RESULTS), &comparisons)? {
            wrong.push("the verdicts in results/ do not follow from the results of the runs".to_owned());
        }
        let mut texts = Vec::new();
        for (name, text) in report.table_files()? {
            texts.push((format!("{RESULTS}/{name}"), text, true));
        }
        texts.push((format!("{RESULTS}/report.html"), report.html_tables()?, false));
        texts.push(("README.md".to_owned(), report.summary(Format::Text)?.print(Format::Text), false));
        for (name, text, is_whole) in texts {
            let then = String::from_utf8_lossy(&read_file(&self.folder.join(&name))?).into_owned();
            if then == text || !is_whole && then.contains(&text) {
                continue;
            }
            let what = if is_whole { name } else { format!("the table in {name}") };
            wrong.push(format!("{what} does not follow from results/runs.csv"));
        }
        Ok(wrong)
    }

    fn record(&self, run: &PlannedRun, id: &str) -> RunRecord {
        let text = |column: &str| self.cell(id, column).unwrap_or_default().to_owned();
        RunRecord {
            id: id.to_owned(),
            engine: run.engine,
            seed: run.seed,
            levels: run.levels.clone(),
            status: text("status").parse().unwrap_or(STATUS_INSTANCE_FAILED),
            program: text("program"),
            recording: Some(text("recording")).filter(|hash| !hash.is_empty()),
            figures: self.figures(id).into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            whole_run: self.index.whole_runs.get(id).cloned().unwrap_or_default(),
            // This build has made the run, and counts kinds on every engine.
            counted: [KINDS.to_owned()].into(),
            definitions: DEFINITIONS,
            version: crate::store::provenance::RELEASE.to_owned(),
            ..RunRecord::default()
        }
    }
}

/// Whether two CSV files have the same cells. Numbers are compared as numbers.
fn are_same_tables(then: &[u8], now: &[u8]) -> bool {
    let rows = |text: &[u8]| {
        let reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(text);
        let rows: Result<Vec<csv::StringRecord>, _> = reader.into_records().collect();
        rows.ok()
    };
    let same = |(then, now): (&str, &str)| match (then.parse(), now.parse()) {
        (Ok(then), Ok(now)) => are_same(Some(then), Some(now)),
        _ => then == now,
    };
    let (Some(then), Some(now)) = (rows(then), rows(now)) else { return false };
    let same_row = |(then, now): (&csv::StringRecord, &csv::StringRecord)| {
        then.len() == now.len() && then.iter().zip(now).all(same)
    };
    then.len() == now.len() && then.iter().zip(&now).all(same_row)
}
