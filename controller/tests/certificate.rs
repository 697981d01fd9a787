//! The certificate changes while the controller runs: sessions go on, and clients that pinned the
//! authority accept the new certificate.

use crate::harness;

use std::path::Path;

use crate::harness::process::{Process, TIMES, spawn};
use crate::harness::{Client, FakeSplayd, InstanceBehaviour, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

/// Returns the fingerprint that a new connection gets; `None` if the client does not trust it.
async fn shown(client: &Client) -> Option<[u8; 32]> {
    let stream = harness::client::connect(client.address, client.fingerprint).await.ok()?;
    Some(splay_certificates::fingerprint(&stream.get_ref().1.peer_certificates()?[0]))
}

fn hang_up(process: &Process) {
    kill_process(Pid::from_raw(process.child.id() as i32).unwrap(), Signal::HUP).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_and_clients_survive_a_renewal() {
    let folder = tempfile::tempdir().unwrap();
    let process = spawn(folder.path(), 0, TIMES).await;
    let client = &process.client;
    let url = format!("https://{}", client.address);
    let join = client.post("/join-tokens", json!({ "uses": 2, "url": url })).await["join"].clone();
    let join = join.as_str().unwrap();
    let _first = FakeSplayd::start("node-1", 1, join, InstanceBehaviour::forever());
    until("the splayd is online", async || client.get("/health").await["splayds_online"] == 1).await;
    let since = client.get("/splayds").await[0]["since"].clone();
    assert!(since.is_number());
    let before = shown(client).await.unwrap();
    hang_up(&process);
    until("another certificate is shown", async || shown(client).await.unwrap() != before).await;
    // The join token was created before the renewal.
    let _second = FakeSplayd::start("node-2", 1, join, InstanceBehaviour::forever());
    until("both are online", async || client.get("/health").await["splayds_online"] == 2).await;
    let all = client.get("/splayds").await;
    let first = all.as_array().unwrap().iter().find(|splayd| splayd["name"] == "node-1").unwrap();
    assert_eq!(first["since"], since, "its session went on");
}

/// Writes a certificate and its key, like an administrator.
fn write(folder: &Path) -> [u8; 32] {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::create_dir_all(folder).unwrap();
    std::fs::write(folder.join("key.pem"), made.signing_key.serialize_pem()).unwrap();
    std::fs::write(folder.join("cert.pem"), made.cert.pem()).unwrap();
    splay_certificates::fingerprint(made.cert.der())
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_certificate_files_are_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let tls = folder.path().join("tls");
    let first = write(&tls);
    let settings = format!("cert = {:?}\nkey = {:?}\n{TIMES}", tls.join("cert.pem"), tls.join("key.pem"));
    let process = spawn(folder.path(), 0, &settings).await;
    assert_eq!(shown(&process.client).await, Some(first));
    // An invalid file changes nothing.
    std::fs::write(tls.join("cert.pem"), "nothing").unwrap();
    hang_up(&process);
    assert_eq!(process.client.get("/users/me").await["name"], "admin");
    let next = write(&tls);
    let client = Client { fingerprint: next, ..process.client.clone() };
    until("the new certificate is shown", async || shown(&client).await.is_some()).await;
    assert_eq!(client.get("/users/me").await["name"], "admin");
    assert_eq!(
        shown(&process.client).await,
        None,
        "a client that pinned the old certificate does not trust the new one"
    );
}
