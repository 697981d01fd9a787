//! A result file is whole or absent, and the job names the absent ones.

use hyper::Method;
use serde_bytes::ByteBuf;
use serde_json::{Value, json};
use splay_controller::config::Config;
use splay_protocol::session::{Event, JobReady, ResultPart};

use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Controller, config, job, postgres};

async fn files_are_whole_or_absent(settings: Config) {
    let controller = Controller::start(Config { max_user_result_bytes: Some(2500), ..settings }).await;
    let client = &controller.client;
    let mut splayd = ScriptedSplayd::enrol(&controller, "one", 4).await;
    let id = client.submit(job(4, json!({ "factor": 1.0 }))).await;
    splayd.host().await;
    splayd.report(Event::Ready(JobReady { job: id.clone() })).await;
    controller.job_is(&id, "running").await;
    let mut send = async |position, offset, total_bytes, byte| {
        let (job, path, data) = (id.clone(), "out".to_owned(), ByteBuf::from(vec![byte; 500]));
        splayd
            .report(Event::Result(ResultPart { job, position, path, offset, survived: 0, total_bytes, data }))
            .await;
        splayd.stored().await;
    };
    let download = async |position: u32| {
        client.send(Method::GET, &format!("/jobs/{id}/results/{position}/out"), None).await
    };
    let missing = async || {
        let missing = client.get(&format!("/jobs/{id}")).await["missing_results"].take();
        let positions: Value =
            missing["files"].as_array().unwrap().iter().map(|file| file["position"].clone()).collect();
        (missing["count"].as_u64().unwrap(), positions)
    };

    // The first parts of all four files fit into the quota, and two whole files do.
    for position in 1..=4 {
        send(position, 0, 1000, b'a').await;
    }
    let early = download(1).await;
    assert!(early.status == 409 && early.text().contains("500 of 1000 bytes"), "{}", early.text());
    for position in 1..=4 {
        send(position, 500, 1000, b'a').await;
    }
    let whole =
        |position| json!({ "position": position, "path": "out", "bytes": 1000, "received_bytes": 1000 });
    assert_eq!(client.get(&format!("/jobs/{id}/results")).await, json!([whole(1), whole(2)]));
    assert_eq!((download(1).await.body, download(2).await.body), (vec![b'a'; 1000], vec![b'a'; 1000]));
    let absent = download(3).await;
    assert!(absent.status == 404 && absent.text().contains("take 2.0 kB of 2.5 kB"), "{}", absent.text());
    assert_eq!(missing().await, (2, json!([3, 4])));

    // Instances that start again replace their files: one with a file that has no room, and two with files that have.
    send(1, 0, 5000, b'b').await;
    send(2, 0, 500, b'b').await;
    for offset in [0, 500, 1000, 1500] {
        send(3, offset, 2000, b'b').await;
    }
    assert_eq!(download(1).await.status, 404);
    assert_eq!((download(2).await.body, download(3).await.body), (vec![b'b'; 500], vec![b'b'; 2000]));
    assert_eq!(missing().await, (2, json!([1, 4])));
    assert!(!controller.config.data.join("results").join(&id).join("1/out").exists());
    assert_eq!(controller.rows("result_parts WHERE position IN (1, 4)").await, 0);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn result_files_are_whole_or_absent() {
    let folder = tempfile::tempdir().unwrap();
    files_are_whole_or_absent(config(folder.path())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn result_files_are_whole_or_absent_with_postgresql() {
    let Some(server) = postgres::server() else { return };
    let folder = tempfile::tempdir().unwrap();
    files_are_whole_or_absent(Config { database: Some(server.url()), ..config(folder.path()) }).await;
}
