//! `splay job --samples`: makes samples.csv from the stored reports of a job that nobody has followed with `--results`.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;

use splay_chart::spreadsheet_text;
use splay_common::failure::{Failure, print_status};
use splay_model::departure::DepartureKind;
use splay_report::Sample;
use splay_report::event::{EventKind, rounded_seconds};

use crate::testbed::client::Client;
use crate::testbed::events::Translator;
use crate::testbed::fetch_job;
use crate::testbed::follow::{self, JobUpdate};
use crate::testbed::missing_results::STATUS_MISSING_RESULTS;

pub fn print_samples(client: Client, id: &str) -> Result<ExitCode, Failure> {
    let job = fetch_job(&client, id)?;
    let (Some(start), true) = (job.summary.started_at, job.summary.state.is_final()) else {
        return Err(Failure::Testbed(format!(
            "job {id} hasn't run to its end, so its samples aren't complete"
        )));
    };
    if job.removed_at.is_some() {
        return Err(Failure::Testbed(format!("the samples of job {id} have been removed")));
    }
    let mut translator = Translator::new(start, job.summary.instances, None);
    let (sender, updates) = crossbeam_channel::unbounded();
    follow::reports(Arc::new(client), id.to_owned(), sender);
    let mut losses = job.logs.losses();
    let mut all = Vec::new();
    for update in updates {
        let report = match update {
            JobUpdate::Report(report) => report,
            JobUpdate::ReportsFailed(failure) => return Err(Failure::Testbed(failure.to_string())),
            JobUpdate::ControllerLost(why) => return Err(Failure::Testbed(why)),
            _ => continue,
        };
        let Some(event) = translator.report(report) else { continue };
        match event.what {
            EventKind::Measured { samples } => all.extend(samples),
            EventKind::Departure { departure, .. } if departure.kind == DepartureKind::MissingResults => {
                losses.push(departure.to_string());
            }
            _ => {}
        }
    }
    all.sort_by_key(|sample| sample.at);
    write(&all).map_err(Failure::Output)?;
    for loss in &losses {
        print_status(loss);
    }
    Ok(ExitCode::from(if losses.is_empty() { 0 } else { STATUS_MISSING_RESULTS }))
}

fn write(samples: &[Sample]) -> io::Result<()> {
    let mut table = csv::Writer::from_writer(io::stdout().lock());
    table.write_record(["seconds", "instance", "measure", "value", "key"])?;
    for Sample { instance, at, name, value, key } in samples {
        table.serialize((
            rounded_seconds(*at),
            instance,
            spreadsheet_text(name),
            value,
            spreadsheet_text(key),
        ))?;
    }
    table.flush()
}
