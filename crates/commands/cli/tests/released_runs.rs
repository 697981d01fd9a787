//! Repeats simulations that release 0.2.0 has made of `released/0.2.0/transfer.lua`. The present model runs `same` as it
//! was, with ideal connections. In `changed` the instances send to themselves, which took 20 ms.

use crate::support::{Outcome, Workspace};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/0.2.0");

fn replay(name: &str, more: &[&str]) -> Outcome {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&[&["replay", &format!("{FOLDER}/{name}.rec")], more].concat());
    command.write_stdin(include_str!("released/0.2.0/transfer.lua"));
    Outcome::of(command)
}

fn verify(name: &str) -> Outcome {
    Outcome::of(Workspace::new().splay(&["experiment", "verify", &format!("{FOLDER}/{name}.tar.gz")]))
}

#[test]
fn connections_keep_their_times() {
    let said = replay("same", &[]).ended(0).err;
    assert!(said.contains("as recorded: ") && !said.contains("has changed"), "{said}");
    assert!(verify("same").ended(0).err.contains("every recording is the same"));
}

#[test]
fn a_changed_run_names_its_release() {
    for more in [&[][..], &["--until", "1s"], &["--page=page.html"]] {
        let outcome = replay("changed", more).ended(9);
        assert!(outcome.err.contains("release 0.2.0 made this recording; later"), "{outcome:?}");
    }
    assert!(replay("changed", &["--list"]).ended(0).out.contains("300000"));
}

#[test]
fn verify_repeats_the_latency_of_messages_to_oneself() {
    assert!(verify("changed").ended(0).err.contains("every recording is the same"));
}

#[test]
fn an_archived_run_that_differs_names_its_release() {
    let workspace = Workspace::new();
    let mut tar = std::process::Command::new("tar");
    tar.args(["xzf", &format!("{FOLDER}/changed.tar.gz"), "--strip-components=1"]);
    assert!(tar.current_dir(workspace.path()).status().unwrap().success());
    let table = workspace.read("results/runs.csv");
    let recordings = table.lines().skip(1).map(|row| row.split(',').nth(5).unwrap());
    workspace
        .write("results/runs.csv", &recordings.fold(table.clone(), |text, hash| text.replace(hash, "0")));
    let outcome = Outcome::of(workspace.splay(&["experiment", "verify", "."])).ended(1);
    assert!(outcome.err.contains("release 0.2.0 made 2 of the runs above"), "{outcome:?}");
    assert!(
        outcome.err.ends_with("2 of 2 runs repeated: this release computes 2 differently\n"),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "full tier: slow"]
fn figures_take_the_levels_of_the_release() {
    for (figure, only) in [
        ("pastry/hops", "instances=16"),
        ("tman/convergence", "instances=64"),
        ("kademlia/steps", "instances=64"),
        ("cyclon/overlay", "instances=250"),
        ("chord/lost-keys", "faults=30"),
        ("pastry/failures", "state=failed"),
    ] {
        let words = ["experiment", "run", figure, "--quick", "--seeds=1", "--only", only];
        Outcome::of(Workspace::new().splay(&words)).ended(0);
    }
}

#[test]
fn a_third_column_of_flags_is_the_state() {
    let workspace = Workspace::new();
    let convert = |state: &str| {
        workspace.write("t.csv", &format!("host,time,{state}\na,0,1\nb,10,1\na,60,0\nb,90,0\na,120,1\n"));
        Outcome::of(workspace.splay(&["churn", "convert", "t.csv"])).ended(0).out
    };
    let periods = |state| convert(state).lines().filter(|line| !line.starts_with('#')).collect::<String>();
    for state in ["pingable", "member", "power"] {
        assert_eq!(periods(state), periods("up"), "{state}");
    }
}
