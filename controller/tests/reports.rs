//! No report of a splayd ends the controller, or is repeated forever. Bad values are in the history of the job.

use std::time::Duration;

use hyper::Method;
use serde_bytes::ByteBuf;
use serde_json::json;
use splay_controller::config::Config;
use splay_model::message_kind::MessageCounts;
use splay_protocol::session::*;

use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, InstanceBehaviour, config, job, postgres, until};

/// Texts and numbers that a database or a file system refuses.
const TEXTS: [&str; 6] = ["a\0b", "x", "x/y", "x/y/z", "\u{10ffff}\n\"'", ""];
const NUMBERS: [u64; 4] = [0, i64::MAX as u64, i64::MAX as u64 + 1, u64::MAX];

/// Every kind of report with this text and number in all of its fields.
fn reports(job: &str, text: &str, number: u64) -> Vec<Event> {
    let (id, text) = (|| job.to_owned(), || text.to_owned());
    let small = number as u32;
    let usage = UsageTotals {
        cpu_us: number,
        memory_bytes: number,
        sent_bytes: number,
        received_bytes: number,
        calls_made: number,
        calls_served: number,
        thread_errors: number,
        sent_messages: Some(number),
        wire_bytes: Some(number),
    };
    let counts = MessageCounts {
        sent: number,
        received: number,
        bytes: number,
        dropped: number,
        ..Default::default()
    };
    let row = CounterRow {
        seconds: 1,
        live: small,
        idle_broken: small,
        messages: number,
        sent_bytes: number,
        calls: number,
        cpu_us: number,
    };
    let data = || ByteBuf::from(text().into_bytes());
    let mut all = vec![
        Event::Limit(LimitHit {
            job: id(),
            position: small,
            limit: text(),
            allowed: number,
            reached: number,
            ended: 1,
        }),
        Event::Logs(LogBatch { job: id(), lines: small, first_us: number, last_us: number, data: data() }),
        Event::LogsDropped(LogsDropped { job: id(), lines: number, bytes: number, disk_full: 0 }),
        // Their sum must not leave the range of a column.
        Event::Counters(Counters { job: id(), rows: vec![row; 3] }),
        Event::Views(Views {
            job: id(),
            views: vec![InstanceView { position: 1, at_us: number, view: data() }],
        }),
        Event::Started(InstanceStarted { job: id(), position: 1, planned_us: number, step: number }),
        Event::Ended(InstanceEnded {
            job: id(),
            position: 1,
            ending: Ending::Error,
            detail: text(),
            usage,
            messages: [(text(), counts), ("push".to_owned(), counts)].into(),
            step: number,
            planned_us: number,
            acted_us: number,
            own_end: None,
        }),
    ];
    for (offset, total_bytes) in [(0, data().len() as u64), (number, number)] {
        let (job, path, data) = (id(), text(), data());
        all.push(Event::Result(ResultPart {
            job,
            position: 1,
            path,
            offset,
            survived: 0,
            total_bytes,
            data,
        }));
    }
    all
}

