//! Recordings of five applications. A change that makes simulations faster changes no result, so these hashes stay. If a
//! change of an application, a library or the network is meant to change them, its commit says so.

use std::path::Path;

use splay_model::seed::Seed;
use splay_runtime::program::Program;

use crate::repeat::simulate;

/// The recordings of `splay sim APP -n 20 --for 120s`: number of entries and hash.
const RECORDINGS: [(&str, &str); 5] = [
    ("chord", "3411 4d7fd1f809f37b9bd9127cafb44c2fe9"),
    ("cyclon", "1152 76a35a34c0fb281bdf98961842c5c62a"),
    ("kademlia", "3391 f49efdadf237aeab6ed06096efb99014"),
    ("pastry", "3514 9cc90e176480d79c18e59b372f6ada19"),
    ("vivaldi", "10442 3576b8f20028c6f666ce4cec14accea8"),
];

#[test]
fn recordings_stay_as_they_are() {
    let mut changes = Vec::new();
    for (app, expected) in RECORDINGS {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").join(app).with_extension("lua");
        let (fingerprint, lines) = simulate(Program::load(&file).expect("loads"), Seed::new(1), 20);
        if fingerprint != format!("fingerprint {expected}") {
            changes.push(format!("{app}: {fingerprint}, not {expected}: {}", lines.join("\n")));
        }
    }
    assert!(changes.is_empty(), "{}", changes.join("\n"));
}
