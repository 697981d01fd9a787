//! The jobs that release 0.8.0 stored, after the migration to schema 11.

use std::time::Duration;

use serde_json::{Value, json};
use splay_controller::config::Config;
use splay_controller::store::Store;
use splay_model::topology::SiteNames;
use splay_protocol::submission::{Emulation, Queueing};

use crate::harness::postgres::server;
use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, InstanceBehaviour, config};

const VARIABLES: [(&str, &str); 11] = [
    ("MODE", "fast"),
    ("SPLAY_CHECK_TIME", "2.5"),
    ("SPLAY_GROUPS", "replicas=1,clients=1"),
    ("SPLAY_GROUP_CORES", "replicas=8,clients=2"),
    ("SPLAY_LINK_FAULTS", ""),
    ("SPLAY_NODE_CORES", "4"),
    ("SPLAY_OWN_LINKS", ""),
    ("SPLAY_QUEUE", "30"),
    ("SPLAY_QUEUEING", "fifo"),
    ("SPLAY_SITES", "clients=1,replicas=0+1"),
    ("SPLAY_SITE_NAMES", "names=Paris%2C TX,100%252C"),
];

const CHURN: &str = "at 0s join 10\nfrom 1s to 100s const churn 200%\n";

/// What `splay churn expand --seed 7 --seeding 1` of release 0.8.0 made of [`CHURN`]: its nodes, and its starts and stops.
const FOLLOWED: (u64, u64) = (13, 50);

/// Writes jobs into a database of schema 10. Each has an identifier, its state, and the fields in which its record differs.
async fn store_jobs(url: &str, jobs: Vec<(&str, &str, Value)>) {
    Store::open(url).await.unwrap().close().await;
    sqlx::any::install_default_drivers();
    let pool = sqlx::AnyPool::connect(url).await.unwrap();
    sqlx::query("DELETE FROM schema_version WHERE version > 10").execute(&pool).await.unwrap();
    let now_us = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    for (id, state, fields) in jobs {
        let mut spec = json!({
            "id": id, "owner": "admin", "seed": 7, "app": "a.lua", "files": [], "native": [], "submitted_us": now_us,
        });
        spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let ran_us = (state == "ended").then_some(now_us);
        let progress = json!({
            "state": state, "why": "there are no splayds", "since_us": now_us, "start_at_us": ran_us, "ended_us": ran_us,
            "seats": 0, "attempts": 0, "events": 0, "churn_sent": 0, "churn_done": 0, "moved": 0,
            "lateness": {}, "logs": {},
        });
        for (text, record) in [
            ("INSERT INTO jobs (id, spec) VALUES ($1, $2)", spec),
            ("INSERT INTO job_states (job, data) VALUES ($1, $2)", progress),
        ] {
            sqlx::query(text).bind(id.to_owned()).bind(record.to_string()).execute(&pool).await.unwrap();
        }
    }
    pool.close().await;
}

async fn jobs_keep_their_settings(config: Config) {
    let environment = Value::from_iter(VARIABLES);
    let submission = json!({ "instances": 2, "factor": 1, "environment": environment, "seeding": 2 });
    let invalid = json!({ "environment": { "SPLAY_QUEUE": "x" } });
    let jobs = vec![
        ("queued", "queued", json!({ "submission": submission, "seeding": 2, "key": "secret" })),
        ("invalid", "ended", json!({ "submission": invalid, "seeding": 2, "key": "secret" })),
        ("churn", "ended", json!({ "submission": { "churn": CHURN } })),
    ];
    store_jobs(&config.database_url(), jobs).await;
    let controller = Controller::start(config).await;

    let shown = controller.client.get("/jobs/queued").await["submission"].take();
    assert_eq!((&shown["environment"], &shown["seeding"]), (&environment, &json!(2)));
    assert_eq!(shown["check_time"], 2.5);
    let (order, _) = ScriptedSplayd::enrol(&controller, "one", 2).await.host().await;
    let expected = Emulation {
        cores: Some(4),
        group_cores: [("replicas".to_owned(), 8), ("clients".to_owned(), 2)].into(),
        queue: Some(30),
        queueing: Queueing::Fifo,
        pins: [("replicas".to_owned(), vec![0, 1]), ("clients".to_owned(), vec![1])].into_iter().collect(),
        site_names: Some(SiteNames::Listed(vec!["Paris, TX".into(), "100%2C".into()])),
    };
    assert_eq!((order.emulation, order.key.0.as_str()), (expected, "secret"));

    let shown = controller.client.get("/jobs/invalid").await["submission"].take();
    assert_eq!((&shown["environment"], shown.get("emulation")), (&invalid["environment"], None));
    let shown = controller.client.get("/jobs/churn").await;
    assert_eq!((&shown["instances"], &shown["churn"]["steps"]), (&json!(FOLLOWED.0), &json!(FOLLOWED.1)));
    assert_eq!(shown["submission"]["churn"], CHURN);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_jobs_keep_their_settings() {
    let folder = tempfile::tempdir().unwrap();
    jobs_keep_their_settings(config(folder.path())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn stored_jobs_keep_their_settings_in_postgresql() {
    let Some(server) = server() else { return };
    let folder = tempfile::tempdir().unwrap();
    jobs_keep_their_settings(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn the_migration_replaces_a_leader_that_is_still_running() {
    let Some(server) = server() else { return };
    let leader = Store::open(&server.url()).await.unwrap();
    let _lead = leader.try_lead(&server.url()).await.unwrap().expect("nobody leads");
    store_jobs(&server.url(), Vec::new()).await;
    leader.put_files(Vec::new()).await.unwrap();
    Store::open(&server.url()).await.unwrap();
    assert_eq!(
        leader.put_files(Vec::new()).await.unwrap_err().to_string(),
        "another controller leads on this database"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_queued_job_warns_if_its_seed_now_gives_other_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let config = config(folder.path());
    let jobs = vec![
        ("first", "queued", json!({ "submission": { "seed": 7, "seeding": 1 }, "key": "secret" })),
        ("second", "queued", json!({ "submission": { "seed": 7 }, "seeding": 2, "key": "secret" })),
    ];
    store_jobs(&config.database_url(), jobs).await;
    let controller = Controller::start(config).await;
    let _splayds = controller.splayds(1, 4, InstanceBehaviour::of(Duration::from_millis(100))).await;
    let again = controller.client.post("/jobs/first/resubmit", json!({})).await["id"].take();
    for (id, warns) in [("first", true), ("second", false), (again.as_str().unwrap(), true)] {
        let history = controller.job_is(id, "ended").await["history"].to_string();
        assert_eq!(history.contains("different random numbers"), warns, "{id}: {history}");
    }
    controller.stop().await;
}
