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
#[ignore = "full tier: needs other programs, or root"]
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
#[ignore = "full tier: needs other programs, or root"]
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
    settings.retention = Retention { jobs: 1, days: 0.0 };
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
#[ignore = "full tier: needs other programs, or root"]
async fn the_cleanup_trims_each_user_and_machine_apart() {
    let folder = tempfile::tempdir().unwrap();
    cleanup(config(&folder.path().join("sqlite"))).await;
    let Some(server) = postgres::server() else { return };
    cleanup(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}

/// The rows of the bounds in docs/operating/upkeep.md, in their order, each with the tests that reach its bound.
const TESTS_OF_BOUNDS: &[(&str, &[&str])] = &[
    (
        "submitted files",
        &["files_have_a_quota_and_go_when_no_job_needs_them", "submitted_files_leave_room_for_other_users"],
    ),
    ("job records, including churn and topology", &["records_have_a_quota_and_deleted_jobs_make_room"]),
    ("interrupted uploads", &["a_submission_that_became_no_job_leaves_nothing"]),
    ("job history", &["a_full_history_keeps_only_changes_of_state"]),
    (
        "logs, including samples",
        &[
            "at_a_quota_old_logs_stay_and_new_lines_are_refused",
            "each_limit_of_logs_is_named_until_a_deletion_makes_room",
        ],
    ),
    ("result files", &["result_files_are_whole_or_absent"]),
    (
        "number of result files",
        &[
            "the_empty_files_of_all_jobs_of_a_user_count_together",
            "a_job_has_a_bounded_number_of_result_files_and_of_missing_ones_by_name",
        ],
    ),
    (
        "history and view growth after submission",
        &["the_histories_and_views_of_a_user_share_half_of_the_room"],
    ),
    (
        "keys per job",
        &["a_store_has_its_bounds_and_goes_with_the_logs", "a_key_store_leaves_room_on_a_small_disk"],
    ),
    ("keys per user", &["the_key_stores_of_a_user_share_a_quota"]),
    ("counters", &["a_long_job_has_a_row_for_each_minute", "a_job_stays_available_after_it_leaves_memory"]),
    ("views", &["long_views_lose_their_links_and_troubles_are_told_once"]),
    ("message kinds", &["a_job_counts_a_bounded_number_of_kinds_and_loses_no_message"]),
    ("logs and results from finished jobs", &["the_cleanup_trims_each_user_and_machine_apart"]),
    ("API tokens and logins", &["tokens_logins_and_audit_entries_are_bounded"]),
    ("audit log", &["tokens_logins_and_audit_entries_are_bounded"]),
    ("machine state changes", &["the_cleanup_trims_each_user_and_machine_apart"]),
    ("machines", &["only_splayds_with_a_token_or_known_key_can_connect"]),
    ("join tokens", &["the_cleanup_trims_each_user_and_machine_apart"]),
    ("native libraries", &["a_library_stays_as_long_as_a_job_has_it"]),
    ("users, their limits and the blacklist", &["users_can_access_only_their_own_jobs"]),
    ("SQLite write-ahead log", &["a_large_write_ahead_log_is_emptied"]),
    ("the whole disk", &["without_a_free_byte_a_controller_answers_starts_and_deletes"]),
    ("queued jobs", &["a_user_has_a_limited_number_of_queued_jobs"]),
    ("seats", &["a_user_holds_no_more_seats_than_allowed", "seat_hours_of_30_days_are_limited"]),
    ("jobs and their churn schedules", &["a_job_stays_available_after_it_leaves_memory"]),
    ("uploads in progress", &["a_user_waits_for_own_slots_alone"]),
    ("log, event and result streams", &["open_streams_are_bounded"]),
    (
        "connections",
        &["a_full_address_loses_its_oldest_connection", "a_standby_bounds_connections_like_the_leader"],
    ),
    ("connections to key-value stores", &["the_jobs_of_a_user_share_their_connections_to_key_stores"]),
    ("other requests", &["slow_and_oversized_requests"]),
    ("failed logins", &["passwords_and_tokens"]),
    ("sessions", &["a_copied_machine_is_refused_while_the_other_is_there"]),
    (
        "messages to a machine",
        &[
            "a_full_queue_closes_its_session_alone_and_an_ended_session_is_no_overflow",
            "many_steps_of_churn_go_in_several_messages",
            "an_order_that_is_too_long_costs_no_other_job",
        ],
    ),
    (
        "reports from a machine",
        &["no_report_ends_a_controller_with_sqlite", "decompression_bombs_are_harmless"],
    ),
    (
        "file cache",
        &["the_cache_is_bounded", "the_file_cache_gives_way_and_only_a_job_with_too_large_files_is_refused"],
    ),
    ("job input files", &["the_file_cache_gives_way_and_only_a_job_with_too_large_files_is_refused"]),
    ("file transfers in progress", &["a_transfer_that_no_job_waits_for_leaves_nothing"]),
    ("per-instance memory, files, sockets, traffic and logs", &["every_reached_limit_is_reported"]),
    ("total disk usage per job", &["a_job_leaves_as_much_disk_space_as_it_holds"]),
    ("space on a nearly full disk", &["many_jobs_leave_each_seat_its_part_of_the_disk"]),
    ("seats and ports", &["invalid_jobs_are_refused"]),
    (
        "undelivered reports",
        &["log_lines_that_do_not_fit_are_counted", "jobs_that_flood_the_spool_leave_each_seat_its_part"],
    ),
    ("job folders left by a crash", &["jobd_dies_with_splayd_and_the_lost_instances_are_reported"]),
];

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
#[ignore = "full tier: needs other programs, or root"]
async fn the_list_of_bounds_has_every_table_and_its_tests_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(root.join("docs/operating/upkeep.md")).unwrap();
    let resources: Vec<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(['|', '(']).next())
        .map(str::trim)
        .filter(|resource| *resource != "resource")
        .collect();
    let tested: Vec<&str> = TESTS_OF_BOUNDS.iter().map(|(resource, _)| *resource).collect();
    assert_eq!(resources, tested, "each row of the page needs an entry in TESTS_OF_BOUNDS");
    let code = sources(&root.join("controller")) + &sources(&root.join("splayd"));
    for (resource, tests) in TESTS_OF_BOUNDS {
        assert!(!tests.is_empty(), "{resource} has no test");
        for test in *tests {
            assert!(code.contains(&format!("fn {test}(")), "{resource}: there is no test {test}");
        }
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
