//! Key stores: private to a job, durable across `kill -9`, limited in size, removed with the job's
//! logs.

use crate::harness::keys::{Keys, access};
use crate::harness::process::{TIMES, spawn};
use crate::harness::{Controller, FakeSplayd, InstanceBehaviour, config, job, until};
use hyper::Method;
use serde_json::json;
use splay_controller::config::Retention;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: slow"]
async fn keys_survive_a_kill_and_belong_to_one_job() {
    let folder = tempfile::tempdir().unwrap();
    let mut process = spawn(folder.path(), 0, TIMES).await;
    let port = process.client.address.port();
    let join = process.client.post("/join-tokens", json!({})).await["join"].as_str().unwrap().to_owned();
    let splayds = [FakeSplayd::start("n1", 9, &join, InstanceBehaviour::forever())];
    let online = process.client.clone();
    until("online", async || online.get("/health").await["splayds_online"] == 1).await;
    let mut ids = Vec::new();
    for etcd in [true, true, false] {
        let id = online.submit(job(1, json!({ "etcd": etcd }))).await;
        until("running", async || online.get(&format!("/jobs/{id}")).await["state"] == "running").await;
        ids.push(id);
    }
    let (one, two) = (access(&splayds, &ids[0]), access(&splayds, &ids[1]));
    let mut keys = Keys::open(&process.client, &ids[0], &one).await.unwrap();
    assert_eq!(keys.put("/who", "first").await, Some(201));

    // Credentials of another job are refused, also on an open connection.
    for (job, with) in [(&ids[0], &two), (&ids[1], &one), (&ids[2], &one), (&"nobody".to_owned(), &one)] {
        assert_eq!(Keys::open(&process.client, job, with).await.err().unwrap(), 401, "{job}");
    }
    let mut foreign = Keys::open(&process.client, &ids[0], &one).await.unwrap();
    foreign.access = two.clone();
    assert_eq!(foreign.ask("GET", "/v2/keys/who", "").await.unwrap().0, 401);
    // The connection reaches no other part of the controller.
    assert_eq!(keys.ask("GET", "/api/v1/health", "").await.unwrap().0, 404);
    let mut other = Keys::open(&process.client, &ids[1], &two).await.unwrap();
    assert_eq!(other.get("/who").await, None);

    // The controller is killed during a write: every acknowledged value is still there.
    let writer = tokio::spawn(async move {
        let mut acknowledged = 0;
        while keys.put("/count", &(acknowledged + 1).to_string()).await.is_some() {
            acknowledged += 1;
        }
        acknowledged
    });
    tokio::time::sleep(std::time::Duration::from_millis(700)).await;
    process.kill();
    let acknowledged: u64 = writer.await.unwrap();
    assert!(acknowledged > 0);
    let process = spawn(folder.path(), port, TIMES).await;
    let client = &process.client;
    let mut keys = Keys::open(client, &ids[0], &one).await.unwrap();
    let count: u64 = keys.get("/count").await.unwrap().parse().unwrap();
    assert!(count == acknowledged || count == acknowledged + 1, "{count} of {acknowledged}");
    assert_eq!(keys.get("/who").await.as_deref(), Some("first"));

    // The owner can read the store, other users cannot.
    let path = format!("/jobs/{}/keys", ids[0]);
    let listed = client.get(&path).await;
    assert_eq!((&listed[0]["key"], &listed[1]["value"]), (&json!("/count"), &json!("first")), "{listed}");
    client.post("/users", json!({ "name": "eve", "password": "eve-password", "role": "user" })).await;
    let mut eve = client.clone();
    eve.login("eve", "eve-password").await;
    assert_eq!(eve.send(Method::GET, &path, None).await.status, 403);
    let none = client.send(Method::GET, &format!("/jobs/{}/keys", ids[2]), None).await;
    assert!(none.status == 404 && none.text().contains("submitted without `etcd`"), "{}", none.text());

    // The connections end with the job; the content stays readable.
    until("splayd back", async || client.get("/health").await["splayds_online"] == 1).await;
    client.post(&format!("/jobs/{}/kill", ids[0]), json!({})).await;
    until("killed", async || client.get(&format!("/jobs/{}", ids[0])).await["state"] == "killed").await;
    until("cut", async || keys.get("/who").await.is_none()).await;
    assert_eq!(Keys::open(client, &ids[0], &one).await.err().unwrap(), 401);
    assert_eq!(client.get(&path).await, listed);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_has_its_bounds_and_goes_with_the_logs() {
    let folder = tempfile::tempdir().unwrap();
    let mut settings = config(folder.path());
    settings.timing.keep = 0.1;
    settings.max_etcd_bytes = 400_000;
    let controller = Controller::start(settings.clone()).await;
    let splayds = controller.splayds(1, 2, InstanceBehaviour::forever()).await;
    let id = controller.client.submit(job(1, json!({ "etcd": true }))).await;
    controller.job_is(&id, "running").await;
    let with = access(&splayds, &id);
    let mut keys = Keys::open(&controller.client, &id, &with).await.unwrap();
    let value = "x".repeat(50_000);
    let mut there = 0;
    while keys.put(&format!("/k{there}"), &value).await == Some(201) {
        there += 1;
    }
    assert!((3..8).contains(&there), "{there}");
    let (status, refused) = keys.ask("PUT", "/v2/keys/more", &format!("value={value}")).await.unwrap();
    assert!(status == 500 && refused.to_string().contains("no space"), "{refused}");
    assert_eq!(keys.put("/big", &"x".repeat(100_001)).await, Some(400));
    assert_eq!(keys.ask("DELETE", "/v2/keys/k0", "").await.unwrap().0, 200);
    // A refused change took no space. Many small changes are merged into snapshots.
    for n in 0..30 {
        assert_eq!(keys.put("/small", &n.to_string()).await.map(|status| status / 100), Some(2));
        assert_eq!(keys.put("/k1", &value).await, Some(200));
    }
    controller.client.post(&format!("/jobs/{id}/kill"), json!({})).await;
    controller.job_is(&id, "killed").await;
    let path = format!("/jobs/{id}/keys");
    assert_eq!(controller.client.get(&path).await.as_array().unwrap().len(), there);
    tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    settings.listen = controller.client.address;
    controller.stop().await;
    settings.retention = Retention { jobs: 0, days: 1e-7 };
    let controller = Controller::start(settings).await;
    let client = &controller.client;
    until("removed", async || client.get(&format!("/jobs/{id}")).await["removed_at"].is_number()).await;
    assert_eq!(client.get(&path).await, json!([]));
    controller.stop().await;
}
