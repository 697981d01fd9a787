//! Tests `apps/rbd.lua`: no acknowledged write is lost and no old data is read, in simulations with faults,
//! and with other NBD clients while instances are killed.

use std::fs;
use std::path::Path;

use super::clients::{client, has, succeed};
use crate::support::{Outcome, Workspace, eventually, free_ports};
use rustix::process::Signal;

/// Primaries that reach only the map and one front end, and then die; others that reach a front end, but not
/// the map; a node that restarts without data; a partition of the network.
const FAULTS: &str = "\
    from 3s to 4s drop between {3} and {4..7}\n\
    at 4s restart {3}\n\
    from 8s to 9s drop between {4} and {3, 5..7}\n\
    at 9s restart {4}\n\
    from 13s to 18s drop between {1} and {5, 6}\n\
    at 19s restart {2}\n\
    from 20s to 22s partition {2, 3} from rest\n\
    from 0s to 22s clock of {5} slow 0.1%\n\
    at 14s clock of {6} behind 10s\n";

fn source() -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps/rbd.lua");
    fs::read_to_string(file).expect("the application")
}

fn simulate(source: &str, faults: &str, seeds: &str) -> Outcome {
    let workspace = Workspace::with(source);
    workspace.write("faults.txt", faults);
    let words = ["sim", "app.lua", "-n", "7", "--faults", "faults.txt", "--seeds", seeds, "--"];
    let mut command = workspace.splay(&[&words[..], &["seconds=24", "pause=0.03", "size=524288"]].concat());
    command.timeout(std::time::Duration::from_secs(900));
    Outcome::of(command)
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn acknowledged_writes_are_read_despite_faults() {
    prove_with_seeds(3);
}

fn prove_with_seeds(count: usize) {
    let outcome = simulate(&source(), FAULTS, &format!("1-{count}")).ended(0);
    assert_eq!(outcome.out.matches("disk correct: 7 nodes, 8 extents").count(), count, "{outcome:#?}");
}

/// The application with one line replaced.
#[track_caller]
fn planted(source: &str, line: &str, other: &str) -> String {
    assert_eq!(source.matches(line).count(), 1, "the line to change: {line}");
    source.replace(line, other)
}

/// Checks the test itself: it detects a copy of the application that acknowledges writes before their
/// replication.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn an_answer_before_replication_is_found_out() {
    let ship = "copies:ship(others, extent, lead.term, changes)\n";
    let later = "others events.thread(function() events.sleep(0.5) copies:ship(others, extent, lead.term, \
                 changes) end)\n";
    let outcome = simulate(&planted(&source(), ship, later), FAULTS, "1-2").ended(1);
    assert!(outcome.out.contains("disk correct: "), "it fails by its history alone: {outcome:#?}");
}

/// Nodes that cannot reach the map for longer than a lease, but can reach the second front end.
const CUT_FROM_THE_MAP: &str = "\
    from 3s to 8s drop between {1} and {3, 4}\n\
    from 9s to 14s drop between {1} and {5, 6}\n\
    from 15s to 20s drop between {1} and {4, 7}\n";

/// Checks the test itself: it detects a former primary that still answers reads. Clients of the first front
/// end write, and those of the second read the former primary's data.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_read_without_a_lease_is_found_out() {
    let source = planted(
        &source(),
        "local writes, values, operations = math.random(2) == 1,",
        "local writes, values, operations = job.position == 1,",
    );
    let leased = simulate(&source, CUT_FROM_THE_MAP, "1-3").ended(0);
    assert_eq!(leased.out.matches("disk correct: ").count(), 3, "{leased:#?}");
    let lease = "  return lead and lead.lease == registry:here() and lead or nil\n";
    let stale = simulate(&planted(&source, lease, "  return lead\n"), CUT_FROM_THE_MAP, "1-3").ended(1);
    assert_eq!(stale.out.matches("disk correct: ").count(), 3, "it fails by its history alone: {stale:#?}");
}

