//! `splay job --samples`: makes samples.csv from the stored reports of a job that nobody has followed with `--results`.

use std::io;
use std::process::ExitCode;
use std::sync::Arc;

use splay_chart::spreadsheet_text;
use splay_common::failure::{Failure, print_status};
use splay_model::departure::DepartureKind;
use splay_report::Sample;
use splay_report::event::{EventKind, rounded_seconds};

use super::audit::read;
use super::events::Translator;
use crate::testbed::client::Client;
use crate::testbed::missing_results::STATUS_MISSING_RESULTS;
use crate::testbed::{fetch_job, follow};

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
    let events = read(&Arc::new(client), id, follow::reports, &mut translator).map_err(Failure::Testbed)?;
    let mut losses = job.logs.losses();
    let mut all = Vec::new();
    for event in events {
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
