//! Recordings, results and saved failures of other releases can be read, and a run that doesn't repeat names its release.

use serde_json::{Value, json};

use super::{says, shell, splay};
use crate::support::Workspace;

fn with_released(path: &str) -> Workspace {
    let workspace = Workspace::new();
    shell(&workspace, &format!(r#"cp -r "$RELEASED/{path}" stored"#));
    workspace
}

#[test]
fn a_recording_is_listed_and_left_to_its_release() {
    for (path, entries) in [
        ("0.2.0/changed.rec", 27),
        ("0.2.0/same.rec", 18),
        ("0.3.0/draw.rec", 467),
        ("0.4.0/chord.rec", 859),
        ("0.4.0/pbft.rec", 2533),
        ("0.4.0/plumtree.rec", 2091),
        ("0.5.0/gossipsub.rec", 712),
        ("0.5.0/raft.rec", 3713),
        ("0.5.0/scribe.rec", 2878),
        // Its errors name their files by other paths.
        ("0.7.0/errors.rec", 4),
        // Its options include `--seeding 1 --tcp ideal`.
        ("0.8.0/ideal.rec", 26),
    ] {
        let (workspace, release) = (with_released(path), &path[..5]);
        assert_eq!(splay(&workspace, "replay stored --list").ended(0).out.lines().count(), entries, "{path}");
        for more in ["", " --until 2s", " --page=page.html"] {
            says(
                splay(&workspace, &format!("replay stored{more}")),
                9,
                &format!("release {release} made this run"),
            );
        }
    }
}

#[test]
fn files_are_extracted_although_the_options_are_gone() {
    let workspace = with_released("0.8.0/ideal.rec");
    splay(&workspace, "replay stored --extract files").ended(0);
    assert!(workspace.read("files/ping.lua").contains("splay.base"));
}

#[test]
fn an_intact_folder_is_not_called_damaged() {
    let workspace = with_released("0.1.0/simulation");
    let said = splay(&workspace, "replay stored").ended(9).err;
    assert!(said.contains("release 0.1.0 made this run") && !said.contains("damaged"), "{said}");
    workspace.write("stored/simulation.json", r#"{"seed": 4, "recor"#);
    says(splay(&workspace, "replay stored"), 3, "simulation.json");
}

#[test]
fn a_folder_repeats_if_it_can_whichever_release_made_it() {
    let workspace = Workspace::with("print(math.random())");
    splay(&workspace, "sim app.lua").ended(0);
    let options: Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
    let replay_with = |changes: &[(&str, Value)]| {
        let mut options = options.clone();
        for (key, value) in changes {
            options[key] = value.clone();
        }
        workspace.write("runs/app/latest/options.json", &options.to_string());
        splay(&workspace, "replay runs/app")
    };
    let (other, unknown) = (("version", json!("99.0.0")), ("lua_states", json!("pooled")));
    says(replay_with(&[other.clone(), ("seeding", json!(2))]), 0, "as recorded");
    says(replay_with(&[other.clone(), ("seed", json!(2))]), 9, "release 99.0.0 made this run");
    says(replay_with(&[other, unknown.clone()]), 9, "release 99.0.0 made this run");
    says(replay_with(&[unknown]), 3, "options.json");
}

#[test]
fn a_saved_failure_that_passes_names_its_release() {
    let workspace = Workspace::with("print 'fine'");
    workspace.write("found.faults", "at 1s crash {1}");
    for (version, release) in [(json!("0.8.0"), "release 0.8.0"), (Value::Null, "an earlier release")] {
        let report = json!({ "version": version, "violation": { "after": { "seed": 7, "seeding": 1 } } });
        workspace.write("hunt.json", &report.to_string());
        let outcome = splay(&workspace, "sim app.lua --seed 7 --faults found.faults");
        says(outcome, 0, &format!("didn't occur, but {release} found it"));
    }
}
