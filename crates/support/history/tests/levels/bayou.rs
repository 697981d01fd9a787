//! A model of the protocol in Terry et al.'s "Session Guarantees for Weakly Consistent Replicated Data" (1994), with one guarantee
//! at a time. Servers exchange all their writes at random times, and a session only uses a server that has the writes that its
//! guarantee requires.

use std::collections::BTreeSet;

use splay_history::Level::{self, *};
use splay_history::{Budget, History, Model, Phase, Verdict, check_at};

use crate::Random;
use crate::transactions::steps;

const SERVERS: usize = 3;

/// A write's timestamp, which orders it, followed by its value and its key.
type Writes = BTreeSet<(usize, usize, usize)>;

#[derive(Default, Clone)]
struct Session {
    read_set: Writes,
    write_set: Writes,
}

/// With `is_strict`, the run also has what our levels assume: clocks agree, and a session that relies on another one's guarantee
/// reads from a single server.
fn run(model: Model, level: Level, is_strict: bool, random: &mut Random) -> History {
    let mut history = History::new(model);
    let mut servers = vec![Writes::new(); SERVERS];
    let mut sessions = vec![Session::default(); 4];
    for now in 1..80 {
        let (client, key, is_read) = (random.below(sessions.len()), random.below(2), random.below(2) == 0);
        let stays = is_strict && is_read && matches!(level, MonotonicWrites | WritesFollowReads);
        let server = if stays { client % SERVERS } else { random.below(SERVERS) };
        if random.below(5) == 0 {
            let others = servers[random.below(SERVERS)].clone();
            servers[server].extend(others);
        }
        let (session, server_writes) = (&mut sessions[client], &mut servers[server]);
        let required = match (level, is_read) {
            (ReadYourWrites, true) | (MonotonicWrites, false) => &session.write_set,
            (MonotonicReads, true) | (WritesFollowReads, false) => &session.read_set,
            _ => &Writes::new(),
        };
        if !required.is_subset(server_writes) {
            continue;
        }
        let text = if is_read {
            let mut relevant: Vec<_> = server_writes.iter().copied().filter(|write| write.2 == key).collect();
            if model == Model::Registers {
                relevant.drain(..relevant.len().saturating_sub(1));
            }
            session.read_set.extend(&relevant);
            relevant.iter().fold(format!("read {key}"), |text, write| format!("{text} {}", write.1))
        } else {
            // A server orders a new write after those that it has.
            let clock = if is_strict { now } else { now + 15 * server };
            let write = (clock.max(server_writes.last().map_or(0, |last| last.0 + 1)), now, key);
            server_writes.insert(write);
            session.write_set.insert(write);
            format!("{} {key} {now}", if model == Model::Append { "append" } else { "write" })
        };
        let invocation = Phase::Invoke { name: "txn".into(), arguments: steps(model, &text, false) };
        history.add(client as u32, 0, invocation).unwrap();
        history.add(client as u32, 0, Phase::Ok(steps(model, &text, true))).unwrap();
    }
    history
}

#[test]
fn a_run_of_terrys_protocol_is_only_accused_where_the_violation_says_that_the_level_is_stricter() {
    let guarantees = [ReadYourWrites, MonotonicReads, MonotonicWrites, WritesFollowReads];
    for model in [Model::Registers, Model::Append] {
        for level in guarantees {
            let (mut excused, mut broken) = (0, 0);
            for seed in 0..100 {
                let verdict = |given, is_strict| {
                    check_at(&run(model, given, is_strict, &mut Random(seed)), level, Budget::default())
                };
                assert_eq!(verdict(level, true), Verdict::Holds, "{model:?}, {level:?}, seed {seed}");
                if let Verdict::Violated(why) = verdict(level, false) {
                    assert!(why.caveat.is_some(), "{model:?}, {level:?}, seed {seed}: {why:?}");
                    excused += 1;
                }
                // This run has none of the guarantees.
                broken += u32::from(verdict(ReadCommitted, true) != Verdict::Holds);
            }
            let is_same = model == Model::Append && matches!(level, ReadYourWrites | MonotonicReads);
            assert!(is_same == (excused == 0) && broken > 5, "{model:?}, {level:?}: {excused}, {broken}");
        }
    }
}
