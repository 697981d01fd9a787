//! Command lines and tables that users have written, and that have to keep working.

use crate::support::{Outcome, Workspace};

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
