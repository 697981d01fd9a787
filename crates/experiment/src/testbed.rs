//! Turns what `splay submit --wait --json` prints into the files that a run on this machine leaves.

mod summary;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;
use splay_engines::failure::{Failure, print_status};
use splay_engines::pool::own_command;
use splay_engines::report::job_counters;
use splay_model::groups::Groups;
use splay_overlay_svg::Overlay;
use splay_protocol::api::{
    CHURN_NOT_KEPT, Job, JobCounters, JobEvent, JobEventKind, JobState, JobSummary, LogLine, TIME_LIMIT,
};
use splay_protocol::sample_line::SampleLine;
use splay_report::views::VIEW_FILE;

/// File with the output of the command.
pub const OUTPUT: &str = "output.jsonl";

/// Facts about a job that the files do not have.
#[derive(Debug, Default, PartialEq)]
pub struct Collected {
    /// The reason why its measurements do not count, even if it has ended well.
    pub flaw: Option<String>,
    /// How it ended.
    pub why: String,
    /// It ran as long as the experiment asks for, and nothing failed: `splay sim --for` ends with status 0 too.
    pub reached_its_time: bool,
}

/// Writes samples.csv, counters.csv, view.json and summary.json of the job whose output is in `folder`. `variables` lead
/// commands to its controller.
pub fn collect(folder: &Path, variables: &[(&str, String)]) -> Result<Collected, Failure> {
    let failed = |source: std::io::Error| Failure::Read { path: folder.join(OUTPUT), source };
    let mut samples: Vec<(u64, u32, SampleLine)> = Vec::new();
    // By instance: its highest number of a line, and the lines that are there. Samples come out of turn.
    let mut lines: BTreeMap<u32, (u32, u32)> = BTreeMap::new();
    let mut notices = BTreeSet::new();
    let mut thread_error = None;
    let mut events: Vec<JobEvent> = Vec::new();
    let (mut job, mut lacks_results) = (None, false);
    for line in BufReader::new(File::open(folder.join(OUTPUT)).map_err(failed)?).lines() {
        let Ok(Value::Object(mut entry)) = serde_json::from_str(&line.map_err(failed)?) else { continue };
        if let Some(line) = entry.remove("line").and_then(|line| serde_json::from_value::<LogLine>(line).ok())
        {
            let (highest, count) = lines.entry(line.position).or_default();
            (*highest, *count) = (line.number.max(*highest), *count + 1);
            if line.text.starts_with("[splayd] warning: a testbed does not check")
                && notices.insert(line.text.clone())
            {
                print_status(&line.text);
            }
            if let Some((_, error)) = line.text.split_once("DIE (error: ").filter(|_| line.kind == "err") {
                thread_error.get_or_insert_with(|| error.strip_suffix(')').unwrap_or(error).to_owned());
            }
            if line.kind == "out"
                && let Some(sample) = SampleLine::parse(&line.text)
            {
                samples.push((line.at_us, line.position, sample));
            }
        } else if let Some(event) = entry.remove("event") {
            events.extend(serde_json::from_value(event).ok());
        } else if let Some(ended) = entry.remove("job") {
            job = serde_json::from_value::<JobSummary>(ended).ok();
            lacks_results =
                entry.get("missing_results").and_then(Value::as_u64).is_some_and(|count| count > 0)
                    || entry
                        .get("interrupted_splayds")
                        .and_then(Value::as_array)
                        .is_some_and(|names| !names.is_empty());
        }
    }
    let lost: u64 = lines.values().map(|(highest, count)| u64::from(highest.saturating_sub(*count))).sum();
    let missed_churn = events.iter().find_map(|event| match &event.what {
        JobEventKind::Note { text } if text.starts_with(CHURN_NOT_KEPT) => Some(text.clone()),
        _ => None,
    });
    let flaw = (lost > 0)
        .then(|| format!("{lost} lines of the log were lost, and samples may have been among them"))
        .or(missed_churn);
    // Without a job there is nothing to evaluate: the command has said why.
    let Some(job) = job else { return Ok(Collected { flaw, ..Collected::default() }) };
    let started = job.started_at.unwrap_or(job.submitted_at);
    let details: Option<Job> = ask(variables, &job.id, "--instances");
    let groups = details
        .as_ref()
        .map(|details| Groups::of_environment(&details.submission.environment, job.instances));
    let groups = groups.unwrap_or_default();
    write_samples(folder, started, &samples, &groups)?;
    let summary = summary::of_job(&job, details.as_ref(), &events, &groups);
    job_counters::write(
        folder,
        &ask::<Vec<JobCounters>>(variables, &job.id, "--counters").unwrap_or_default(),
        summary["duration_seconds"].as_f64().unwrap_or_default(),
    )?;
    if let Some(overlay) =
        ask::<Overlay>(variables, &job.id, "--plot").filter(|overlay| !overlay.nodes.is_empty())
    {
        let path = folder.join(VIEW_FILE);
        let text = serde_json::to_vec(&overlay).expect("plain data always has a JSON form");
        fs::write(&path, text).map_err(|source| Failure::Write { path, source })?;
    }
    let path = folder.join("summary.json");
    fs::write(&path, summary.to_string()).map_err(|source| Failure::Write { path, source })?;
    let was_stopped = job.state == JobState::Killed && job.why.starts_with(TIME_LIMIT);
    let broken = job.failed > 0 || job.thread_errors > 0;
    let why = if broken {
        let failed = details.iter().flat_map(|job| &job.members).find(|member| member.failed);
        let error = thread_error.as_deref().or_else(|| failed?.detail.lines().next());
        let error = error.map_or(String::new(), |error| format!(": {error}"));
        format!("{} instances failed, {} threads died of an error{error}", job.failed, job.thread_errors)
    } else if lacks_results && (was_stopped || job.state == JobState::Ended) {
        format!("result files are missing: `splay results {}` says why", job.id)
    } else {
        job.why
    };
    Ok(Collected { flaw, why, reached_its_time: was_stopped && !broken && !lacks_results })
}

