//! Bounds on what users and machines add to a controller beside the data of jobs. Each one concerns only its owner.

use std::path::Path;

use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use serde_json::json;
use splay_controller::config::{Config, Retention};

use crate::harness::client::connect;
use crate::harness::{Client, Controller, config, job, postgres, until, waiting_job};

async fn tokens_and_audit_entries(settings: Config) {
    let controller =
        Controller::start(Config { max_user_tokens: 2, max_user_audit_entries: 3, ..settings }).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    let new = || json!({ "name": "bot", "expires_in": 600 });
    let first = ann.post("/tokens", new()).await;
    ann.post("/tokens", new()).await;
    let refused = ann.send(Method::POST, "/tokens", Some(new())).await;
    assert!(refused.status == 409 && refused.text().contains("ann has 2 API tokens"), "{}", refused.text());
    bob.post("/tokens", new()).await;
    ann.send(Method::DELETE, &format!("/tokens/{}", first["about"]["id"].as_str().unwrap()), None).await;
    let api = ann.with(ann.post("/tokens", new()).await["token"].as_str().unwrap());

    let (mut second, mut third) = (ann.clone(), ann.clone());
    second.login("ann", "a-password").await;
    third.login("ann", "a-password").await;
    for (client, status) in [(&ann, 401), (&second, 200), (&third, 200), (&api, 200), (&bob, 200)] {
        assert_eq!(client.send(Method::GET, "/users/me", None).await.status, status);
    }

    let audit = controller.client.get("/audit").await;
    let actions = |user: &str| -> Vec<&str> {
        let own = audit.as_array().unwrap().iter().filter(|entry| entry["user"] == user);
        own.map(|entry| entry["action"].as_str().unwrap()).collect()
    };
    assert_eq!(
        (actions("ann"), actions("bob")),
        (vec!["token.add", "login", "login"], vec!["login", "token.add"])
    );
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_logins_and_audit_entries_are_bounded() {
    let folder = tempfile::tempdir().unwrap();
    tokens_and_audit_entries(config(&folder.path().join("sqlite"))).await;
    let Some(server) = postgres::server() else { return };
    tokens_and_audit_entries(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}

/// Opens a stream, which stays open until the task is aborted.
async fn hold_stream(client: &Client, path: &str) -> tokio::task::JoinHandle<()> {
    let stream = connect(client.address, client.fingerprint).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    let connection = tokio::spawn(async { drop(connection.await) });
    let request = Request::get(format!("/api/v1{path}")).header("host", "localhost");
    let request = request.header("authorization", format!("Bearer {}", client.token));
    let response = sender.send_request(request.body(String::new()).unwrap()).await.unwrap();
    assert_eq!(response.status(), 200);
    tokio::spawn(axum::body::to_bytes(axum::body::Body::new(response.into_body()), usize::MAX));
    connection
}

#[tokio::test(flavor = "multi_thread")]
async fn open_streams_are_bounded() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(Config { max_user_streams: 2, ..config(folder.path()) }).await;
    let ann = controller.user("ann").await;
    let id = ann.submit(waiting_job()).await;
    let events = hold_stream(&ann, &format!("/jobs/{id}/events")).await;
    let lines = hold_stream(&ann, &format!("/jobs/{id}/logs/follow")).await;
    let logs = async |client: &Client| client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await;
    let refused = logs(&ann).await;
    assert!(refused.status == 429 && refused.text().contains("ann has 2 open streams"), "{}", refused.text());
    assert_eq!(logs(&controller.client).await.status, 200);
    events.abort();
    until("a closed stream makes room", async || logs(&ann).await.status == 200).await;
    lines.abort();
    controller.stop().await;
}

async fn cleanup(mut settings: Config) {
    settings.timing.keep = 0.0;
    settings.retention = Retention { jobs: 0, days: 0.0 };
    let controller = Controller::start(settings.clone()).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    // Without splayds the jobs are refused.
    let kept = bob.submit(job(1, json!({}))).await;
    for _ in 0..3 {
        ann.submit(job(1, json!({}))).await;
    }
    until("the jobs leave memory", async || controller.rows("finished_jobs").await == 4).await;
    controller.join(1).await;
    let database = controller.database().await;
    controller.stop().await;
    for text in [
        "INSERT INTO tokens VALUES ('old', 'hash', 'ann', 'api', 'old', 1, 2)",
        "INSERT INTO join_tokens VALUES ('old', 'hash', 1, 0, 1, 2, 0)",
        "INSERT INTO splayd_states VALUES ('steady', 1, '')",
        "WITH RECURSIVE times (at_us) AS (SELECT 1 UNION ALL SELECT at_us + 1 FROM times WHERE at_us < 10005) \
         INSERT INTO splayd_states SELECT 'flapping', at_us, '' FROM times",
    ] {
        sqlx::query(text).execute(&database).await.unwrap();
    }
    settings.retention = Retention { jobs: 1, days: 90.0 };
    let controller = Controller::start(settings).await;
    until("the cleanup", async || controller.rows("splayd_states").await == 10_001).await;
    for (rows, count) in [
        ("splayd_states WHERE at_us <= 5", 1),
        ("tokens WHERE id = 'old'", 0),
        ("join_tokens", 1),
        ("finished_jobs WHERE removed_us > 0", 2),
    ] {
        assert_eq!(controller.rows(rows).await, count, "{rows}");
    }
    assert!(controller.client.get(&format!("/jobs/{kept}")).await["removed_at"].is_null());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cleanup_trims_each_user_and_machine_apart() {
    let folder = tempfile::tempdir().unwrap();
    cleanup(config(&folder.path().join("sqlite"))).await;
    let Some(server) = postgres::server() else { return };
    cleanup(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}

/// Returns the text of all Rust files below a folder.
fn sources(folder: &Path) -> String {
    let read = |entry: std::fs::DirEntry| match entry.path() {
        path if path.is_dir() => sources(&path),
        path if path.extension().is_some_and(|end| end == "rs") => std::fs::read_to_string(path).unwrap(),
        _ => String::new(),
    };
    std::fs::read_dir(folder).unwrap().flatten().map(read).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_bounds_has_every_table_and_its_tests_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(root.join("docs/reference/upkeep.md")).unwrap();
    let rows: Vec<&str> =
        page.lines().filter(|line| line.starts_with("| ") && !line.ends_with("| test |")).collect();
    let code = sources(&root.join("controller")) + &sources(&root.join("splayd"));
    for row in &rows {
        let tests: Vec<&str> = row.rsplit('|').nth(1).unwrap().split('`').skip(1).step_by(2).collect();
        assert!(!tests.is_empty() && tests.iter().all(|test| code.contains(&format!("fn {test}("))), "{row}");
    }
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let query = sqlx::query_scalar("SELECT name FROM sqlite_master WHERE type = 'table'");
    let tables: Vec<String> = query.fetch_all(&controller.database().await).await.unwrap();
    assert!(tables.len() > 20, "{tables:?}");
    for table in tables {
        assert!(page.contains(&format!("`{table}`")), "the page lacks the table {table}");
    }
    controller.stop().await;
}