/// A primary that dies after it registered a new extent, before anyone has a copy, leaves an extent without
/// members. Another node creates it, and waiting clients continue.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn an_extent_outlives_the_death_of_its_maker() {
    let entered = "  lead.index = change(extent, lead.members, index)\n";
    let dies = "  if index == 0 and job.position > 1 and client:setnx('/died', 1).status == 201 then\n    \
                print('died of', extent)\n    os.exit(0)\n  end\n";
    let workspace = Workspace::with(&planted(&source(), entered, &[entered, dies].concat()));
    let words = ["sim", "app.lua", "-n", "7", "--", "seconds=10", "size=524288", "fronts=1", "clients=6"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    assert_eq!(outcome.out.matches("died of").count(), 1, "{outcome:#?}");
    let verdict =
        outcome.out.lines().find(|line| line.contains("disk correct: ") && line.contains(" 8 extents"));
    assert!(verdict.is_some_and(|verdict| verdict.ends_with(" 0 failed")), "{outcome:#?}");
}

/// Creates, fills and checks a file system, and fio verifies its writes, while two of five instances are
/// killed in turn and restart without data.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_file_system_outlives_the_nodes_that_keep_it() {
    let programs =
        [("nbdcopy", "libnbd-bin"), ("nbdinfo", "libnbd-bin"), ("fio", "fio"), ("mke2fs", "e2fsprogs")];
    if !programs.iter().all(|(program, package)| has(program, package)) {
        return;
    }
    let workspace = Workspace::with(&source());
    // Instance 1 has the map and the front end of this test. One of three members is always up, however slow
    // the machine is.
    workspace.write("killed.trace", "0\n0\n0 2 3 7 8\n0 4.5 5.5\n0\n");
    let first = free_ports(5).to_string();
    let words = ["run", "app.lua", "--churn", "killed.trace", "--first-port", &first, "--", "serve"];
    let running = workspace.start(&[&words[..], &["load=1"]].concat());
    let log =
        || fs::read_to_string(workspace.path().join("runs/app/latest/instances/1.log")).unwrap_or_default();
    let uri = || log().split_whitespace().find(|word| word.starts_with("nbd://")).map(str::to_owned);
    eventually("the disk is there", || uri().is_some());
    let uri = uri().expect("just seen");
    let run =
        |program: &str, words: &[&str]| succeed(client(program).current_dir(workspace.path()).args(words));

    assert_eq!(run("nbdinfo", &["--size", &uri]).trim(), "4194304");
    fs::create_dir(workspace.path().join("files")).expect("writable");
    let numbers: String = (0..100_000).map(|n| format!("{n}\n")).collect();
    workspace.write("files/numbers", &numbers);
    run("mke2fs", &["-q", "-t", "ext4", "-d", "files", "image", "4096"]);
    run("nbdcopy", &["--flush", "image", &uri]);
    let killed = |times: usize| {
        let events = fs::read_to_string(workspace.path().join("runs/app/latest/events.jsonl"));
        events.unwrap_or_default().matches(r#""event":"ended""#).count() >= times
    };
    eventually("both were killed", || killed(2));
    run("nbdcopy", &[&uri, "back"]);
    run("e2fsck", &["-fn", "back"]);
    run("debugfs", &["-R", "dump /numbers numbers", "back"]);
    assert!(workspace.read("numbers") == numbers, "another file");

    let to = format!("--uri={uri}");
    let job = ["--name=job", "--ioengine=nbd", &to, "--rw=randwrite", "--bs=4k", "--iodepth=16"];
    let verified = ["--size=2M", "--verify=crc32c", "--verify_fatal=1", "--time_based=0"];
    run("fio", &[&job[..], &verified].concat());
    eventually("the first one was killed again", || killed(3));
    run("fio", &[&job[..], &verified, &["--verify_only"]].concat());
    running.signal(Signal::INT);
    let outcome = running.wait().ended(130);
    assert!(!outcome.err.contains("failed") && !outcome.out.contains("EIO"), "{outcome:#?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn acknowledged_writes_are_read_with_fifty_seeds() {
        prove_with_seeds(50);
    }
}
