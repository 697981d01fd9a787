//! The same operations on PostgreSQL.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::harness::dying_link::DyingLink;
use crate::harness::postgres::{Postgres, server};
use crate::harness::{Controller, FakeSplayd, InstanceBehaviour, config, job};
use hyper::Method;
use serde_json::json;
use splay_controller::store::Store;

fn over(server: &Postgres, data: &Path) -> splay_controller::config::Config {
    splay_controller::config::Config { database: Some(server.url()), ..config(data) }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn jobs_users_and_logs_over_postgresql() {
    let Some(server) = server() else { return };
    let folder = tempfile::tempdir().unwrap();
    let mut settings = over(&server, folder.path());
    let controller = Controller::start(settings.clone()).await;
    let life = InstanceBehaviour { run: Some(Duration::from_secs(2)), lines: 3, result_bytes: 2000 };
    let splayds: Vec<FakeSplayd> = controller.splayds(3, 3, life).await;
    controller
        .client
        .post("/users", json!({ "name": "ann", "password": "ann-password", "role": "user" }))
        .await;
    controller.client.send(Method::PUT, "/blacklist", Some(json!({ "hosts": ["10.*"] }))).await;
    let id = controller.client.submit(job(6, json!({}))).await;
    controller.job_is(&id, "running").await;
    // The next controller continues the job.
    settings.listen = controller.client.address;
    controller.stop().await;
    let controller = Controller::start(settings).await;
    let done = controller.job_is(&id, "ended").await;
    assert_eq!((&done["finished"], &done["logs"]["lines"]), (&json!(6), &json!(18)), "{done}");
    let log = controller.client.send(Method::GET, &format!("/jobs/{id}/logs"), None).await;
    assert_eq!(log.text().lines().count(), 18);
    assert_eq!(controller.client.get(&format!("/jobs/{id}/results")).await.as_array().unwrap().len(), 6);
    assert_eq!(controller.client.get("/blacklist").await["hosts"][0], "10.*");
    assert_eq!(controller.client.get("/users").await[1]["name"], "ann");
    let started: usize = splayds.iter().map(|splayd| splayd.memory.lock().unwrap().started.len()).sum();
    assert_eq!(started, 6);
    let wrong = controller.client.send(Method::DELETE, "/users/nobody", None).await;
    assert_eq!(wrong.status, 404);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn the_lead_of_a_machine_that_vanishes_is_free_within_seconds() {
    let Some(server) = server() else { return };
    let link = DyingLink::to(server.port()).await;
    let through = Postgres::url_at(link.port);
    let vanishing = Store::open(&through).await.unwrap();
    let _lead = vanishing.try_lead(&through).await.unwrap().expect("nobody leads");
    let other = Store::connect(&server.url()).await.unwrap();
    assert!(other.try_lead(&server.url()).await.unwrap().is_none());

    if !link.die().await {
        return;
    }
    let vanished = Instant::now();
    while other.try_lead(&server.url()).await.unwrap().is_none() {
        assert!(vanished.elapsed() < Duration::from_secs(20), "PostgreSQL keeps the lead of a dead machine");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn submissions_with_the_same_files_do_not_wait_for_each_other() {
    let Some(server) = server() else { return };
    let store = Store::open(&server.url()).await.unwrap();
    for round in 0..20 {
        let file = |number: u32| (format!("{round}-{number}"), vec![0; 2000]);
        let files: Vec<_> = (0..50).map(file).collect();
        let (there, back) = (files.clone(), files.into_iter().rev().collect());
        let (one, other) = tokio::join!(store.put_files(there), store.put_files(back));
        one.unwrap();
        other.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_remote_server_is_verified_by_default() {
    let Some(server) = server() else { return };
    // The name is remote, and `hostaddr` keeps the connection on loopback.
    let connect = async |name: &str, more: &str| {
        let url = format!("postgres://splay@{name}:{}/postgres?hostaddr=127.0.0.1{more}", server.port());
        Store::connect(&url).await.map(drop).map_err(|error| error.to_string())
    };
    let assert_refused = |outcome: Result<(), String>| {
        let error = outcome.unwrap_err();
        assert!(error.contains("sslrootcert") && error.contains("sslmode"), "{error}");
    };
    assert_refused(connect("db.test", "").await);
    connect("db.test", "&sslmode=prefer").await.unwrap();

    let (authority_key, key) = (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let root = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&root, authority.self_signed(&authority_key).unwrap().pem()).unwrap();
    let issuer = rcgen::Issuer::new(authority, authority_key);
    let certificate = rcgen::CertificateParams::new(["db.test".to_owned()]).unwrap().signed_by(&key, &issuer);
    server.use_certificate(&certificate.unwrap().pem(), &key.serialize_pem());
    let trusting = format!("&sslrootcert={}", root.path().display());
    assert_refused(connect("db.test", "").await);
    assert_refused(connect("other.test", &trusting).await);
    connect("db.test", &trusting).await.unwrap();
    connect("db.test", "&sslmode=require").await.unwrap();
    connect("localhost", "").await.unwrap();
}
