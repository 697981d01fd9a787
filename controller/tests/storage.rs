//! A controller without room for logs and results, and the lock that guards its data from another controller.

use std::process::{Command, Stdio};
use std::time::Duration;

use crate::harness::process::{TIMES, spawn};
use crate::harness::{Controller, InstanceBehaviour, config, job, postgres, until};
use hyper::Method;
use serde_json::{Value, json};
use splay_controller::config::Config;
use splay_controller::store::{Store, StoreError};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn on_a_full_disk_logs_and_results_are_left_out() {
    let folder = tempfile::tempdir().unwrap();
    let full = Config { min_free_disk_bytes: Some(u64::MAX / 2), ..config(folder.path()) };
    let controller = Controller::start(full).await;
    let life = InstanceBehaviour { result_bytes: 1500, ..InstanceBehaviour::of(Duration::from_millis(200)) };
    let _splayds = controller.splayds(1, 4, life).await;
    // The disk is looked at right after the start.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let id = controller.client.submit(job(2, json!({}))).await;
    let done = controller.job_is(&id, "ended").await;
    assert_eq!((&done["finished"], &done["logs"]["lines"]), (&json!(2), &json!(0)), "{done}");
    assert_eq!(done["logs"]["shortage"], "disk");
    let history = done["history"].to_string();
    assert!(history.contains("log lines are not kept: the controller's disk is full"), "{history}");
    assert!(history.contains("is not stored: the controller's disk is full"), "{history}");
    assert_eq!(controller.client.get(&format!("/jobs/{id}/results")).await, json!([]));
    let metrics = controller.client.send(Method::GET, "/metrics", None).await.text();
    for line in [
        "splay_seats_held{user=\"admin\"} 0",
        "splay_splayd_seats{splayd=\"node-1\"} 4",
        "splay_disk_free_bytes ",
        "splay_seat_seconds{user=\"admin\"} ",
        "splay_instances_ended{ending=\"finished\"} 2",
        "splay_sessions_cut_total 0",
    ] {
        assert!(metrics.contains(line), "{line}: {metrics}");
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn at_a_quota_old_logs_stay_and_new_lines_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let mut settings = config(folder.path());
    // Some jobs have left memory when the quota is reached.
    (settings.timing.keep, settings.timing.drain) = (0.5, 0.5);
    (settings.max_total_log_bytes, settings.max_user_log_bytes) = (Some(500), Some(5000));
    let controller = Controller::start(settings).await;
    let client = &controller.client;
    let life = InstanceBehaviour { result_bytes: 50, ..InstanceBehaviour::of(Duration::from_millis(200)) };
    let _splayds = controller.splayds(1, 4, life).await;
    let run = async || controller.job_is(&client.submit(job(2, json!({}))).await, "ended").await;
    let path = |job: &Value, part: &str| format!("/jobs/{}/{part}", job["id"].as_str().unwrap());
    let log = async |job: &Value| client.send(Method::GET, &path(job, "logs"), None).await.text();
    let mut whole = Vec::new();
    let refused = loop {
        let done = run().await;
        if done["logs"]["cut_lines"] != 0 {
            break done;
        }
        whole.push(done);
        assert!(whole.len() < 10, "the quota is never reached");
    };
    assert_eq!(refused["logs"]["shortage"], "total");
    assert!(log(&refused).await.contains("`max_total_log_bytes`; `splay delete JOB` makes room"));
    for job in &whole {
        assert_eq!(log(job).await.lines().count(), 6);
        assert_eq!(client.send(Method::DELETE, &path(job, "data"), None).await.status, 204);
    }
    assert_eq!(run().await["logs"]["lines"], 6);
    let metrics = client.send(Method::GET, "/metrics", None).await.text();
    let bytes = metrics.lines().find_map(|line| line.strip_prefix("splay_log_bytes ")).unwrap();
    assert!((1..=500).contains(&bytes.parse::<u64>().unwrap()), "{bytes}");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn results_of_a_user_have_a_quota_and_can_be_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let settings = Config { max_user_result_bytes: Some(2500), ..config(folder.path()) };
    let controller = Controller::start(settings).await;
    let client = &controller.client;
    let life = InstanceBehaviour { result_bytes: 1000, ..InstanceBehaviour::of(Duration::from_millis(300)) };
    let _splayds = controller.splayds(1, 4, life).await;
    let run = async || {
        let id = client.submit(job(2, json!({ "factor": 1.0 }))).await;
        let done = controller.job_is(&id, "ended").await;
        let files = client.get(&format!("/jobs/{id}/results")).await.as_array().unwrap().len();
        (id, files, done)
    };
    let (first, files, _) = run().await;
    assert_eq!(files, 2);
    let (second, files, done) = run().await;
    assert_eq!(files, 0, "{done}");
    let reason = "the results of admin take 2.0 kB of 2.5 kB; `splay delete JOB` makes room";
    assert!(done["history"].to_string().contains(reason), "{done}");

    let delete = async |client: &crate::harness::Client, id: &str| {
        client.send(Method::DELETE, &format!("/jobs/{id}/data"), None).await
    };
    client.post("/users", json!({ "name": "bob", "password": "bob-password", "role": "user" })).await;
    let mut bob = client.with("");
    bob.login("bob", "bob-password").await;
    assert_eq!(delete(&bob, &first).await.status, 403);
    assert_eq!(delete(client, "jnever").await.status, 404);
    for id in [&first, &second, &first] {
        assert_eq!(delete(client, id).await.status, 204);
    }
    let job_after = client.get(&format!("/jobs/{first}")).await;
    assert!(job_after["history"].to_string().contains("admin has deleted them"), "{job_after}");
    assert!(!folder.path().join("results").join(&first).exists());
    assert_eq!(run().await.1, 2, "there is room again");

    let running = client.submit(job(1, json!({}))).await;
    let refused = delete(client, &running).await;
    assert_eq!(refused.status, 409, "{}", refused.text());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_second_controller_on_the_same_folder_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let mut first = spawn(folder.path(), 0, TIMES).await;
    let serve = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splay-controller"));
        command.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder.path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    };
    let mut second = serve();
    for _ in 0..200 {
        if second.try_wait().unwrap().is_some() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let _ = second.kill();
    let output = second.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("in use by another controller"), "{text}");
    // A killed controller leaves no lock, and other commands do not need it.
    first.client.post("/join-tokens", json!({})).await;
    first.kill();
    spawn(folder.path(), 0, TIMES).await;
}

