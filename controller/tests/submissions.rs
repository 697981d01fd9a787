//! The files and records of submitted jobs: their quota, and their removal when no job needs them.

use hyper::Method;
use serde_json::{Value, json};
use splay_controller::config::Config;

use crate::harness::{Client, Controller, config, job, postgres, until, waiting_job, with_input};

async fn status(client: &Client, method: Method, path: String) -> u16 {
    client.send(method, &path, None).await.status.as_u16()
}

async fn has_input(client: &Client, id: &str) -> bool {
    status(client, Method::GET, format!("/jobs/{id}/files/input")).await == 200
}

async fn kill(client: &Client, id: &str) {
    client.post(&format!("/jobs/{id}/kill"), json!({})).await;
}

async fn delete(client: &Client, id: &str) {
    assert_eq!(status(client, Method::DELETE, format!("/jobs/{id}/data")).await, 204);
}

async fn refusal(client: &Client, job: Value) -> String {
    let reply = client.send(Method::POST, "/jobs", Some(job)).await;
    assert_eq!(reply.status, 413, "{}", reply.text());
    reply.text()
}

async fn files_have_a_quota(settings: Config) {
    let controller = Controller::start(Config { max_user_submission_bytes: Some(250_000), ..settings }).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    let input = |byte| with_input(waiting_job(), byte, 100_000);
    let (first, second) = (ann.submit(input(1)).await, ann.submit(input(2)).await);
    let why = refusal(&ann, input(3)).await;
    assert!(
        why.contains("the submissions of ann take 21") && why.contains("max_user_submission_bytes"),
        "{why}"
    );
    // A file that she has costs nothing, and the other user has a quota of his own.
    let same = ann.submit(input(2)).await;
    let shared = bob.submit(input(2)).await;
    bob.submit(input(4)).await;

    kill(&ann, &first).await;
    assert!(refusal(&ann, input(3)).await.contains("`splay delete JOB` makes room"));
    assert!(has_input(&ann, &first).await, "a finished job keeps its files");
    delete(&ann, &first).await;
    ann.submit(input(3)).await;
    assert!(!has_input(&ann, &first).await && has_input(&ann, &second).await);
    assert_eq!(status(&ann, Method::GET, format!("/jobs/{first}/code")).await, 200);
    assert!(
        refusal(&ann, with_input(waiting_job(), 6, 300_000)).await.contains("larger than the whole quota")
    );

    kill(&ann, &second).await;
    kill(&ann, &same).await;
    let again = ann.send(Method::POST, &format!("/jobs/{first}/resubmit"), None).await;
    assert_eq!(again.status, 409, "{}", again.text());
    let history = ann.get(&format!("/jobs/{second}")).await.to_string();
    assert!(has_input(&ann, &second).await && !history.contains("were removed"), "{history}");
    for id in [&second, &same] {
        delete(&ann, id).await;
    }
    assert!(has_input(&bob, &shared).await);
    let again = ann.send(Method::POST, &format!("/jobs/{first}/resubmit"), None).await;
    assert!(again.status == 409 && again.text().contains("the file `input` was deleted"), "{}", again.text());
    kill(&bob, &shared).await;
    delete(&bob, &shared).await;
    assert_eq!(controller.rows("files").await, 3, "the program, and the inputs of two waiting jobs");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_have_a_quota_and_go_when_no_job_needs_them() {
    let folder = tempfile::tempdir().unwrap();
    files_have_a_quota(config(folder.path())).await;
}

async fn records_have_a_quota(settings: Config) {
    let controller = Controller::start(Config { max_user_submission_bytes: Some(250_000), ..settings }).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    // Without splayds it is refused, and its record stays.
    let text = "x".repeat(50_000);
    let large = || job(1, json!({ "arguments": [text], "environment": { "PADDING": text } }));
    let (first, second) = (ann.submit(large()).await, ann.submit(large()).await);
    assert!(refusal(&ann, large()).await.contains("`splay delete JOB` makes room"));
    bob.submit(large()).await;
    delete(&ann, &first).await;
    let third = ann.submit(large()).await;
    assert_eq!(status(&ann, Method::GET, format!("/jobs/{first}")).await, 404);
    let listed = ann.get("/jobs").await;
    assert_eq!(
        listed.as_array().unwrap().iter().map(|job| &job["id"]).collect::<Vec<_>>(),
        [&json!(second), &json!(third)]
    );
    for table in ["job_states", "job_events", "finished_jobs", "submissions", "job_files"] {
        assert_eq!(controller.rows(&format!("{table} WHERE job = '{first}'")).await, 0, "{table}");
    }
    assert_eq!(controller.rows("jobs").await, 3);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_have_a_quota_and_deleted_jobs_make_room() {
    let folder = tempfile::tempdir().unwrap();
    records_have_a_quota(config(folder.path())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn submissions_have_their_quota_with_postgresql() {
    let (Some(one), Some(other)) = (postgres::server(), postgres::server()) else { return };
    let folder = tempfile::tempdir().unwrap();
    files_have_a_quota(Config { database: Some(one.url()), ..config(&folder.path().join("one")) }).await;
    records_have_a_quota(Config { database: Some(other.url()), ..config(&folder.path().join("other")) })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_library_stays_as_long_as_a_job_has_it() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let mut job = waiting_job();
    job["native"] = json!(["used"]);
    let mut digests = Vec::new();
    for (name, base64) in [("used", "YQ=="), ("unused", "Yg==")] {
        let build = json!({ "name": name, "os": "linux", "architecture": "x86_64", "base64": base64 });
        digests.push(client.post("/native", build).await["sha256"].as_str().unwrap().to_owned());
    }
    client.submit(job).await;
    for (digest, files) in digests.iter().zip([1, 0]) {
        assert_eq!(status(client, Method::DELETE, format!("/native/{digest}")).await, 204);
        assert_eq!(controller.rows(&format!("files WHERE sha256 = '{digest}'")).await, files);
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submission_that_became_no_job_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    controller.client.submit(with_input(waiting_job(), 1, 10)).await;
    let database = controller.database().await;
    controller.stop().await;
    // As if the controller had been killed between the files and the job, a long time ago.
    for text in ["DELETE FROM jobs", "UPDATE submissions SET submitted_us = 1"] {
        sqlx::query(text).execute(&database).await.unwrap();
    }
    let controller = Controller::start(config(folder.path())).await;
    until("its removal", async || controller.rows("submissions").await == 0).await;
    assert_eq!(controller.rows("files").await, 0);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_of_an_earlier_version_own_their_files() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let input = || with_input(job(1, json!({})), 1, 10);
    let (first, second) = (client.submit(input()).await, client.submit(input()).await);
    let database = controller.database().await;
    controller.stop().await;
    let version_9 = "DROP TABLE submissions; DROP TABLE job_files; DROP INDEX audit_user; \
                     ALTER TABLE results DROP COLUMN missing; DELETE FROM schema_version WHERE version >= 10";
    sqlx::raw_sql(version_9).execute(&database).await.unwrap();
    let controller = Controller::start(config(folder.path())).await;
    delete(&controller.client, &first).await;
    assert!(has_input(&controller.client, &second).await);
    delete(&controller.client, &second).await;
    assert_eq!(controller.rows("files").await, 1, "the program stays");
    controller.stop().await;
}
