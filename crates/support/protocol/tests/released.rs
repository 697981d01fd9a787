//! Sessions that released versions recorded. Their reports can still be in a spool, so this version has to read them whole.
//!
//! Each line of a recording is a message to the controller, in base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_bencode::value::Value;
use splay_protocol::session::{ToController, decode, encode};

/// Whether a message has all that the release wrote.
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

fn check(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let message: ToController = decode(bytes).unwrap_or_else(|error| panic!("{error}: {text}"));
    let [new, released] =
        [&encode(&message), bytes].map(|bytes| serde_bencode::from_bytes(bytes).expect("bencode"));
    assert!(contains(&new, &released), "{new:?} lacks something of {text}");
    let Value::Dict(kind) = released else { panic!("{text}") };
    kind.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn the_messages_of_a_splayd_of_release_0_1_0_are_read_whole() {
    let mut kinds = std::collections::BTreeSet::new();
    for line in include_str!("released/0.1.0.txt").lines() {
        kinds.insert(check(&STANDARD.decode(line).expect("base64")));
    }
    for kind in ["enrol", "hello", "report", "status"] {
        assert!(kinds.contains(kind), "the recording has no {kind}: {kinds:?}");
    }
}
