//! Saves what only the controller has of a job: counters, views, machines and the files of instances.

use splay_chart::spreadsheet_text;
use splay_common::failure::Failure;
use splay_engines::job::spec::TestbedSpec;
use splay_overlay_svg::Overlay;
use splay_protocol::api::{Instance, Job, JobCounters};
use splay_reporters::results::Results;
use splay_reporters::views::VIEW_FILE;

use super::counters;
use crate::command::results::download;
use crate::testbed::client::Client;
use crate::testbed::fetch_results;
use crate::testbed::missing_results::is_whole;

pub struct Saved {
    /// A text for each thing that is missing.
    pub missing: Vec<String>,
    /// The folder has every result file that the controller has.
    pub has_all_files: bool,
}

pub fn fetch(client: &Client, job: &Job, spec: &TestbedSpec, results: &Results) -> Result<Saved, Failure> {
    let id = &job.summary.id;
    let rows: Vec<JobCounters> = client.get(&format!("/jobs/{id}/counters"))?;
    counters::write(results.folder(), &rows, job.duration().unwrap_or_default())?;
    if spec.stores_views() {
        let overlay: Overlay = client.get(&format!("/jobs/{id}/overlay"))?;
        if !overlay.nodes.is_empty() {
            results.write_json(VIEW_FILE, &overlay)?;
        }
    }
    results.write_with("machines.csv", |file| {
        let mut table = csv::Writer::from_writer(file);
        table.write_record(["instance", "machine", "address", "port"])?;
        for Instance { position, splayd_name, ip, port, .. } in &job.members {
            let [name, ip] = [splayd_name, ip].map(|text| spreadsheet_text(text));
            table.write_record([position.to_string(), name, ip, port.to_string()])?;
        }
        table.flush()
    })?;
    let (files, mut missing) = fetch_results(client, job)?;
    let mut has_all_files = true;
    for file in files.iter().filter(|file| is_whole(file)) {
        if let Err(why) = download(client, id, file, &results.sandbox(file.position)?.join("results"))? {
            missing.add(file.position, &file.path, &why);
            has_all_files = false;
        }
    }
    let mut messages: Vec<String> = missing.lines.iter().map(|(_, line)| line.clone()).collect();
    messages.extend((missing.count() > 0).then(|| missing.summary()));
    messages.extend(missing.interruption());
    messages.extend(job.logs.losses());
    Ok(Saved { missing: messages, has_all_files })
}