fn write_samples(
    folder: &Path,
    started: f64,
    samples: &[(u64, u32, SampleLine)],
    groups: &Groups,
) -> Result<(), Failure> {
    if samples.is_empty() {
        return Ok(());
    }
    let path = folder.join("samples.csv");
    let write = || -> Result<(), csv::Error> {
        let mut table = csv::Writer::from_path(&path)?;
        table.write_record(
            ["seconds", "instance", "measure", "value", "key"]
                .into_iter()
                .chain((!groups.is_empty()).then_some("group")),
        )?;
        for (at_us, instance, SampleLine { name, value, key }) in samples {
            let seconds = (*at_us as f64 - (started * 1e6).round()) / 1e6;
            let group = (!groups.is_empty()).then(|| groups.member(*instance).map(|(name, _)| name));
            table.serialize((seconds, instance, name, value, key, group.as_slice()))?;
        }
        Ok(table.flush()?)
    };
    write().map_err(|error| Failure::Write { path: path.clone(), source: error.into() })
}

/// Returns what `splay job` prints about a job. Nothing if the controller does not answer any more, or is of a
/// release that has no such data.
fn ask<T: DeserializeOwned>(variables: &[(&str, String)], job: &str, option: &str) -> Option<T> {
    let output =
        own_command().ok()?.envs(variables.to_vec()).args(["job", job, option, "--json"]).output().ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn samples_come_from_the_log() {
        let folder = tempfile::tempdir().unwrap();
        let line = |number: u32, kind: &str, text: &str| json!({ "line": { "at_us": 12_500_000, "position": 3, "number": number, "kind": kind, "text": text } });
        let lines = [
            line(1, "out", "measured hops 2 a key"),
            line(2, "err", "measured hops 9"),
            // Number 3 was lost.
            line(5, "out", "measured hops 4"),
            line(4, "out", "printed after the sample"),
            json!({ "job": { "id": "", "name": "", "owner": "", "state": "ended", "why": "done", "instances": 3, "running": 0,
                "finished": 3, "failed": 0, "submitted_at": 9.0, "started_at": 10.0, "ended_at": 14.0 } }),
        ];
        fs::write(folder.path().join(OUTPUT), lines.map(|line| line.to_string()).join("\n")).unwrap();
        let flaw = Some("1 lines of the log were lost, and samples may have been among them".to_owned());
        assert_eq!(
            collect(folder.path(), &[]).unwrap(),
            Collected { flaw, why: "done".into(), reached_its_time: false }
        );
        let table = fs::read_to_string(folder.path().join("samples.csv")).unwrap();
        assert_eq!(table, "seconds,instance,measure,value,key\n2.5,3,hops,2.0,a key\n2.5,3,hops,4.0,\n");
        let summary: Value =
            serde_json::from_slice(&fs::read(folder.path().join("summary.json")).unwrap()).unwrap();
        assert_eq!((&summary["instances"], &summary["duration_seconds"]), (&json!(3), &json!(4.0)));
    }

    #[test]
    fn churn_that_was_not_kept_is_a_flaw() {
        let folder = tempfile::tempdir().unwrap();
        for (text, is_flaw) in [(CHURN_NOT_KEPT, true), ("another note", false)] {
            let event = JobEvent { number: 1, at: 1.0, what: JobEventKind::Note { text: text.to_owned() } };
            fs::write(folder.path().join(OUTPUT), json!({ "event": event }).to_string()).unwrap();
            assert_eq!(collect(folder.path(), &[]).unwrap().flaw.is_some(), is_flaw);
        }
    }

    #[test]
    fn a_run_with_missing_results_is_no_success() {
        let folder = tempfile::tempdir().unwrap();
        let job = json!({ "id": "j1", "name": "", "owner": "", "state": "killed", "why": TIME_LIMIT, "instances": 1,
            "running": 0, "finished": 0, "failed": 0, "submitted_at": 9.0, "started_at": 10.0, "ended_at": 14.0 });
        let collected = |missing: u64, silent: &[&str]| {
            let end = json!({ "job": job, "missing_results": missing, "interrupted_splayds": silent });
            fs::write(folder.path().join(OUTPUT), end.to_string()).unwrap();
            collect(folder.path(), &[]).unwrap()
        };
        assert!(collected(0, &[]).reached_its_time);
        assert!(!collected(0, &["lab-1"]).reached_its_time);
        let why = "result files are missing: `splay results j1` says why".to_owned();
        assert_eq!(collected(2, &[]), Collected { flaw: None, why, reached_its_time: false });
    }
}
