//! Tests private jobs, the keys of jobs, and both with splayds of earlier releases.

use hyper::{Method, StatusCode};
use serde_json::json;
use splay_protocol::session::ToSplayd;

use crate::harness::identity::{Identity, receive, send_message};
use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, config, job};

/// Enrols a splayd of this release. The others of the tests are of an earlier one.
async fn enrol_with_proofs(controller: &Controller, name: &str, seats: u32) -> ScriptedSplayd {
    let mut identity = Identity::new(name, seats, &controller.join(1).await);
    identity.info.proofs = 1;
    let (mut socket, nonce) = identity.dial().await.unwrap();
    send_message(&mut socket, &identity.enrol(identity.hello(&nonce, vec![], "a"))).await.unwrap();
    assert!(matches!(receive(&mut socket).await, Some(ToSplayd::Welcome(_))));
    ScriptedSplayd { identity, socket, sequence: 0, acknowledged: 0 }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_job_follows_the_default_of_the_testbed_unless_it_chooses() {
    for (default, asked, is_private) in
        [(false, None, false), (false, Some(true), true), (true, None, true), (true, Some(false), false)]
    {
        let folder = tempfile::tempdir().unwrap();
        let mut settings = config(folder.path());
        settings.private_jobs = default;
        let controller = Controller::start(settings).await;
        let mut splayd = enrol_with_proofs(&controller, "new", 4).await;
        let id = controller.client.submit(job(1, json!({ "private": asked }))).await;
        let (order, nodes) = splayd.host().await;
        assert_eq!((order.private, nodes.unproven), (u8::from(is_private), 0), "{default} {asked:?}");
        let shown = controller.client.get(&format!("/jobs/{id}")).await;
        assert_eq!(shown["private"], is_private);
        assert!(shown["submission"].get("private").is_none(), "older commands refuse the field");
        let key = order.key.unwrap();
        assert!(!shown.to_string().contains(&key.0));

        controller.client.post(&format!("/jobs/{id}/resubmit"), json!({})).await;
        let (again, _) = splayd.host().await;
        assert_eq!(again.private, order.private);
        assert_ne!(again.key.unwrap(), key);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_splayd_gets_no_private_job_and_opens_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let mut new = enrol_with_proofs(&controller, "new", 1).await;
    let mut old = ScriptedSplayd::enrol(&controller, "old", 1).await;
    let private = controller.client.submit(job(2, json!({ "private": true }))).await;
    let why = &controller.job_is(&private, "refused").await["why"];
    assert_eq!(why, "1 of 2 splayds match; 1 more needed: 1 is too old for a private job");
    controller.client.submit(job(2, json!({}))).await;
    let ((_, nodes), _) = tokio::join!(new.host(), old.host());
    assert_eq!(nodes.unproven, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_splayd_gets_no_job_with_nat() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let _old = ScriptedSplayd::enrol(&controller, "old", 1).await;
    let environment = json!({ "SPLAY_GROUPS": "home=1", "SPLAY_ACCESS": "home:nat" });
    let id = controller.client.submit(job(1, json!({ "environment": environment }))).await;
    let why = controller.job_is(&id, "refused").await["why"].to_string();
    assert!(why.contains("too old for access links, NAT"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_job_cannot_have_the_open_sockets_of_traffic_tests() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let asked = job(1, json!({ "private": true, "limits": { "traffic_threads": 1 } }));
    let reply = controller.client.send(Method::POST, "/jobs", Some(asked)).await;
    assert_eq!(reply.status, StatusCode::BAD_REQUEST);
    assert!(reply.json().to_string().contains("a private job cannot use splay.traffic"));
}
