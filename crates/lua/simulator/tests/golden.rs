//! Recordings of five applications. A change that makes simulations faster changes no result, so these hashes stay. If a
//! change of an application, a library or the network is meant to change them, its commit says so.

use std::path::Path;

use splay_model::seed::Seed;
use splay_runtime::program::Program;

use crate::repeat::simulate;

/// The recordings of `splay sim APP -n 20 --for 120s`: number of entries and hash.
const RECORDINGS: [(&str, &str); 5] = [
    ("chord", "3867 93080c760d271bb60822efef7d153727"),
    ("cyclon", "1152 6bf1ae15fe7c9cb65c5f568260ffa029"),
    ("kademlia", "3950 eded271ac98b027dac1815360e2f5681"),
    ("pastry", "4188 bbfa2705829a29d0b63e47fd48bd7775"),
    ("vivaldi", "14235 d806a0aec2aadc0b2539c5bfefa526d3"),
];

#[test]
fn recordings_stay_as_they_are() {
    for (app, expected) in RECORDINGS {
        let file =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../apps").join(app).with_extension("lua");
        let (fingerprint, lines) = simulate(Program::load(&file).expect("loads"), Seed::new(1), 20);
        assert_eq!(fingerprint, format!("fingerprint {expected}"), "{app}: {}", lines.join("\n"));
    }
}