async fn sends_anything(settings: Config) {
    let controller = Controller::start(settings).await;
    let mut splayd = ScriptedSplayd::enrol(&controller, "odd", 1).await;
    let id = controller.client.submit(job(1, json!({ "factor": 1.0 }))).await;
    splayd.host().await;
    splayd.report(Event::Ready(JobReady { job: id.clone() })).await;
    controller.job_is(&id, "running").await;
    splayd
        .report(Event::Started(InstanceStarted { job: id.clone(), position: 1, planned_us: 1, step: 0 }))
        .await;
    for text in TEXTS {
        for number in NUMBERS {
            for event in reports(&id, text, number) {
                splayd.sequence += 1;
                splayd.send(splayd.sequence, number, event).await;
            }
        }
        // Reports about jobs with such names, and kinds of reports that change the job's phase.
        let job = || text.to_owned();
        splayd.report(Event::Deployed(Deployed { job: job(), seats: vec![] })).await;
        splayd.report(Event::DeployRefused(DeployRefused { job: job(), reason: job() })).await;
        splayd.report(Event::WorkerLost(WorkerLost { job: job(), how: job() })).await;
        splayd.report(Event::Done(JobReady { job: job() })).await;
    }
    splayd.report(Event::WorkerLost(WorkerLost { job: id.clone(), how: "a\0b".into() })).await;
    splayd.report(Event::Done(JobReady { job: id.clone() })).await;
    splayd.stored().await;
    let done = controller.job_is(&id, "ended").await;
    let history = done["history"].to_string();
    for note in ["odd: a report has NUL bytes in `limit`", "of instance 1 is not stored"] {
        assert!(history.contains(note), "{note}: {history}");
    }
    let files = controller.client.get(&format!("/jobs/{id}/results")).await;
    assert!(files.as_array().unwrap().iter().any(|file| file["path"] == "x"), "{files}");
    let counters = controller.client.get(&format!("/jobs/{id}/counters")).await;
    assert!(counters[0]["messages"].as_u64().unwrap() <= 1 << 54, "{counters}");
    assert_eq!(controller.client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await.status, 200);
    controller.client.get(&format!("/jobs/{id}/overlay")).await;
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_report_ends_a_controller_with_sqlite() {
    let folder = tempfile::tempdir().unwrap();
    sends_anything(config(folder.path())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn no_report_ends_a_controller_with_postgresql() {
    let Some(server) = postgres::server() else { return };
    let folder = tempfile::tempdir().unwrap();
    sends_anything(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}

/// A file whose name is a folder in another file's name, as a program can leave them.
#[tokio::test(flavor = "multi_thread")]
async fn files_whose_names_collide_are_told_and_the_others_are_kept() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let mut splayd = ScriptedSplayd::enrol(&controller, "one", 1).await;
    let id = controller.client.submit(job(1, json!({ "factor": 1.0 }))).await;
    splayd.host().await;
    splayd.report(Event::Ready(JobReady { job: id.clone() })).await;
    controller.job_is(&id, "running").await;
    let started = InstanceStarted { job: id.clone(), position: 1, planned_us: 1, step: 0 };
    splayd.report(Event::Started(started)).await;
    for path in ["x", "x/y", "d/e", "d", "last"] {
        let (job, path, data) = (id.clone(), path.to_owned(), ByteBuf::from(b"text".to_vec()));
        splayd
            .report(Event::Result(ResultPart {
                job,
                position: 1,
                path,
                offset: 0,
                survived: 0,
                total_bytes: 4,
                data,
            }))
            .await;
    }
    let end = InstanceEnded {
        job: id.clone(),
        position: 1,
        ending: Ending::Finished,
        detail: String::new(),
        usage: UsageTotals::default(),
        messages: [].into(),
        step: 0,
        planned_us: 0,
        acted_us: 0,
        own_end: None,
    };
    splayd.report(Event::Ended(end)).await;
    splayd.report(Event::Done(JobReady { job: id.clone() })).await;
    splayd.stored().await;
    let done = controller.job_is(&id, "ended").await;
    let note = "result file `x/y` of instance 1 is not stored: the instance has left a file and a folder of the same name";
    assert!(done["history"].to_string().contains(note), "{done:#}");
    let files = controller.client.get(&format!("/jobs/{id}/results")).await;
    let names: Vec<&str> =
        files.as_array().unwrap().iter().map(|file| file["path"].as_str().unwrap()).collect();
    assert_eq!(names, ["d/e", "last", "x"]);
    controller.stop().await;
}

/// The splayds' reports are far ahead of a controller that has the data of an earlier day.
#[tokio::test(flavor = "multi_thread")]
async fn splayds_that_are_ahead_are_accepted() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let splayds = controller.splayds(2, 2, InstanceBehaviour::of(Duration::from_secs(2))).await;
    let id = controller.client.submit(job(4, json!({ "factor": 1.0 }))).await;
    until("all run", async || controller.client.get(&format!("/jobs/{id}")).await["running"] == 4).await;
    for splayd in &splayds {
        splayd.memory.lock().unwrap().sequence += 1200;
    }
    let done = controller.job_is(&id, "ended").await;
    assert_eq!(done["why"], "4 instances: 4 finished");
    let told = done["history"].to_string().matches("1200 reports are missing").count();
    assert_eq!(told, 2, "{done:#}");
    controller.stop().await;
}
