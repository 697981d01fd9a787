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

#[test]
fn connections_keep_their_times() {
    let said = replay("same", &[]).ended(0).err;
    assert!(said.contains("as recorded: ") && !said.contains("has changed"), "{said}");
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
