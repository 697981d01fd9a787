//! Recordings of five applications. A change that makes simulations faster changes no result, so these hashes stay. If a
//! change of an application, a library or the network is meant to change them, its commit says so.

use std::path::Path;

use splay_runtime::program::Program;

use crate::repeat::simulate;

/// The recordings of `splay sim APP -n 20 --for 120s`: number of entries and hash.
const RECORDINGS: [(&str, &str); 5] = [
    ("chord", "3165 19f65947bd8ee94a97ef44698257701a"),
    ("cyclon", "1149 feeba4904c20664e3ea4a68d38360f1d"),
    ("kademlia", "3687 045f64debcd1cbf10028750d116c23dd"),
    ("pastry", "1919 b05929efa27fc2351385f3e28a02bb2a"),
    ("vivaldi", "14221 c49c78c1ea2559e2fce7914522acb6da"),
];

#[test]
fn recordings_stay_as_they_are() {
    for (app, expected) in RECORDINGS {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").join(app).with_extension("lua");
        let (fingerprint, lines) = simulate(Program::load(&file).expect("loads"), 1, 20);
        assert_eq!(fingerprint, format!("fingerprint {expected}"), "{app}: {}", lines.join("\n"));
    }
}
