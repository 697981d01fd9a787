//! Tests converged starts, whose reference is the same network after it has grown by joins.
#![expect(clippy::print_stdout, reason = "a line for each comparison shows how close it came")]

use std::time::Duration;

use serde_json::json;

use super::{mean, samples, says, splay};
use crate::support::{Outcome, Workspace};

const ROUTING: [&str; 3] = ["chord", "pastry", "kademlia"];
const MEMBERSHIP: [&str; 3] = ["cyclon", "peersampling", "hyparview"];
const LOOKUPS: &str = include_str!("converged_routing.lua");
const OVERLAY: &str = include_str!("converged_membership.lua");

/// The share by which a converged start may differ from joins.
const TOLERANCE: f64 = 0.1;

fn simulate(program: &str, command: &str) -> Workspace {
    let workspace = Workspace::with(program);
    let mut splay =
        workspace.splay(&["sim", "app.lua", "--latency", "uniform(5ms,50ms) per pair", "--seed=1"]);
    splay.args(command.split(' ')).timeout(Duration::from_secs(3600));
    Outcome::of(splay).ended(0);
    workspace
}

/// Returns the mean hops and seconds of the lookups that begin at a time.
fn lookups(protocol: &str, nodes: u32, settings: &str, from: u32) -> Vec<f64> {
    let (end, checked) = (from + 3, 10.0 / f64::from(nodes));
    let arguments = format!("protocol={protocol} from={from} checked={checked} {settings}");
    let workspace = simulate(LOOKUPS, &format!("-n {nodes} --for {end}s -- {arguments}"));
    ["hops", "seconds"].map(|name| mean(&samples(&workspace, name))).to_vec()
}

fn standard_deviation(values: &[f64]) -> f64 {
    let centre = mean(values);
    mean(&Vec::from_iter(values.iter().map(|value| (value - centre).powi(2)))).sqrt()
}

/// Returns the mean in-degree, the mean length of a shortest path and, unless nearly all nodes have the same in-degree, its standard
/// deviation.
fn overlay(protocol: &str, nodes: u32, settings: &str, from: u32) -> Vec<f64> {
    let end = from + 1;
    let workspace =
        simulate(OVERLAY, &format!("-n {nodes} --for {end}s -- protocol={protocol} from={from} {settings}"));
    let degrees = samples(&workspace, "indegree");
    let mut results = vec![mean(&degrees), mean(&samples(&workspace, "path"))];
    results.extend((protocol != "hyparview").then(|| standard_deviation(&degrees)));
    results
}

/// Compares a converged start with joins, after which the overlay has some seconds to settle. The converged one is measured
/// after a second, so that both have exchanges in flight.
fn compare(
    measure: fn(&str, u32, &str, u32) -> Vec<f64>,
    protocol: &str,
    nodes: u32,
    settings: &str,
    seconds: u32,
) {
    let joined = measure(protocol, nodes, &format!("{protocol}.converged=false{settings}"), seconds);
    let converged = measure(protocol, nodes, &format!("{protocol}.converged{settings}"), 1);
    let text =
        format!("{protocol}{settings} on {nodes} nodes: {joined:.3?} by joins, {converged:.3?} converged");
    println!("{text}");
    assert!(
        joined.iter().zip(converged).all(|(one, other)| (other - one).abs() <= TOLERANCE * one),
        "{text}"
    );
}

#[test]
fn the_first_lookups_find_the_owners() {
    for protocol in ROUTING {
        for nodes in [1, 2, 5, 60] {
            let command =
                format!("-n {nodes} --for 3s -- protocol={protocol} lookups=60 {protocol}.converged");
            assert_eq!(samples(&simulate(LOOKUPS, &command), "right"), [1.0; 60], "{command}");
        }
    }
}

/// The slower the network, the more shuffles overlap, and the more the in-degrees vary.
#[test]
#[ignore = "full tier: slow"]
fn cyclon_starts_with_the_in_degrees_of_its_network() {
    let deviation = |latency: &str, settings: &str, from: u32| {
        let workspace = Workspace::with(OVERLAY);
        let options = format!("-n 1000 --seed 1 --latency {latency} --for {}s", from + 1);
        splay(&workspace, &format!("sim app.lua {options} -- from={from} {settings}")).ended(0);
        standard_deviation(&samples(&workspace, "indegree"))
    };
    for latency in ["1ms", "150ms"] {
        let joined = deviation(latency, "cyclon.converged=false", 20);
        let converged = deviation(latency, "cyclon.converged", 1);
        assert!(
            (converged - joined).abs() <= TOLERANCE * joined,
            "{latency}: {converged} instead of {joined}"
        );
    }
}

