//! Jobs on simulated splayds, from submission to logs and results.

use crate::harness;

use std::time::Duration;

use crate::harness::{Controller, InstanceBehaviour, config, job, until};
use hyper::Method;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_deployed_started_together_and_ends() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let life = InstanceBehaviour { result_bytes: 2500, ..InstanceBehaviour::of(Duration::from_millis(200)) };
    let splayds = controller.splayds(4, 5, life).await;
    let id = controller.client.submit(job(10, json!({ "name": "ring" }))).await;
    let done = controller.job_is(&id, "ended").await;
    assert_eq!(
        (&done["name"], &done["finished"], &done["why"]),
        (&json!("ring"), &json!(10), &json!("10 instances: 10 finished"))
    );
    assert_eq!(done["members"].as_array().unwrap().len(), 10);
    assert_eq!((&done["start_skew"]["count"], &done["logs"]["lines"]), (&json!(10), &json!(30)));
    let states: Vec<&str> =
        done["history"].as_array().unwrap().iter().filter_map(|event| event["state"].as_str()).collect();
    assert_eq!(states, ["deploying", "loading", "starting", "running", "ended"]);
    // Each instance was started once, on the splayd of its position.
    let started: usize = splayds.iter().map(|splayd| splayd.memory.lock().unwrap().started.len()).sum();
    assert_eq!(started, 10);

    // The log is sorted by time, and can be filtered and returned as JSON lines.
    let log = controller.client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await;
    assert_eq!(log.text().lines().count(), 30);
    let times: Vec<&str> = std::str::from_utf8(&log.body).unwrap().lines().map(|line| &line[..27]).collect();
    assert!(times.is_sorted(), "{times:?}");
    let path = format!("/jobs/{id}/logs?position=3&kind=warning&format=json");
    let line = controller.client.get(&path).await;
    assert_eq!(
        (&line["position"], &line["text"], &line["kind"]),
        (&json!(3), &json!("line 2 of 3"), &json!("warning"))
    );
    let tail = controller.client.send(Method::GET, &format!("/jobs/{id}/logs?tail=2&text=line"), None).await;
    assert_eq!(tail.text().lines().count(), 2);
    // The stream ends with the same lines.
    let path = format!("/jobs/{id}/logs/follow?tail=2&text=line");
    let followed = controller.client.send(Method::GET, &path, None).await.text();
    let texts: Vec<&str> = followed.lines().filter(|line| line.starts_with("data:")).collect();
    assert_eq!(texts.len(), 2, "{followed}");
    let wrong = controller.client.send(Method::GET, &format!("/jobs/{id}/logs?kind=loud"), None).await;
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().contains("query: kind: `loud` is not out"), "{}", wrong.text());

    // The result files are complete.
    let results = controller.client.get(&format!("/jobs/{id}/results")).await;
    assert_eq!(results.as_array().unwrap().len(), 10);
    assert_eq!(
        results[0],
        json!({ "position": 1, "path": "out/data.csv", "bytes": 2500, "received_bytes": 2500 })
    );
    let file = controller.client.send(Method::GET, &format!("/jobs/{id}/results/1/out/data.csv"), None).await;
    assert_eq!(file.body, vec![b'b'; 2500]);
    let code = controller.client.send(Method::GET, &format!("/jobs/{id}/code"), None).await;
    assert_eq!(code.text(), "print(1)\n");

    // The splayds have forgotten the job.
    until("jobs forgotten", async || {
        splayds.iter().all(|splayd| splayd.memory.lock().unwrap().jobs.is_empty())
    })
    .await;
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_can_be_followed_and_its_size_is_limited() {
    let folder = tempfile::tempdir().unwrap();
    let mut settings = config(folder.path());
    // Room for three of the six blocks, each from one instance.
    settings.max_log_bytes = 3 * harness::splayd::batch("j", 1, 3).data.len() as u64 + 20;
    let controller = Controller::start(settings).await;
    let _splayds = controller.splayds(2, 3, InstanceBehaviour::of(Duration::from_millis(700))).await;
    let id = controller.client.submit(job(6, json!({ "factor": 1.0 }))).await;
    let (follower, path) = (controller.client.clone(), format!("/jobs/{id}/logs/follow"));
    let filtered = format!("{path}?kind=warning");
    let live = tokio::spawn(async move { follower.send(Method::GET, &filtered, None).await.text() });
    let done = controller.job_is(&id, "ended").await;
    assert_eq!(
        (&done["logs"]["lines"], &done["logs"]["cut_lines"]),
        (&json!(9), &json!(9)),
        "{}",
        done["logs"]
    );
    let notes: Vec<&str> =
        done["history"].as_array().unwrap().iter().filter_map(|event| event["text"].as_str()).collect();
    assert!(notes.len() == 1 && notes[0].contains("not kept: the job's log has reached"), "{notes:?}");
    let log = controller.client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await.text();
    assert_eq!(log.lines().count(), 10);
    assert!(log.lines().last().unwrap().contains("9 log lines not kept"), "{log}");
    // That line has the time of the one before, also where only the last lines are read.
    for query in ["", "&tail=1"] {
        let path = format!("/jobs/{id}/logs?format=json{query}");
        let lines = controller.client.send(Method::GET, &path, None).await.text();
        let times: Vec<u64> = lines
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["at_us"].as_u64().unwrap())
            .collect();
        assert_eq!(times[times.len() - 1], times[times.len() - 2], "{lines}");
    }
    // The stream ended with the job and had the same lines as the stored log.
    let live = live.await.unwrap();
    let mut followed: Vec<serde_json::Value> = live
        .lines()
        .filter_map(|line| line.strip_prefix("data: "))
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    followed.sort_by_key(|line| (line["at_us"].as_u64(), line["position"].as_u64()));
    let stored = controller
        .client
        .send(Method::GET, &format!("/jobs/{id}/logs?kind=warning&format=json"), None)
        .await
        .text();
    let mut stored: Vec<serde_json::Value> =
        stored.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(stored.pop().unwrap()["kind"], "system");
    stored.sort_by_key(|line| (line["at_us"].as_u64(), line["position"].as_u64()));
    assert_eq!(followed, stored);
    assert_eq!(followed.len(), 3);
    // A reader continues after the last line that it received, here from the live stream.
    let events: Vec<&str> = live.split("\n\n").filter(|event| event.contains("data: ")).collect();
    let identifier =
        |event: &str| event.lines().find_map(|line| line.strip_prefix("id: ")).unwrap().to_owned();
    let after = async |id: &str| {
        let path = format!("{path}?kind=warning");
        controller.client.send_bytes(Method::GET, &path, &[("last-event-id", id)], vec![]).await
    };
    assert_eq!(after(&identifier(events[0])).await.text().trim_end(), events[1..].join("\n\n"));
    assert_eq!(after(&identifier(events[2])).await.status, 204);
    let unknown = after("yesterday").await;
    assert!(unknown.status == 400 && unknown.text().contains("Last-Event-ID"), "{}", unknown.text());
    controller.stop().await;
}
