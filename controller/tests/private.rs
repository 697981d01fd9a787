//! Tests private jobs and the keys of jobs.

use hyper::{Method, StatusCode};
use serde_json::json;

use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, config, job};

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
        let mut splayd = ScriptedSplayd::enrol(&controller, "one", 4).await;
        let id = controller.client.submit(job(1, json!({ "private": asked }))).await;
        let (order, _) = splayd.host().await;
        assert_eq!(order.private, u8::from(is_private), "{default} {asked:?}");
        let shown = controller.client.get(&format!("/jobs/{id}")).await;
        assert_eq!(shown["private"], is_private);
        let key = order.key;
        assert!(!shown.to_string().contains(&key.0));

        controller.client.post(&format!("/jobs/{id}/resubmit"), json!({})).await;
        let (again, _) = splayd.host().await;
        assert_eq!(again.private, order.private);
        assert_ne!(again.key, key);
    }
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
