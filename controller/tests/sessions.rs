//! Splayds that break the rules, and the controller's answers.

use std::time::Duration;

use crate::harness::identity::Socket;
use crate::harness::scripted::ScriptedSplayd;
use crate::harness::splayd::{Identity, receive, send_message};
use crate::harness::{Controller, FakeSplayd, InstanceBehaviour, config, job, until};
use hyper::Method;
use serde_bytes::ByteBuf;
use serde_json::json;
use splay_protocol::session::*;
use tokio_tungstenite::tungstenite::Message;

async fn refused(identity: &Identity, make: impl FnOnce(&Identity, &[u8]) -> ToController) -> RefusedCode {
    let (mut socket, nonce) = identity.dial().await.unwrap();
    send_message(&mut socket, &make(identity, &nonce)).await.unwrap();
    match receive(&mut socket).await {
        Some(ToSplayd::Refused(refused)) => refused.code,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_splayds_with_a_token_or_known_key_can_connect() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let join = controller.join(1).await;
    let one = Identity::new("one", 1, &join);
    // Not enrolled; wrong token; signature for another nonce; signature of another key.
    assert_eq!(
        refused(&one, |own, nonce| ToController::Hello(own.hello(nonce, vec![], "a"))).await,
        RefusedCode::Key
    );
    let mut wrong = Identity::new("one", 1, &join);
    wrong.token.secret = "guess".to_owned();
    assert_eq!(
        refused(&wrong, |own, nonce| own.enrol(own.hello(nonce, vec![], "a"))).await,
        RefusedCode::Token
    );
    assert_eq!(
        refused(&one, |own, _| own.enrol(own.hello(b"another nonce", vec![], "a"))).await,
        RefusedCode::Key
    );
    let forged = |own: &Identity, nonce: &[u8]| {
        let other = Identity::new("x", 1, &join);
        own.enrol(Hello { key: other.hello(nonce, vec![], "a").key, ..own.hello(nonce, vec![], "a") })
    };
    assert_eq!(refused(&one, forged).await, RefusedCode::Key);
    // A signature for another certificate, as in a man-in-the-middle attack.
    let passed_on = |own: &Identity, nonce: &[u8]| {
        let signature = own.key.sign(&signed_text(nonce, &[7; 32]));
        own.enrol(Hello { signature: ByteBuf::from(signature.as_ref()), ..own.hello(nonce, vec![], "a") })
    };
    assert_eq!(refused(&one, passed_on).await, RefusedCode::Key);
    let later =
        |own: &Identity, nonce: &[u8]| own.enrol(Hello { version: 2, ..own.hello(nonce, vec![], "a") });
    assert_eq!(refused(&one, later).await, RefusedCode::Version);
    // A splayd of another release has to try again, and doesn't use up the token.
    for release in ["0.0.1", "999.0.0"] {
        let mut other = Identity::new("one", 1, &join);
        other.info.version = release.to_owned();
        let code = refused(&other, |own, nonce| own.enrol(own.hello(nonce, vec![], "a"))).await;
        assert_eq!(code, RefusedCode::Busy, "{release}");
    }
    // The token works once. An enrolled splayd can return without a token, and also with the old
    // one.
    let (mut socket, nonce) = one.dial().await.unwrap();
    send_message(&mut socket, &one.enrol(one.hello(&nonce, vec![], "a"))).await.unwrap();
    assert!(matches!(receive(&mut socket).await, Some(ToSplayd::Welcome(_))));
    let two = Identity::new("two", 1, &join);
    assert_eq!(
        refused(&two, |own, nonce| own.enrol(own.hello(nonce, vec![], "a"))).await,
        RefusedCode::Token
    );
    let (mut second, nonce) = one.dial().await.unwrap();
    send_message(&mut second, &one.enrol(one.hello(&nonce, vec![], "a"))).await.unwrap();
    assert!(matches!(receive(&mut second).await, Some(ToSplayd::Welcome(_))));
    // The first session gets a message that it was replaced.
    let replaced = receive(&mut socket).await;
    assert!(
        matches!(&replaced, Some(ToSplayd::Refused(Refused { code: RefusedCode::Replaced, .. }))),
        "{replaced:?}"
    );
    // A revoked splayd is disconnected and cannot return.
    let id = controller.client.get("/splayds").await[0]["id"].as_str().unwrap().to_owned();
    controller.client.post(&format!("/splayds/{id}/revoke"), json!({})).await;
    assert!(matches!(
        receive(&mut second).await,
        Some(ToSplayd::Refused(Refused { code: RefusedCode::Key, .. }))
    ));
    assert_eq!(
        refused(&one, |own, nonce| ToController::Hello(own.hello(nonce, vec![], "a"))).await,
        RefusedCode::Key
    );
    controller.stop().await;
}

/// Receives messages until there is one that `wanted` accepts.
async fn receive_until(socket: &mut Socket, wanted: impl Fn(&ToSplayd) -> bool) {
    while !wanted(&receive(socket).await.expect("a message")) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_machine_is_refused_while_the_other_is_there() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let one = Identity::new("one", 1, &controller.join(1).await);
    let (mut socket, nonce) = one.dial().await.unwrap();
    send_message(&mut socket, &one.enrol(one.hello(&nonce, vec![], "a"))).await.unwrap();
    assert!(matches!(receive(&mut socket).await, Some(ToSplayd::Welcome(_))));
    // Another process with the same key, while the first one reads.
    let told = tokio::spawn(async move {
        let about_the_key = |message: &ToSplayd| match message {
            ToSplayd::Notice(notice) => notice.text.contains("two machines have the key of splayd `one`"),
            _ => false,
        };
        receive_until(&mut socket, about_the_key).await;
        socket
    });
    let (mut copy, nonce) = one.dial().await.unwrap();
    send_message(&mut copy, &ToController::Hello(one.hello(&nonce, vec![], "b"))).await.unwrap();
    match receive(&mut copy).await {
        Some(ToSplayd::Refused(Refused { code: RefusedCode::Replaced, reason })) => {
            assert!(reason.contains("remove its data folder"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
    // The first one stops reading, as after a loss of power.
    let socket = told.await.unwrap();
    let (mut copy, nonce) = one.dial().await.unwrap();
    send_message(&mut copy, &ToController::Hello(one.hello(&nonce, vec![], "b"))).await.unwrap();
    assert!(matches!(receive(&mut copy).await, Some(ToSplayd::Welcome(_))));
    drop(socket);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn protocol_errors_end_only_the_session_that_causes_them() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let _good = controller.splayds(2, 2, InstanceBehaviour::of(Duration::from_millis(300))).await;
    let join = controller.join(10).await;
    let report = |sequence, event| ToController::Report(Report { sequence, at_us: 1, event });
    let done = || Event::Done(JobReady { job: "nobody's".into() });
    let bad: Vec<Vec<u8>> = vec![
        b"nonsense".to_vec(),
        vec![b'l'; 100],
        vec![b'x'; MAX_MESSAGE_BYTES + 10],
        // No splayd has sent that many reports.
        encode(&report(u64::MAX, done())),
        // A second greeting.
        encode(&Identity::new("x", 1, &join).enrol(Identity::new("x", 1, &join).hello(b"", vec![], "a"))),
    ];
    for (number, bytes) in bad.into_iter().enumerate() {
        let splayd = Identity::new(&format!("bad-{number}"), 0, &join);
        let (mut socket, nonce) = splayd.dial().await.unwrap();
        send_message(&mut socket, &splayd.enrol(splayd.hello(&nonce, vec![], "a"))).await.unwrap();
        assert!(matches!(receive(&mut socket).await, Some(ToSplayd::Welcome(_))));
        use futures_util::SinkExt as _;
        let _ = socket.send(Message::Binary(bytes.into())).await;
        // The splayd gets a reason, unless an oversized message broke the connection first.
        match tokio::time::timeout(Duration::from_secs(20), receive(&mut socket)).await.expect("cut in time")
        {
            Some(ToSplayd::Refused(refused)) => {
                assert_eq!(refused.code, RefusedCode::Protocol, "{number}: {refused:?}")
            }
            None => assert_eq!(number, 2),
            other => panic!("{number}: {other:?}"),
        }
    }
    // Unknown messages are ignored.
    let splayd = Identity::new("later", 0, &join);
    let (mut socket, nonce) = splayd.dial().await.unwrap();
    send_message(&mut socket, &splayd.enrol(splayd.hello(&nonce, vec![], "a"))).await.unwrap();
    assert!(matches!(receive(&mut socket).await, Some(ToSplayd::Welcome(_))));
    use futures_util::SinkExt as _;
    socket.send(Message::Binary(b"d6:dancedd1:xi1eee".to_vec().into())).await.unwrap();
    send_message(&mut socket, &ToController::Probe(Probe { sent_us: 9 })).await.unwrap();
    let reply = receive(&mut socket).await;
    assert!(matches!(&reply, Some(ToSplayd::ProbeReply(ProbeReply { sent_us: 9, .. }))), "{reply:?}");
    // An unknown report still counts: the next number leaves no gap.
    let later = b"d6:reportd5:at_usi5e5:eventd6:dancedd1:xi1eee8:sequencei1eee";
    socket.send(Message::Binary(later.to_vec().into())).await.unwrap();
    assert_eq!(receive(&mut socket).await, Some(ToSplayd::Ack(Ack { sequence: 1 })));
    // A report about a job that the splayd does not host has no effect, and is acknowledged.
    let id = controller.client.submit(job(2, json!({}))).await;
    controller.job_is(&id, "running").await;
    send_message(&mut socket, &report(2, Event::Done(JobReady { job: id.clone() }))).await.unwrap();
    assert_eq!(receive(&mut socket).await, Some(ToSplayd::Ack(Ack { sequence: 2 })));
    assert_eq!(controller.job_is(&id, "ended").await["finished"], 2);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_silent_splayd_is_replaced_and_labels_are_checked() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let splayds = controller.splayds(3, 1, InstanceBehaviour::of(Duration::from_millis(200))).await;
    splayds[0].memory.lock().unwrap().silent = true;
    let mandatory = json!({ "factor": 1.0, "mandatory": ["node-2"] });
    let id = controller.client.submit(job(2, mandatory)).await;
    let done = controller.job_is(&id, "ended").await;
    let names: Vec<&str> = done["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member["splayd_name"].as_str().unwrap())
        .collect();
    assert!(names.contains(&"node-2") && names.contains(&"node-3"), "{names:?}");
    // Labels of an administrator count.
    let id = controller.client.get("/splayds").await[2]["id"].as_str().unwrap().to_owned();
    controller
        .client
        .send(Method::PATCH, &format!("/splayds/{id}"), Some(json!({ "labels": { "rack": "3" } })))
        .await;
    let id = controller.client.submit(job(2, json!({ "filters": { "labels": ["rack=3"] } }))).await;
    let why = controller.job_is(&id, "refused").await["why"].clone();
    assert_eq!(why, "1 of 3 splayds match; 1 more needed: 2 lack the label rack=3");
    // Online splayds get the new blacklist.
    controller.client.send(Method::PUT, "/blacklist", Some(json!({ "hosts": ["10.*"] }))).await;
    assert_eq!(controller.client.get("/blacklist").await["hosts"][0], "10.*");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_killed_and_its_events_are_followed() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let _splayds: Vec<FakeSplayd> = controller.splayds(2, 3, InstanceBehaviour::forever()).await;
    let id = controller.client.submit(job(4, json!({}))).await;
    let follower = controller.client.clone();
    let path = format!("/jobs/{id}/events");
    let events = tokio::spawn(async move { follower.send(Method::GET, &path, None).await.text() });
    controller.job_is(&id, "running").await;
    until("all run", async || controller.client.get(&format!("/jobs/{id}")).await["running"] == 4).await;
    controller.client.post(&format!("/jobs/{id}/kill"), json!({ "reason": "enough" })).await;
    let done = controller.job_is(&id, "killed").await;
    assert_eq!(done["why"], "killed by admin: enough");
    // The stream ends with the job and has every event once.
    let text = events.await.unwrap();
    let data: Vec<serde_json::Value> = text
        .lines()
        .filter_map(|line| line.strip_prefix("data: "))
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let numbers: Vec<u64> = data.iter().map(|event| event["number"].as_u64().unwrap()).collect();
    assert_eq!(numbers, (1..=numbers.len() as u64).collect::<Vec<_>>());
    assert_eq!(data.iter().filter(|event| event["kind"] == "started").count(), 4);
    assert_eq!(data.last().unwrap()["state"], "killed");
    // A reader can continue after the last event that it received.
    let headers = [("last-event-id", "3")];
    let rest = controller
        .client
        .send_bytes(Method::GET, &format!("/jobs/{id}/events"), &headers, vec![])
        .await
        .text();
    assert!(rest.starts_with("id: 4\n"), "{rest}");
    // After the last event, the status tells it not to connect again.
    let last = numbers.len().to_string();
    let headers = [("last-event-id", last.as_str())];
    let path = format!("/jobs/{id}/events");
    assert_eq!(controller.client.send_bytes(Method::GET, &path, &headers, vec![]).await.status, 204);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn an_order_that_is_too_long_costs_no_other_job() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let mut splayd = ScriptedSplayd::enrol(&controller, "one", 4).await;
    controller.client.submit(job(1, json!({ "arguments": vec![""; MAX_MESSAGE_BYTES / 2] }))).await;
    let id = controller.client.submit(job(1, json!({}))).await;
    assert_eq!(splayd.host().await.0.job, id);
    controller.stop().await;
}
