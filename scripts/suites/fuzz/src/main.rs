//! Runs libFuzzer on the target that `SPLAY_FUZZ_TARGET` names. It writes the examples into the working folder, as a corpus.

#![forbid(unsafe_code)]
#![no_main]

use std::sync::LazyLock;

use splay_fuzz::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("SPLAY_FUZZ_TARGET").unwrap_or_default();
    TARGETS
        .iter()
        .find(|target| target.name == name)
        .unwrap_or_else(|| panic!("no target is called `{name}`"))
});

fn write_examples() {
    for (number, example) in TARGET.examples.iter().enumerate() {
        std::fs::write(format!("example-{number}"), example).expect("the corpus is writable");
    }
}

libfuzzer_sys::fuzz_target!(init: write_examples(), |bytes: &[u8]| (TARGET.feed)(bytes));
