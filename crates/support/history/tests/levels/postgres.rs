//! Concurrent transactions on a real PostgreSQL server, at each of its three isolation levels.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::Mutex;

use splay_history::Level::{self, *};
use splay_history::{History, Model, Phase};
use splay_testing::postgres::{Postgres, server};

use super::anomaly;
use crate::Random;
use crate::transactions::steps;

const CLIENTS: u32 = 6;
const TRANSACTIONS: usize = 60;

struct Connection {
    psql: Child,
    output: BufReader<ChildStdout>,
}

impl Connection {
    fn open(server: &Postgres) -> Connection {
        let mut psql =
            server.psql().stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        Connection { output: BufReader::new(psql.stdout.take().unwrap()), psql }
    }

    /// Returns the result; `None` if the server aborted the transaction because of a conflict.
    fn run(&mut self, statement: &str) -> Option<String> {
        writeln!(self.psql.stdin.as_mut().unwrap(), "{statement};\n\\echo state :SQLSTATE").unwrap();
        let mut result = String::new();
        for line in (&mut self.output).lines().map(Result::unwrap) {
            match line.strip_prefix("state ") {
                Some("00000") => return Some(result),
                Some("40001" | "40P01") => return None,
                Some(other) => panic!("error {other} in {statement}"),
                None => result = line,
            }
        }
        panic!("psql has exited")
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.psql.wait().unwrap();
    }
}

fn run_client(server: &Postgres, isolation: &str, client: u32, history: &Mutex<History>) {
    let (mut connection, mut random) = (Connection::open(server), Random(client.into()));
    connection.run("set deadlock_timeout = '10ms'").unwrap();
    let model = history.lock().unwrap().model();
    let (action, new) =
        if model == Model::Append { ("append", "value || ' ' || ") } else { ("write", "' ' || ") };
    for number in 0..TRANSACTIONS {
        // Reads come first, which makes write skew likely.
        let mut plan: Vec<(usize, Option<usize>)> =
            (0..=random.below(3)).map(|_| (random.below(5), None)).collect();
        for index in 0..[0, 1, 1, 2][random.below(4)] {
            plan.push((random.below(5), Some(10_000 * client as usize + 10 * number + index)));
        }
        plan.extend((random.below(3) == 0).then(|| (random.below(5), None)));
        let text = |(key, value): &(usize, Option<usize>)| {
            value.map_or(format!("read {key}"), |value| format!("{action} {key} {value}"))
        };
        let arguments = steps(model, &plan.iter().map(text).collect::<Vec<_>>().join(", "), false);
        history.lock().unwrap().add(client, 0, Phase::Invoke { name: "txn".into(), arguments }).unwrap();
        connection.run(&format!("begin isolation level {isolation}")).unwrap();
        let perform = |step @ (key, value): &(usize, Option<usize>)| {
            let result = connection.run(&match value {
                Some(value) => format!("update store set value = {new}{value} where key = {key}"),
                None => format!("select value from store where key = {key}"),
            });
            result.map(|result| text(step) + &result)
        };
        let results: Option<Vec<String>> = plan.iter().map(perform).collect();
        let is_over = connection.run(if results.is_some() { "commit" } else { "rollback" }).is_some();
        let end = results
            .filter(|_| is_over)
            .map_or(Phase::Fail, |results| Phase::Ok(steps(model, &results.join(", "), true)));
        history.lock().unwrap().add(client, 0, end).unwrap();
    }
}

fn record(server: &Postgres, model: Model, isolation: &str) -> History {
    let mut connection = Connection::open(server);
    connection.run("drop table if exists store").unwrap();
    connection.run("create table store as select generate_series(0, 4) as key, '' as value").unwrap();
    let history = Mutex::new(History::new(model));
    std::thread::scope(|scope| {
        for client in 1..=CLIENTS {
            let history = &history;
            scope.spawn(move || run_client(server, isolation, client, history));
        }
    });
    history.into_inner().unwrap()
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn each_level_of_postgres_holds_and_breaks_the_next_one() {
    let Some(server) = server() else { return };
    let cases: [(&str, &[Level], Option<Level>); 3] = [
        (
            "read committed",
            &[ReadCommitted, StrongSessionReadCommitted, ReadYourWrites, MonotonicReads],
            Some(SnapshotIsolation),
        ),
        ("repeatable read", &[SnapshotIsolation, StrongSessionSnapshotIsolation, Causal], Some(Serializable)),
        ("serializable", &[Serializable, StrongSessionSerializable], None),
    ];
    for model in [Model::Append, Model::Registers] {
        for (isolation, promised, stronger) in cases {
            // The operating system decides how the clients interleave, so an anomaly may take more than one round.
            let has_teeth = (0..10).any(|_| {
                let history = record(&server, model, isolation);
                assert!(
                    history.operations().count() > TRANSACTIONS,
                    "{model:?}, {isolation}: few transactions commit"
                );
                for &level in promised {
                    assert_eq!(
                        anomaly(&history, level),
                        None,
                        "{model:?}, {isolation}, at {level:?}: {history:?}"
                    );
                }
                stronger.is_none_or(|stronger| anomaly(&history, stronger).is_some())
            });
            assert!(has_teeth, "{model:?}: {isolation} never broke {stronger:?}");
        }
    }
}
