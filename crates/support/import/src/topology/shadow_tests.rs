//! Shadow's graphs. The expected values come from its network graph specification, and from how it parses units and
//! compares paths.

use std::time::Duration;

use splay_model::topology::PathTable;

use super::tests::{ms, with_warnings};
use super::{Topology, parse};

const HOST: &str = r#"host_bandwidth_up "18 Mbit" host_bandwidth_down "140 Mbit""#;

/// A graph with one node and a self-loop.
fn single(node: &str, edge: &str) -> String {
    format!("graph [ node [ id 0 {node} ] edge [ source 0 target 0 {edge} ] ]")
}

/// The topology as a splayd gets it, and the file's warnings.
fn submitted(text: &str) -> (Topology, String) {
    (parse(&parse(text).unwrap().to_text()).unwrap(), with_warnings(text).1.join("\n"))
}

#[test]
fn nodes_give_each_host_its_bandwidth_and_self_loops_connect_hosts() {
    let (topology, warnings) = submitted(&single(HOST, r#"latency "50 ms" jitter "0 ms" packet_loss 0.01"#));
    assert_eq!((topology.host_bandwidth(0), warnings.as_str()), ([Some(18_000_000), Some(140_000_000)], ""));
    let path = PathTable::new(topology.into()).between(0, 0);
    assert_eq!((path.latency, path.loss), (ms(50), 0.01));
}

#[test]
fn bandwidths_have_all_of_shadows_units() {
    let prefixes = [
        ("K kilo", 1000),
        ("Ki kibi", 1 << 10),
        ("M mega", 1_000_000),
        ("Mi mebi", 1 << 20),
        ("G giga", 1_000_000_000),
        ("Gi gibi", 1 << 30),
        ("T tera", 1_000_000_000_000),
        ("Ti tebi", 1 << 40),
    ];
    for (prefix, factor) in
        prefixes.iter().flat_map(|(names, factor)| names.split(' ').map(move |name| (name, factor)))
    {
        for (name, value) in [
            ("host_bandwidth_up", format!("7 {prefix}bit")),
            ("host_bandwidth_up", format!("7{prefix}bits")),
            ("bandwidth_up", format!("+7   {prefix}")),
        ] {
            let (topology, warnings) = submitted(&single(&format!("{name} \"{value}\""), "latency \"1 ms\""));
            assert_eq!(
                (topology.host_bandwidth(0), warnings.as_str()),
                ([Some(7 * factor), None], ""),
                "{value}"
            );
        }
    }
    let bare = parse(&single("host_bandwidth_down 9000", "latency \"1 ms\"")).unwrap_err();
    assert!(bare.problem.contains("its `host_bandwidth_down` has no unit"), "{bare}");
    for (node, down, warning) in [
        ("host_bandwidth_down \"9000\"", Some(9000), "read as bits per second"),
        ("host_bandwidth_down \"0 bit\"", None, "is 0, which is taken as unlimited"),
        (
            "bandwidth_down \"1 Gbit\" host_bandwidth_down \"5 bit\"",
            Some(5),
            "its `bandwidth_down` has no effect",
        ),
    ] {
        let (topology, warnings) = submitted(&single(node, "latency \"1 ms\""));
        assert_eq!(topology.host_bandwidth(0), [None, down], "{node}");
        assert!(warnings.contains(warning), "{node}: {warnings}");
    }
    let error = parse(&single("host_bandwidth_up \"10 MB\"", "")).unwrap_err().to_string();
    assert!(error.starts_with("line 1: node 0: its `host_bandwidth_up`: `10 MB` is not a rate"), "{error}");
}

#[test]
fn the_graphml_of_shadow_1_has_kibibytes_and_milliseconds() {
    let text = "<graphml><key id='u' for='node' attr.name='bandwidthup'/><key id='l' for='edge' attr.name='latency'/>\
                <graph edgedefault='undirected'><node id='a'><data key='u'>100</data></node>\
                <edge source='a' target='a'><data key='l'>50.0</data></edge></graph></graphml>";
    let (topology, warnings) = submitted(text);
    assert_eq!((topology.host_bandwidth(0)[0], topology.latency_within(0)), (Some(819_200), ms(50)));
    assert_eq!(warnings, "");
}

#[test]
fn a_latency_without_a_unit_is_in_seconds_only_for_shadow() {
    for (node, latency, expected, warning) in [
        (HOST, "\"2\"", ms(2000), "read as seconds"),
        (HOST, "2", ms(2), "read as milliseconds"),
        ("", "\"2\"", ms(2), "read as milliseconds"),
        ("", "2", ms(2), ""),
        (HOST, "\"5425 \u{3bc}s\"", Duration::from_micros(5425), ""),
        (HOST, "\"7 nanoseconds\"", Duration::from_nanos(7), ""),
        (HOST, "\"1 m\"", ms(60_000), ""),
        (HOST, "\"1 ms\" jitter \"3 ms\"", ms(1), "its `jitter` has no effect"),
        (
            HOST,
            "\"1 ms\" bandwidth \"3 Mbit\"",
            ms(1),
            "its `bandwidth` has no effect on an edge from a vertex to",
        ),
        (HOST, "\"4 ms\" ] edge [ source 0 target 0 latency \"3 ms\"", ms(3), "only the fastest one is used"),
    ] {
        let (topology, warnings) = submitted(&single(node, &format!("latency {latency}")));
        assert_eq!(topology.latency_within(0), expected, "{latency}");
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{latency}: {warnings}"
        );
    }
}

/// Three nodes with these edges: source, target, milliseconds and loss.
fn triple(directed: u8, node: &str, edges: &[(u32, u32, u32, f64)]) -> String {
    let nodes: String = (0..3).map(|id| format!("node [ id {id} {node} ] ")).collect();
    let edge = |(a, b, ms, loss): &(u32, u32, u32, f64)| {
        format!("edge [ source {a} target {b} latency \"{ms} ms\" packet_loss {loss} ] ")
    };
    format!("graph [ directed {directed} {nodes}{}]", edges.iter().map(edge).collect::<String>())
}

#[test]
fn of_equally_fast_paths_the_one_with_less_loss_wins() {
    let edges = [(0, 2, 20, 0.5), (0, 1, 10, 0.0), (1, 2, 10, 0.75), (2, 1, 10, 0.25), (1, 2, 11, 0.0)];
    for (node, loss) in [(HOST, 0.25), ("", 0.5)] {
        let path = PathTable::new(submitted(&triple(0, node, &edges)).0.into()).between(0, 2);
        assert_eq!((path.latency, path.loss), (ms(20), loss), "{node}");
    }
}

#[test]
fn every_node_must_reach_every_other_along_the_arrows() {
    let error = parse(&triple(1, HOST, &[(0, 1, 5, 0.0), (1, 2, 5, 0.0)])).unwrap_err().to_string();
    assert!(error.starts_with("vertex 0: cannot be reached from vertex 1"), "{error}");
}

/// A graph with two nodes, of which the first has these attributes, and an edge between them.
fn pair(node: &str, edge: &str) -> String {
    format!("graph [ node [ id 0 {node} ] node [ id 1 ] edge [ source 0 target 1 {edge} ] ]")
}

#[test]
fn a_node_without_bandwidths_is_reported() {
    assert!(submitted(&pair(HOST, "latency \"1 ms\"")).1.contains("has no host bandwidth"));
}

#[test]
fn an_edge_has_one_reading_or_is_rejected() {
    for edge in ["rtt 20", "rtt \"20ms\"", "length \"2,000.0 km\"", "latency \"10,000\" loss \"0,5\""] {
        let topology = parse(&pair("label \"A&ndash;B\"", edge)).unwrap();
        assert_eq!(PathTable::new(topology.into()).between(0, 1).latency, ms(10), "{edge}");
    }
    for (edge, problem) in [
        ("length \"1,200 km\"", "write `1200 km` or `1.200 km`"),
        ("latency 1 bandwidth_mbps \"1,000\"", "thousands or decimals"),
        ("latency 1e22", "too long"),
    ] {
        assert!(parse(&pair("", edge)).unwrap_err().to_string().contains(problem), "{edge}");
    }
}
