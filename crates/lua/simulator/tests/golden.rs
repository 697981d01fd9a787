//! Recordings of five applications. A change that makes simulations faster changes no result, so these hashes stay. If a
//! change of an application, a library or the network is meant to change them, its commit says so.

use std::path::Path;

use splay_model::seed::Seeding;
use splay_runtime::program::Program;

use crate::repeat::simulate;

/// The recordings of `splay sim APP -n 20 --for 120s --seeding 1`: number of entries and hash.
const RECORDINGS: [(&str, &str); 5] = [
    ("chord", "3724 96a112fff8d27b8b205ce3814e89ffce"),
    ("cyclon", "1149 edc86d83b9054ef17911a13d5fdbe47e"),
    ("kademlia", "3888 90007e5bed1abddbf1f76b58c39514fe"),
    ("pastry", "4146 69ff0132177c0e2bc61e701bc5bd03f6"),
    ("vivaldi", "14203 a8b804f454e2ea91cb083d7c1d72d8d2"),
];

#[test]
fn recordings_stay_as_they_are() {
    for (app, expected) in RECORDINGS {
        let file =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../apps").join(app).with_extension("lua");
        let (fingerprint, lines) = simulate(Program::load(&file).expect("loads"), Seeding::V1.seed(1), 20);
        assert_eq!(fingerprint, format!("fingerprint {expected}"), "{app}: {}", lines.join("\n"));
    }
}