#[test]
fn layers_are_ready_without_a_message_and_the_results_say_so() {
    let workspace = Workspace::with(
        "require 'splay.base'
         if job.position > 20 then return end
         local layer = require(arg[1]).start { converged = true, members = 'some' }
         events.run(function()
           assert(layer:wait_ready() and misc.time() == job.started)
           local known = layer.neighbours and layer:neighbours() or layer:routing_table()
           for _, node in ipairs(known) do assert(node.position <= 20 and node.position ~= job.position) end
           print(#known >= 3 and not next(require('splay.messages').counts()))
         end)",
    );
    for protocol in ROUTING.into_iter().chain(MEMBERSHIP) {
        let outcome =
            splay(&workspace, &format!("sim app.lua --groups some=20,rest=5 --for 1ms -- {protocol}"));
        assert_eq!(outcome.ended(0).lines(), ["true"; 20], "{protocol}");
        assert_eq!(workspace.summary()["layers"][0]["settings"]["converged"], json!(true), "{protocol}");
    }
}

#[test]
fn nodes_with_different_periods_start_converged() {
    let workspace = Workspace::with(
        "local period = job.position == 1 and 0.01 or 1 + math.random()
         local overlay = require('cyclon').start { converged = true, period = period }
         print(#overlay:neighbours() >= 7)",
    );
    assert_eq!(splay(&workspace, "sim app.lua -n 30 --seed 1 --for 1ms").ended(0).lines(), ["true"; 30]);
}

#[test]
fn a_converged_start_that_cannot_work_says_why() {
    let workspace =
        Workspace::with("require(arg[1]).start { converged = true } require('splay.events').run()");
    workspace.write("late", "at 1s join 4");
    says(&workspace, "sim app.lua --churn late --for 3s -- chord", 0, "`converged` has no effect");
    says(&workspace, "sim app.lua --groups a=9,b=1:nat --for 1s -- hyparview", 1, "with nodes behind NAT");
}

#[test]
#[ignore = "full tier: slow"]
fn later_nodes_join_and_maintenance_repairs_the_overlay() {
    let churn = "at 0s join 20\nat 2s leave 4\nat 4s join 8";
    let network = "--churn churn --faults faults --loss 2% --latency uniform(5ms,40ms) --seed 1";
    for protocol in ROUTING {
        let workspace = Workspace::with(LOOKUPS);
        workspace.write("churn", churn);
        workspace.write("faults", "at 3s restart 2");
        let arguments = format!("protocol={protocol} from=30 lookups=56 {protocol}.converged");
        splay(&workspace, &format!("sim app.lua {network} --for 40s -- {arguments}")).ended(0);
        assert_eq!(samples(&workspace, "right"), [1.0; 48], "{protocol}");
    }
    for protocol in MEMBERSHIP {
        let workspace = Workspace::with("require('bench.membership').run 'cyclon'");
        workspace.write("faults", "at 3s restart {5}\nat 4s join {19, 20}");
        let command = format!(
            "sim app.lua -n 20 --faults faults --loss 2% -- protocol={protocol} {protocol}.converged"
        );
        says(&workspace, &command, 0, "membership correct");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_nodes_start_converged() {
    let workspace = Workspace::with(LOOKUPS);
    for protocol in ROUTING {
        let arguments = [format!("protocol={protocol}"), format!("{protocol}.converged")];
        let options =
            ["--for=2s", "--sandbox", "--workers=2", "--", "lookups=24", &arguments[0], &arguments[1]];
        workspace.run(12, &options).ended(0);
        let right = samples(&workspace, "right");
        assert!(right.len() >= 12 && mean(&right) == 1.0, "{protocol}: {right:?}");
    }
}

/// A larger reply would be cut into parts, which need receipts.
#[test]
fn kademlia_answers_in_one_packet() {
    let command =
        "-n 100 --for 3s -- protocol=kademlia lookups=100 checked=0 kademlia.converged kademlia.k=20";
    let counts = &simulate(LOOKUPS, command).summary()["messages"];
    assert!(counts["kademlia.urpc.reply"]["sent"].as_u64() > Some(2000), "{counts}");
    assert!(counts["(receipt)"].is_null(), "{counts}");
}

mod long {
    use super::{compare, lookups, overlay};

    /// Kademlia's refreshes don't change a full bucket, and would take most of the time.
    const KADEMLIA: [&str; 2] = [" kademlia.refresh=7200", " kademlia.refresh=7200 kademlia.k=20"];

    macro_rules! sizes {
        ($($name:ident $nodes:literal)*) => {$(
            mod $name {
                use super::*;

                #[test]
                #[ignore = "long tier"]
                fn chord() {
                    compare(lookups, "chord", $nodes, "", 40);
                }

                #[test]
                #[ignore = "long tier"]
                fn pastry() {
                    compare(lookups, "pastry", $nodes, "", 15);
                }

                #[test]
                #[ignore = "long tier"]
                fn kademlia() {
                    for settings in KADEMLIA {
                        compare(lookups, "kademlia", $nodes, settings, 20);
                    }
                }

                #[test]
                #[ignore = "long tier"]
                fn membership() {
                    for protocol in super::super::MEMBERSHIP {
                        compare(overlay, protocol, $nodes, "", 40);
                    }
                }
            }
        )*};
    }

    sizes!(thousand 1000 ten_thousand 10_000);
}
