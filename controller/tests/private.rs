//! Tests private jobs and the keys of jobs.

use hyper::{Method, StatusCode};
use serde_json::json;
use splay_controller::config::Config;

use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, config, job};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_job_is_private_unless_it_asks_to_be_public() {
    for (asked, is_private) in [(None, true), (Some(true), true), (Some(false), false)] {
        let folder = tempfile::tempdir().unwrap();
        let controller = Controller::start(config(folder.path())).await;
        let mut splayd = ScriptedSplayd::enrol(&controller, "one", 4).await;
        let id = controller.client.submit(job(1, json!({ "private": asked }))).await;
        let (order, _) = splayd.host().await;
        assert_eq!(order.private, u8::from(is_private), "{asked:?}");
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
    let asked = job(1, json!({ "limits": { "traffic_threads": 1 } }));
    let reply = controller.client.send(Method::POST, "/jobs", Some(asked)).await;
    assert_eq!(reply.status, StatusCode::BAD_REQUEST);
    assert!(reply.json().to_string().contains("cannot use splay.traffic; submit it with --public"));
}

#[test]
fn a_configuration_with_private_jobs_still_opens() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("controller.toml");
    for value in [false, true] {
        std::fs::write(&path, format!("private_jobs = {value}\nmax_queued_jobs = 7\n")).unwrap();
        assert_eq!(Config::load(&path).unwrap(), Config { max_queued_jobs: 7, ..Config::default() });
    }
}
