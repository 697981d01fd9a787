//! Lists the features from the product's own tables, so that a new one can't be left out of `table.toml` by accident.

use std::collections::BTreeSet;

use clap::{Args, Command};
use splay_engines::sim::args::SimArgs;
use splay_model::faults::Fault;
use splay_model::script::{ChurnAction, NodeSelector};
use splay_overlay_svg::PictureKind;
use splay_reference::catalogue::{catalogue, full_name};
use splay_report::checks::CheckKind;

/// Names the variants of an enum, as in `Fault::Crash`. If this stops compiling, list the new variant, and give it a row.
macro_rules! variants {
    ($enum:ident: $($variant:ident)*) => {{
        let _is_complete = |value: $enum| match value {
            $($enum::$variant { .. } => {})*
        };
        [$(format!("{}::{}", stringify!($enum), stringify!($variant))),*]
    }};
}

fn features() -> BTreeSet<String> {
    let mut features = BTreeSet::new();
    features.extend(variants!(Fault:
        Partition Drop Loss BurstyLoss Delay Jitter Duplicate Reorder Corrupt Bandwidth Access Refuse FullBacklog
        Reset SlowNames NoNames NoSockets Pause Crash Restart Join Leave Slow Clock Drift FullDisk ReadErrors
        WriteErrors SlowDisk Call Twin OfKind
    ));
    features.extend(variants!(NodeSelector: All Rest Numbers Random Named Where));
    features.extend(variants!(ChurnAction: MaxPopulation ReplacementRatio Join Leave Const Stop Sessions));
    features.extend(variants!(CheckKind:
        Always Eventually Unreachable Reachable Global Converges History Verdict Other
    ));
    features.extend(variants!(PictureKind: Ring Tree Graph));
    for option in SimArgs::augment_args(Command::new("sim")).get_arguments() {
        features.extend(option.get_long().map(|name| format!("--{name}")));
    }
    for (name, module) in catalogue() {
        features.insert(name.to_owned());
        if name == "splay.check" {
            let functions = module.entries.iter().filter(|entry| entry.class().is_none());
            features.extend(functions.map(|entry| full_name(name, entry)));
        }
    }
    features
}

#[test]
fn every_feature_has_a_row_or_a_reason() {
    let table = super::table();
    let mut listed = BTreeSet::new();
    for row in table.rows.into_values() {
        listed.extend(row.covers);
    }
    for exemption in table.without_row {
        for feature in exemption.features {
            assert!(listed.insert(feature.clone()), "{feature} has a row, although {}", exemption.reason);
        }
    }
    let features = features();
    let missing: Vec<_> = features.difference(&listed).collect();
    assert!(missing.is_empty(), "tests/scale/table.toml needs a row that covers each of {missing:?}");
    let unknown: Vec<_> = listed.difference(&features).collect();
    assert!(unknown.is_empty(), "tests/scale/table.toml names features that don't exist: {unknown:?}");
}