/// Mounts a small disk; `None` without the rights to do so.
pub fn small_disk(folder: &std::path::Path) -> Option<()> {
    let mut command = Command::new("mount");
    command.args(["-t", "tmpfs", "-o", "size=20m", "none"]).arg(folder);
    let mounted =
        rustix::process::geteuid().is_root() && command.status().is_ok_and(|status| status.success());
    splay_testing::needs("root, to mount a small disk", mounted).then_some(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_controller_starts_and_works_on_a_disk_that_others_have_filled() {
    let folder = tempfile::tempdir().unwrap();
    if small_disk(folder.path()).is_none() {
        return;
    }
    let mut first = spawn(folder.path(), 0, TIMES).await;
    until("ballast", async || folder.path().join("ballast").exists()).await;
    let filler = folder.path().join("filler");
    std::fs::write(&filler, vec![1; 30 << 20]).unwrap_err();
    first.kill();
    let second = spawn(folder.path(), 0, TIMES).await;
    let id = second.client.submit(job(1, json!({ "queue_timeout": 60.0 }))).await;
    assert!(!folder.path().join("ballast").exists());

    // Without any room, the controller waits for some.
    std::fs::write(folder.path().join("more"), vec![1; 30 << 20]).unwrap_err();
    let killing = {
        let (client, path) = (second.client.clone(), format!("/jobs/{id}/kill"));
        tokio::spawn(async move {
            for _ in 0..100 {
                if client.send(Method::POST, &path, None).await.status != 500 {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
    };
    tokio::time::sleep(Duration::from_secs(2)).await;
    std::fs::remove_file(filler).unwrap();
    tokio::time::timeout(Duration::from_secs(20), killing).await.expect("it goes on").unwrap();
    let after: Value = second.client.get(&format!("/jobs/{id}")).await;
    assert!(after["ended_at"].is_number(), "{after}");
    drop(second);
    let _ = Command::new("umount").arg("--lazy").arg(folder.path()).status();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_controller_that_has_lost_the_lead_writes_nothing() {
    let Some(server) = postgres::server() else { return };
    let url = server.url();
    let (old, new) = (Store::open(&url).await.unwrap(), Store::open(&url).await.unwrap());
    let lead = old.try_lead(&url).await.unwrap().expect("nobody leads");
    old.set_blacklist(vec!["old".into()]).await.unwrap();
    sqlx::any::install_default_drivers();
    let database = sqlx::AnyPool::connect(&url).await.unwrap();
    let run = async |text: &'static str| sqlx::query(text).execute(&database).await.unwrap();

    // A connection pooler gives the lock to anybody while the leader lives.
    run("UPDATE leadership SET backend = (SELECT MAX(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() \
         AND pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory'))")
    .await;
    run("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'").await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(new.try_lead(&url).await.unwrap().is_none());
    old.set_blacklist(vec!["older".into()]).await.unwrap();

    // The leader is stopped for more than 10 s.
    run("UPDATE leadership SET renewed_us = renewed_us - 11000000").await;
    let mut next = None;
    until("the next one leads", async || {
        next = new.try_lead(&url).await.unwrap();
        next.is_some()
    })
    .await;
    new.set_blacklist(vec!["new".into()]).await.unwrap();
    let refused = old.set_blacklist(vec!["late".into()]).await;
    assert!(matches!(refused, Err(StoreError::Deposed)), "{refused:?}");
    let files = old.put_files(vec![("digest".into(), vec![1])]).await;
    assert!(matches!(files, Err(StoreError::Deposed)), "{files:?}");
    assert_eq!(new.blacklist().await.unwrap(), ["new"]);
    let _ = tokio::time::timeout(Duration::from_secs(5), lead.wait_until_lost()).await.expect("it notices");
}
