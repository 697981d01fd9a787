//! A standby controller takes over from a leader that stops without ending, whatever that one is doing.

use std::path::Path;
use std::time::{Duration, Instant};

use hyper::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use splay_controller::store::Store;
use splay_model::seed::SplitMix64;
use sqlx::{AnyConnection, Connection as _, Executor as _};

use crate::harness::process::{Process, TIMES, spawn};
use crate::harness::{job, postgres, until};

/// The longest time without a leader.
const TAKEOVER: Duration = Duration::from_secs(15);

/// Users that keep the leader's connections in transactions.
const WRITERS: usize = 6;

fn signal(process: &Process, signal: Signal) {
    kill_process(Pid::from_child(&process.child), signal).unwrap();
}

async fn leader_and_standby(url: &str, folder: &Path) -> (Process, Process) {
    let settings = format!("database = \"{url}\"\n{TIMES}");
    let (first, second) = (folder.join("first"), folder.join("second"));
    let leader = spawn(&first, 0, &settings).await;
    std::fs::create_dir_all(second.join("tls")).unwrap();
    for name in ["tls/cert.pem", "tls/key.pem", "password"] {
        std::fs::copy(first.join(name), second.join(name)).unwrap();
    }
    (leader, spawn(&second, 0, &settings).await)
}

async fn connect(url: &str) -> AnyConnection {
    sqlx::any::install_default_drivers();
    AnyConnection::connect(url).await.unwrap()
}

async fn has_rows(database: &mut AnyConnection, text: &'static str) -> bool {
    !database.fetch_all(text).await.unwrap().is_empty()
}

/// Stops the leader, and returns whether it has a transaction open. Statements that it has sent get time to finish.
async fn stops_in_transaction(leader: &Process, database: &mut AnyConnection) -> bool {
    let open =
        "SELECT pid FROM pg_locks WHERE relation = CAST('leadership' AS regclass) AND mode = 'RowShareLock'";
    signal(leader, Signal::STOP);
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_millis(50)).await;
        if !has_rows(database, open).await {
            return false;
        }
    }
    true
}

/// Stops the leader after a time in which users write. With `in_transaction`, it runs on until a stop interrupts one.
async fn stop_the_leader(after: Duration, in_transaction: bool, again: &str) {
    let (server, folder) = (postgres::server().expect("it is installed"), tempfile::tempdir().unwrap());
    let (mut leader, standby) = leader_and_standby(&server.url(), folder.path()).await;
    let mut database = connect(&server.url()).await;
    let mut writers = tokio::task::JoinSet::new();
    for _ in 0..WRITERS {
        let client = leader.client.clone();
        writers.spawn(async move {
            loop {
                client.submit(job(1, json!({}))).await;
            }
        });
    }
    tokio::time::sleep(after).await;
    until("the leader stops inside a transaction", async || {
        let is_stopped = stops_in_transaction(&leader, &mut database).await || !in_transaction;
        if !is_stopped {
            signal(&leader, Signal::CONT);
        }
        is_stopped
    })
    .await;
    let stopped = Instant::now();
    writers.shutdown().await;
    while !has_rows(&mut database, "SELECT term FROM leadership WHERE term = 2").await {
        assert!(stopped.elapsed() < TAKEOVER, "nobody leads after a stop at {after:?}; {again}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let client = &standby.client;
    until("the standby serves", async || client.send(Method::GET, "/health", None).await.status == 200).await;
    client.submit(job(1, json!({}))).await;
    signal(&leader, Signal::CONT);
    until("the old leader ends", async || leader.child.try_wait().unwrap().is_some()).await;
    client.submit(job(1, json!({}))).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn controllers_work_behind_pgbouncer_with_its_default_settings() {
    let Some(server) = postgres::server() else { return };
    let Some(pooler) = server.pooler() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (leader, standby) = leader_and_standby(&postgres::Postgres::url_at(pooler.port), folder.path()).await;
    let id = leader.client.submit(job(1, json!({}))).await;
    assert_eq!(standby.client.get(&format!("/jobs/{id}")).await["id"], id);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn the_leader_stops_at_random_moments() {
    if postgres::server().is_none() {
        return;
    }
    let seed =
        std::env::var("SPLAY_TAKEOVER_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    let again = format!("SPLAY_TAKEOVER_SEED={seed} repeats it");
    let mut numbers = SplitMix64::new(seed);
    let stops = [false, true].map(|in_transaction| {
        let after = Duration::from_micros(200_000 + numbers.next_u64() % 1_000_000);
        let again = again.clone();
        std::thread::spawn(move || {
            tokio::runtime::Runtime::new().unwrap().block_on(stop_the_leader(after, in_transaction, &again))
        })
    });
    stops.into_iter().for_each(|stop| stop.join().unwrap());
}

/// Opens a transaction like those of the leader.
async fn lock_the_term(url: &str) -> AnyConnection {
    let mut connection = connect(url).await;
    connection.execute("BEGIN; SELECT term FROM leadership FOR KEY SHARE").await.unwrap();
    connection
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn only_transactions_of_a_silent_leader_are_ended() {
    let Some(server) = postgres::server() else { return };
    let url = server.url();
    let (old, new) = (Store::open(&url).await.unwrap(), Store::open(&url).await.unwrap());
    let lead = old.try_lead(&url).await.unwrap().expect("nobody leads");
    let mut change = lock_the_term(&url).await;
    let mut backup = connect(&url).await;
    backup.execute("BEGIN; SELECT term FROM leadership").await.unwrap();
    // The connection with the lock ends first, as after a power failure.
    drop(lead);
    for _ in 0..2 {
        assert!(new.try_lead(&url).await.unwrap().is_none());
    }
    change.execute("SELECT 1").await.expect("the leader may still live");
    let mut database = connect(&url).await;
    database.execute("UPDATE leadership SET renewed_us = renewed_us - 11000000").await.unwrap();
    until("the next one leads", async || new.try_lead(&url).await.unwrap().is_some()).await;
    assert!(change.execute("COMMIT").await.is_err());
    backup.execute("COMMIT").await.expect("a reader is left alone");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_standby_that_waits_for_the_database_ends_on_sigterm() {
    let Some(server) = postgres::server() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (mut leader, mut standby) = leader_and_standby(&server.url(), folder.path()).await;
    let mut database = connect(&server.url()).await;
    // No attempt to lead gets past this lock, and no controller ends its holder.
    database.execute("BEGIN; LOCK TABLE leadership IN ACCESS EXCLUSIVE MODE").await.unwrap();
    leader.kill();
    tokio::time::sleep(Duration::from_secs(2)).await;
    signal(&standby, Signal::TERM);
    until("the standby ends", async || standby.child.try_wait().unwrap().is_some()).await;
    assert!(standby.child.wait().unwrap().success());
}
