//! Two controllers on one database: both answer requests, and when the leader is killed, the other
//! one takes over.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::harness::keys::{Keys, access};
use crate::harness::process::{TIMES, spawn};
use crate::harness::{Client, FakeSplayd, InstanceBehaviour, job, postgres, until};
use hyper::Method;
use serde_json::{Value, json};

fn copy(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        std::fs::create_dir_all(to.join(name).parent().unwrap()).unwrap();
        std::fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

/// Returns a successful answer, or `None` while no controller leads.
async fn get(client: &Client, path: &str) -> Option<Value> {
    let reply = client.send(Method::GET, path, None).await;
    match reply.status.as_u16() {
        503 => {
            assert_eq!(reply.json()["error"]["code"], "unavailable");
            assert_eq!(reply.headers["retry-after"], "1");
            None
        }
        _ => {
            assert!(reply.status.is_success(), "{path}: {}", reply.text());
            Some(reply.json())
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn the_leader_is_killed_and_the_job_ends_through_the_other() {
    let Some(server) = postgres::server() else { return };
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let settings = format!("database = \"{}\"\n{TIMES}", server.url());
    let mut leader = spawn(first.path(), 0, &settings).await;
    // Both use the same certificate, as behind one address. They share nothing else but the
    // database.
    copy(first.path(), second.path(), &["tls/cert.pem", "tls/key.pem", "password"]);
    let other = spawn(second.path(), 0, &settings).await;
    assert!(!leader.is_standby && other.is_standby);
    // If the leader's machine dies, the database notices it soon.
    let mut keepalives = Vec::new();
    // The kernel shows a connection's retransmission timer instead while it has unacknowledged data.
    for _ in 0..10 {
        keepalives.extend(server.seconds_to_keepalives());
        tokio::time::sleep(Duration::from_millis(70)).await;
    }
    assert!(keepalives.iter().any(|seconds| *seconds <= 10), "{keepalives:?}");

    // Everything also works through the standby controller: users, join tokens, sessions of
    // splayds.
    let client = other.client.clone();
    assert_eq!(client.get("/users/me").await["name"], "admin");
    let url = format!("https://{}", client.address);
    let join = client.post("/join-tokens", json!({ "uses": 3, "url": url })).await["join"].clone();
    let life = InstanceBehaviour { run: Some(Duration::from_secs(4)), lines: 3, result_bytes: 2500 };
    let splayds: Vec<FakeSplayd> = (1..=3)
        .map(|number| FakeSplayd::start(&format!("node-{number}"), 3, join.as_str().unwrap(), life.clone()))
        .collect();
    until("splayds online", async || client.get("/health").await["splayds_online"] == 3).await;
    let audit = client.get("/audit").await.to_string();
    assert!(audit.contains("join-token.add") && audit.contains("127.0.0.1"), "{audit}");

    // A short job, with streams and downloads.
    let short = client.submit(job(2, json!({ "factor": 1.0 }))).await;
    let events = client.send(Method::GET, &format!("/jobs/{short}/events"), None).await.text();
    assert!(events.contains("\"state\":\"ended\""), "the stream goes on to the end: {events}");
    let lines = client.send(Method::GET, &format!("/jobs/{short}/logs/follow"), None).await.text();
    assert_eq!(lines.matches("data: ").count(), 6, "{lines}");
    let result = format!("/jobs/{short}/results/1/out/data.csv");
    assert_eq!(client.send(Method::GET, &result, None).await.body, [b'b'; 2500]);

    // A job that runs while the leader is killed.
    let id = client.submit(job(6, json!({ "factor": 1.0, "etcd": true }))).await;
    until("running", async || client.get(&format!("/jobs/{id}")).await["running"] == 6).await;
    let follow = {
        let (client, path) = (client.clone(), format!("/jobs/{id}/logs/follow"));
        tokio::spawn(async move { client.stream(&path).await })
    };
    let with = access(&splayds, &id);
    let mut keys = Keys::open(&client, &id, &with).await.unwrap();
    assert_eq!(keys.put("/who", "first").await, Some(201));
    leader.kill();
    until("the other leads", async || get(&client, "/health").await.is_some()).await;
    // The key was in the database before it was acknowledged.
    let mut keys = Keys::open(&client, &id, &with).await.unwrap();
    assert_eq!(
        (keys.get("/who").await.as_deref(), keys.put("/who", "second").await),
        (Some("first"), Some(200))
    );
    until("ended", async || {
        get(&client, &format!("/jobs/{id}")).await.is_some_and(|job| job["state"] == "ended")
    })
    .await;
    let done = client.get(&format!("/jobs/{id}")).await;
    assert_eq!((&done["finished"], &done["logs"]["lines"]), (&json!(6), &json!(18)), "{done}");
    // The stream through the killed leader must end.
    let _ = tokio::time::timeout(Duration::from_secs(30), follow).await.expect("the stream ends").unwrap();
    for (id, instances) in [(&short, 2), (&id, 6)] {
        for position in 1..=instances {
            let path = format!("/jobs/{id}/results/{position}/out/data.csv");
            let body = client.send(Method::GET, &path, None).await.body;
            assert_eq!(body, vec![b'a' + position as u8; 2500], "{path}");
        }
        let log = client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await.text();
        assert_eq!(log.lines().count(), 3 * instances);
    }
    let mut started: Vec<u32> = splayds
        .iter()
        .flat_map(|splayd| splayd.memory.lock().unwrap().started.clone())
        .filter(|(job, _)| *job == id)
        .map(|(_, position)| position)
        .collect();
    started.sort_unstable();
    assert_eq!(started, [1, 2, 3, 4, 5, 6], "each once");

    // The first controller returns as standby and forwards requests.
    let back = spawn(first.path(), leader.client.address.port(), &settings).await;
    assert!(back.is_standby);
    assert_eq!(back.client.get(&format!("/jobs/{id}")).await["state"], "ended");
    // Forged headers of a forwarding controller have no effect.
    let forged: &[(&str, &str)] = &[("x-splay-passed-on", "guess"), ("x-splay-for", "192.0.2.1")];
    let body = json!({ "user": "nobody", "password": "wrong-password" }).to_string().into_bytes();
    let headers = [&[("content-type", "application/json")], forged].concat();
    assert_eq!(client.send_bytes(Method::POST, "/login", &headers, body).await.status, 401);
    let audit = client.get("/audit").await.to_string();
    assert!(audit.contains("refused") && !audit.contains("192.0.2.1"), "{audit}");

    // Without the database nobody leads, and the standby controller says so soon.
    drop(server);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let asked = Instant::now();
    assert!(get(&back.client, "/health").await.is_none());
    assert!(asked.elapsed() < Duration::from_secs(10), "{:?}", asked.elapsed());
}
