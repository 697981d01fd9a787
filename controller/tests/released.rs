//! Opens the data of a controller of release 0.1.0: each answer of the API has all that it had then.

use std::path::Path;

use hyper::Method;
use serde_json::{Map, Value, json};
use splay_controller::config::Config;

use crate::harness::{Controller, config};

/// Answers of release 0.1.0 by their paths: JSON, or the text of a file.
const ANSWERS: &str = include_str!("released/0.1.0/controller-clean.json");

const ARCHIVE: &[u8] = include_bytes!("released/0.1.0/controller-clean.tar.zst");

/// Lists what a present answer lacks of an earlier one. Present answers may have more fields.
fn lacking(place: &str, then: &Value, now: &Value, found: &mut Vec<String>) {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            for (name, value) in then {
                lacking(&format!("{place}.{name}"), value, now.get(name).unwrap_or(&json!("nothing")), found);
            }
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            for (index, (then, now)) in then.iter().zip(now).enumerate() {
                lacking(&format!("{place}[{index}]"), then, now, found);
            }
        }
        (Value::Number(then), Value::Number(now)) if then.as_f64() == now.as_f64() => {}
        (then, now) if then == now => {}
        (then, now) => found.push(format!("{place} was {then} and is {now}")),
    }
}

fn unpack(archive: &[u8], folder: &Path) {
    tar::Archive::new(zstd::Decoder::new(archive).unwrap()).unpack(folder).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_release_0_1_0_is_all_there() {
    let folder = tempfile::tempdir().unwrap();
    unpack(ARCHIVE, folder.path());
    let data = folder.path().join("controller");
    std::fs::write(data.join("test-password"), "snapshot-admin").unwrap();
    let controller = Controller::start(Config { timing: Config::default().timing, ..config(&data) }).await;

    let mut found = Vec::new();
    let answers: Map<String, Value> = serde_json::from_str(ANSWERS).unwrap();
    assert!(answers.len() > 50, "{}", answers.len());
    for (path, then) in &answers {
        let reply = controller.client.send(Method::GET, path, None).await;
        assert!(reply.status.is_success(), "{path}: {}", reply.text());
        let mut then = then.clone();
        let mut now = match &then {
            // Files can have any bytes.
            Value::String(text) if *text != reply.text() => {
                reply.body.iter().map(|&byte| char::from(byte)).collect::<String>().into()
            }
            Value::String(text) => text.clone().into(),
            _ => reply.json(),
        };
        if path == "/audit" {
            // This test has logged in since.
            now.as_array_mut().unwrap().truncate(then.as_array().unwrap().len());
        }
        if path == "/tokens" {
            // The controller removes expired tokens.
            let expired = |token: &Value| token["expires_at"].as_f64() < Some(now_seconds());
            then.as_array_mut().unwrap().retain(|token| !expired(token));
        }
        lacking(path, &then, &now, &mut found);
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
    for user in ["ann", "bot"] {
        let mut client = controller.client.clone();
        client.login(user, &format!("snapshot-{user}")).await;
        assert_eq!(client.get("/users/me").await["name"], user);
    }
    controller.stop().await;
}

fn now_seconds() -> f64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}
