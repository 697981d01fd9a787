//! A controller on a small disk that a user or another program fills.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyper::Method;
use serde_json::{Value, json};
use splay_controller::disk::{DataDisk, DiskWatch};
use splay_controller::store::Store;

use crate::harness::keys::{Keys, access};
use crate::harness::process::{TIMES, spawn};
use crate::harness::{Client, Controller, InstanceBehaviour, config, job, until, waiting_job, with_input};
use crate::storage::small_disk;

/// Unmounts the disk when it is dropped.
struct Mounted<'a>(&'a Path);

impl Drop for Mounted<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0).status();
    }
}

/// Takes the last free byte, as another program would.
fn fill(folder: &Path) {
    let mut filler = std::fs::File::options().create(true).append(true).open(folder.join("filler")).unwrap();
    filler.write_all(&vec![1; 30 << 20]).unwrap_err();
}

/// Returns the status and the text of an answer that must not take long.
async fn ask(client: &Client, method: Method, path: &str, body: Option<Value>) -> (u16, String) {
    let reply = tokio::time::timeout(Duration::from_secs(30), client.send(method, path, body)).await;
    let reply = reply.unwrap_or_else(|_| panic!("{path}: no answer"));
    (reply.status.as_u16(), reply.text())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn submitted_files_leave_room_for_other_users() {
    let folder = tempfile::tempdir().unwrap();
    let Some(_disk) = small_disk(folder.path()).map(|()| Mounted(folder.path())) else { return };
    let mut first = spawn(folder.path(), 0, TIMES).await;
    let sizes = [3000, 1000, 300, 100, 30].into_iter().flat_map(|kilobytes| [kilobytes * 1000; 8]);
    let mut last = String::new();
    for (byte, length) in (0..).zip(sizes) {
        let job = with_input(waiting_job(), byte, length);
        let (status, text) = ask(&first.client, Method::POST, "/jobs", Some(job)).await;
        assert!(matches!(status, 201 | 413), "{status}: {text}");
        last = if status == 413 { text } else { last };
    }
    assert!(last.contains("half of the space on the controller's disk"), "{last}");
    first.kill();
    let second = spawn(folder.path(), 0, TIMES).await;
    second.client.post("/users", json!({ "name": "bob", "password": "a-password", "role": "user" })).await;
    let mut bob = second.client.with("");
    bob.login("bob", "a-password").await;
    bob.submit(with_input(waiting_job(), 255, 2_000_000)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn without_a_free_byte_a_controller_answers_starts_and_deletes() {
    let folder = tempfile::tempdir().unwrap();
    let Some(_disk) = small_disk(folder.path()).map(|()| Mounted(folder.path())) else { return };
    let mut process = spawn(folder.path(), 0, TIMES).await;
    let mut ids = Vec::new();
    for byte in 0..3 {
        ids.push(process.client.submit(with_input(waiting_job(), byte, 1_000_000)).await);
    }
    // The controller empties its write-ahead log once a second, which frees space.
    let log = folder.path().join("controller.db-wal");
    let is_empty = || log.metadata().is_ok_and(|log| log.len() == 0);
    let empty_log = async || until("an empty write-ahead log", async || is_empty()).await;
    empty_log().await;
    fill(folder.path());
    until("the ballast goes", async || !folder.path().join("ballast").exists()).await;
    for (round, id) in ids.iter().enumerate() {
        if round > 0 {
            process.kill();
            fill(folder.path());
            process = spawn(folder.path(), 0, TIMES).await;
        }
        let client = &process.client;
        empty_log().await;
        fill(folder.path());
        let (status, text) = ask(client, Method::POST, &format!("/jobs/{id}/kill"), None).await;
        assert!(status == 503 && text.contains("takes effect when there is room"), "{status}: {text}");
        for path in ["/health", "/jobs", &format!("/jobs/{id}")] {
            assert_eq!(ask(client, Method::GET, path, None).await.0, 200, "{path}");
        }
        let (status, text) = ask(client, Method::POST, "/jobs", Some(waiting_job())).await;
        assert!(status == 413 && text.contains("disk has no room"), "{status}: {text}");
        fill(folder.path());
        let (status, text) = ask(client, Method::DELETE, &format!("/jobs/{id}/data"), None).await;
        assert_eq!(status, 204, "{text}");
        assert_eq!(ask(client, Method::GET, &format!("/jobs/{id}/files/input"), None).await.0, 404);
    }
    std::fs::remove_file(folder.path().join("filler")).unwrap();
    let accepted = async || ask(&process.client, Method::POST, "/jobs", Some(waiting_job())).await.0 == 201;
    until("the controller goes on", accepted).await;
    process.kill();
    let last = spawn(folder.path(), 0, TIMES).await.client.get(&format!("/jobs/{}", ids[2])).await;
    assert!(last["state"] == "killed" && last["removed_at"].is_number(), "{last}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn deletions_go_on_if_the_disk_fills_before_a_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let Some(_disk) = small_disk(folder.path()).map(|()| Mounted(folder.path())) else { return };
    let store = Store::open_file(&folder.path().join("controller.db")).await.unwrap();
    let disk = DataDisk::new(Some(folder.path().to_owned()), None);
    DiskWatch::new(disk.clone(), None).look(&store).await;
    let jobs: Vec<String> = (0..100).map(|number| format!("j{number}")).collect();
    for job in &jobs {
        store.add_key_changes(job, 1, vec![1; 15_000]).await.unwrap();
    }
    for job in &jobs {
        fill(folder.path());
        disk.insist(&store, || store.remove_job_data(job)).await.expect(job);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_key_store_leaves_room_on_a_small_disk() {
    let folder = tempfile::tempdir().unwrap();
    let Some(_disk) = small_disk(folder.path()).map(|()| Mounted(folder.path())) else { return };
    let controller = Controller::start(config(folder.path())).await;
    let splayds = controller.splayds(1, 2, InstanceBehaviour::forever()).await;
    let id = controller.client.submit(job(1, json!({ "etcd": true }))).await;
    controller.job_is(&id, "running").await;
    let mut keys = Keys::open(&controller.client, &id, &access(&splayds, &id)).await.unwrap();
    let (value, mut kept) = ("x".repeat(200_000), 0);
    while keys.put(&format!("/k{kept}"), &value).await == Some(201) {
        kept += 1;
    }
    assert!((3..13).contains(&kept), "an eighth of 20 MB: {kept}");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn the_key_stores_of_a_user_share_a_quota() {
    let folder = tempfile::tempdir().unwrap();
    let Some(_disk) = small_disk(folder.path()).map(|()| Mounted(folder.path())) else { return };
    let controller = Controller::start(config(folder.path())).await;
    let splayds = controller.splayds(1, 32, InstanceBehaviour::forever()).await;
    let open = async |client: &Client| {
        let id = client.submit(job(1, json!({ "etcd": true }))).await;
        controller.job_is(&id, "running").await;
        Keys::open(client, &id, &access(&splayds, &id)).await.unwrap()
    };
    let stores = futures_util::future::join_all((0..12).map(|_| open(&controller.client))).await;
    let (value, mut kept) = ("x".repeat(100_000), 0);
    for mut keys in stores {
        while keys.put(&format!("/k{kept}"), &value).await == Some(201) {
            kept += 1;
        }
    }
    assert!((15..=52).contains(&kept), "a quarter of 20 MiB: {kept}");
    controller
        .client
        .post("/users", json!({ "name": "bob", "password": "a-password", "role": "user" }))
        .await;
    let mut bob = controller.client.with("");
    bob.login("bob", "a-password").await;
    assert_eq!(open(&bob).await.put("/k", &value).await, Some(201));
    controller.stop().await;
}
