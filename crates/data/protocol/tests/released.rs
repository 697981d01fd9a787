//! Sessions that released versions recorded: this version reads their messages, and they can read its messages.
//!
//! Each line of a recording is `ToSplayd` or `ToController`, then a message in base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_bencode::value::Value;
use splay_protocol::session::{ToController, ToSplayd, decode, encode};

/// A release reads a message if it has all that the release itself would write.
fn contains(new: &Value, released: &Value) -> bool {
    match (new, released) {
        (Value::Dict(new), Value::Dict(released)) => {
            released.iter().all(|(key, value)| new.get(key).is_some_and(|new| contains(new, value)))
        }
        (Value::List(new), Value::List(released)) => {
            new.len() == released.len() && new.iter().zip(released).all(|(new, old)| contains(new, old))
        }
        _ => new == released,
    }
}

fn check<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let message: T = decode(bytes).unwrap_or_else(|error| panic!("{error}: {text}"));
    let [new, released] =
        [&encode(&message), bytes].map(|bytes| serde_bencode::from_bytes(bytes).expect("bencode"));
    assert!(contains(&new, &released), "{new:?} lacks something of {text}");
    let Value::Dict(kind) = released else { panic!("{text}") };
    kind.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn messages_of_release_0_1_0_pass_in_both_directions() {
    let mut kinds = std::collections::BTreeSet::new();
    for line in include_str!("released/0.1.0.txt").lines() {
        let (side, text) = line.split_once(' ').expect("a side and a message");
        let bytes = STANDARD.decode(text).expect("base64");
        kinds.insert(match side {
            "ToSplayd" => check::<ToSplayd>(&bytes),
            "ToController" => check::<ToController>(&bytes),
            _ => panic!("{line}"),
        });
    }
    for kind in ["challenge", "enrol", "hello", "welcome", "deploy", "agenda", "start", "report", "status"] {
        assert!(kinds.contains(kind), "the recording has no {kind}: {kinds:?}");
    }
}
