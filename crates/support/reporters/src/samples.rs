//! samples.csv: the samples of `splay.measure`. The file is there only if the program measures something.

use std::fs::File;

use csv::Writer;
use splay_chart::spreadsheet_text;
use splay_report::RunDescription;
use splay_report::Sample;
use splay_report::event::{Event, EventKind, rounded_seconds};

use crate::reporter::{Reporter, ReporterError};
use crate::results::{Results, WriteError};
use crate::run_state::RunState;

const NAME: &str = "samples.csv";

/// The writer of samples.csv.
pub struct SampleFile {
    results: Results,
    run: RunDescription,
    file: Option<Writer<File>>,
}

impl SampleFile {
    pub fn new(results: Results, run: RunDescription) -> SampleFile {
        SampleFile { results, run, file: None }
    }

    fn write_error(&self, source: impl Into<std::io::Error>) -> ReporterError {
        WriteError { path: self.results.folder().join(NAME), source: source.into() }.into()
    }

    fn write(&mut self, samples: &[Sample]) -> Result<(), csv::Error> {
        let has_sites = !self.run.sites.is_empty();
        // Each column always has the same position, so `site` brings `group` with it.
        let has_groups = has_sites || !self.run.groups.is_empty();
        if self.file.is_none() {
            let mut file = Writer::from_path(self.results.folder().join(NAME))?;
            file.write_record(
                ["seconds", "instance", "measure", "value", "key"]
                    .into_iter()
                    .chain(has_groups.then_some("group"))
                    .chain(has_sites.then_some("site")),
            )?;
            self.file = Some(file);
        }
        let file = self.file.as_mut().expect("opened above");
        for Sample { instance, at, name, value, key } in samples {
            let group = has_groups.then(|| self.run.group_of(*instance));
            let site = has_sites.then(|| self.run.site_of(*instance).map(spreadsheet_text));
            let seconds = rounded_seconds(*at);
            let [name, key] = [name, key].map(|text| spreadsheet_text(text));
            file.serialize((seconds, instance, name, value, key, group.as_slice(), site.as_slice()))?;
        }
        Ok(())
    }
}

impl Reporter for SampleFile {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        let EventKind::Measured { samples } = &event.what else { return Ok(()) };
        self.write(samples).map_err(|error| self.write_error(error))
    }

    fn finish(&mut self, _ledger: &RunState) -> Result<(), ReporterError> {
        let flushed = self.file.as_mut().map_or(Ok(()), Writer::flush);
        flushed.map_err(|error| self.write_error(error))
    }
}
