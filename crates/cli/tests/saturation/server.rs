//! Compares a server that spends CPU time with Lindley's recurrence for a FIFO queue, request by request.

use super::*;

const LATENCY: f64 = 0.001;

fn compare(seed: u64) {
    let (workspace, mut misses) = (Workspace::with(include_str!("server.lua")), Vec::new());
    let (clients, utilization) = (1 + seed as usize % 3, [0.7, 0.95][seed as usize % 2]);
    for transport in ["datagrams", "links", "urpc", "rpc", "rpcq"] {
        for cost in ["spend", "sign"] {
            let nodes = clients + 1;
            let command = format!(
                "sim app.lua -n {nodes} --latency {LATENCY} --for 30s --seed {seed} -- {transport} {cost} {utilization}"
            );
            let mut requests = printed(&succeeds(&workspace, &command));
            assert_eq!(requests.len(), 100 * clients, "splay {command}");
            requests.sort_by(|a, b| a[0].total_cmp(&b[0]));
            if clients > 1 && ["links", "rpcq"].contains(&transport) {
                // A busy server can't tell which of several connections received its data first, so it reads them in turn.
                requests.sort_by(|a, b| a[2].total_cmp(&b[2]));
                for client in 2..=nodes {
                    let own = requests.iter().filter(|request| request[3] == client as f64);
                    assert!(own.map(|request| request[0]).is_sorted(), "splay {command}");
                }
            }
            // Each call of splay.rpc opens a connection.
            let (way_there, mut free) = (if transport == "rpc" { 3.0 * LATENCY } else { LATENCY }, 0.0);
            requests.retain(|request| {
                let [sent, work, answered, _] = request[..] else { panic!("{request:?}") };
                free = f64::max(free, sent + way_there) + work;
                ((answered - sent) / (free + LATENCY - sent) - 1.0).abs() > 0.01
            });
            misses.extend(
                requests
                    .first()
                    .map(|first| format!("splay {command}: {} differ, first {first:?}", requests.len())),
            );
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

#[test]
fn replies_leave_when_they_are_finished() {
    [3, 5].into_iter().for_each(compare);
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn replies_leave_when_they_are_finished_with_many_seeds() {
        (6..40).for_each(super::compare);
    }
}
