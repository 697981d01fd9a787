use std::time::Duration;

use splay_model::topology::Routes;

use super::*;
use splay_model::quantity::duration;

fn graph(text: &str) -> Graph {
    match parse(text).unwrap() {
        Topology::Graph(graph) => graph,
        Topology::Matrix(_) => panic!("a matrix"),
    }
}

fn routes(text: &str) -> Routes {
    Routes::new(graph(text))
}

pub(super) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The topology, and the warnings as users see them.
pub(super) fn with_warnings(text: &str) -> (Routes, Vec<String>) {
    let mut warnings = Vec::new();
    let Topology::Graph(graph) = read(text, "FILE", &LatencyOptions::default(), &mut warnings).unwrap().0
    else {
        panic!("a matrix")
    };
    (Routes::new(graph), warnings.iter().map(ToString::to_string).collect())
}

#[test]
fn published_networks_are_read() {
    // TopoHub writes coordinates in short, and GML has entities.
    let gml = "graph [ name \"alps\"\n node [ id 0 label \"Z&#252;rich &amp; Bern\" lon 7.45 lat 46.95 ]\n\
               node [ id 1 label \"Turin\" lon 7.69 lat 45.07 ]\n edge [ source 0 target 1 dist 210.1 ] ]";
    let (mut routes, warnings) = with_warnings(gml);
    let latency = routes.route(0, 1).unwrap().latency.as_secs_f64();
    assert!((latency / 1.05e-3 - 1.0).abs() < 0.01 && warnings.is_empty(), "{latency} {warnings:?}");
    assert_eq!(routes.graph().vertices()[0].name, "Zürich & Bern");
    let wrong = gml.replace("46.95", "946.95");
    let error = parse(&wrong).unwrap_err().to_string();
    assert!(error.contains("its `lat` is `946.95`, which is not a number of degrees up to 90"), "{error}");
    let brite = "Topology: ( 3 Nodes, 2 Edges )\nModel (1 - RTWaxman):  3 1000 100 1  2  0.15 0.2 1 1 10.0 1024.0 \n\n\
                 Nodes: ( 3 )\n0\t563.00\t201.00\t3\t3\t-1\tRT_NODE\n1\t1.00\t2.00\t3\t3\t-1\tRT_NODE\n\
                 2\t5.00\t2.00\t3\t3\t-1\tRT_NODE\n\nEdges: ( 2 ):\n\
                 0\t1\t0\t412.3\t1.5\t10.0\t-1\t-1\tE_RT\tU\n1\t1\t2\t412.3\t2.5\t20.0\t-1\t-1\tE_RT\tU\n";
    let (mut routes, warnings) = with_warnings(brite);
    let path = routes.route(0, 2).unwrap();
    assert_eq!((path.latency, path.bandwidth_bps, warnings), (ms(4), Some(10_000_000), vec![]));
}

#[test]
fn rates_in_bytes_are_no_rates_in_bits() {
    for (name, value, rate) in [
        ("bandwidth", "125MBps", Some(1_000_000_000)),
        ("bandwidth_MBps", "125", Some(1_000_000_000)),
        ("bandwidth_mbps", "125", Some(125_000_000)),
        ("bandwidth", "125 Mbps", Some(125_000_000)),
    ] {
        let text = format!(
            "graph [ node [ id 0 ] node [ id 1 ] edge [ source 0 target 1 latency 1 {name} \"{value}\" ] ]"
        );
        assert_eq!(with_warnings(&text).0.route(0, 1).unwrap().bandwidth_bps, rate, "{name} {value}");
        let error = parse(&text.replace(value, "125 MBPS")).unwrap_err().to_string();
        assert!(error.contains("`125 MBPS` is not a rate"), "{error}");
    }
}

#[test]
fn graphml_of_two_kinds() {
    let text = r#"<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
      <key id="d0" for="edge" attr.name="latency_ms" attr.type="double"><default>3</default></key>
      <key id="d1" for="edge" attr.name="bandwidth_kbps" attr.type="double"/>
      <key id="d2" for="node" attr.name="role" attr.type="string"/>
      <graph edgedefault="undirected">
        <node id="a"><data key="d2">virtnode</data></node><node id="r"/>
        <node id="b"><data key="d2">virtnode</data></node>
        <edge source="a" target="r"><data key="d0">10</data><data key="d1">512</data></edge>
        <edge source="r" target="b"/>
      </graph></graphml>"#;
    let mut routes = routes(text);
    let path = routes.route(0, 2).unwrap();
    assert_eq!((path.latency, path.bandwidth_bps), (ms(13), Some(512_000)));
    assert_eq!(routes.graph().sites(), [0, 2]);
    // Geneva to Zurich, 224 km: 1.12 ms of fibre.
    let zoo = r#"<graphml><key id="x" for="node" attr.name="Longitude"/><key id="y" for="node" attr.name="Latitude"/>
      <graph edgedefault="undirected"><node id="0"><data key="x">6.147</data><data key="y">46.202</data></node>
      <node id="1"><data key="x">8.541</data><data key="y">47.374</data></node>
      <edge source="0" target="1"/></graph></graphml>"#;
    let latency = Routes::new(graph(zoo)).route(0, 1).unwrap().latency.as_secs_f64();
    assert!((latency / 1.12e-3 - 1.0).abs() < 0.01, "{latency}");
    let bad = zoo.replace("target=\"1\"", "target=\"7\"");
    let error = parse(&bad).unwrap_err().to_string();
    assert_eq!(error, "line 4: <edge source=\"0\">: `target` is `7`, which is not a node");
}

#[test]
fn attributes_of_edges_have_many_names() {
    let edge = |name: &str, value: &str| {
        let text = format!(
            "<graphml><key id='a' for='edge' attr.name='{name}'/><key id='b' for='edge' attr.name='Latency'/>
            <graph edgedefault='undirected'><node id='x'/><node id='y'/><edge source='x' target='y'>
            <data key='b'>30 ms</data><data key='a'>{value}</data></edge></graph></graphml>"
        );
        let (mut routes, warnings) = with_warnings(&text);
        let path = routes.route(0, 1).unwrap();
        assert_eq!(path.latency, ms(30), "{name}");
        (path.loss, path.bandwidth_bps, warnings)
    };
    for (name, value) in
        [("packetloss", "0.25"), ("Packet_Loss", "25%"), ("loss_percent", "25"), ("plr", "0.25")]
    {
        let (loss, rate, warnings) = edge(name, value);
        assert!(
            (loss - 0.25).abs() < 1e-9 && rate.is_none() && warnings.is_empty(),
            "{name}: {loss} {warnings:?}"
        );
    }
    for (name, value) in
        [("bandwidth", "10 Mbit"), ("bandwidth_mbps", "10"), ("kbps", "10000"), ("bps", "1e7")]
    {
        assert_eq!(edge(name, value), (0.0, Some(10_000_000), vec![]), "{name}");
    }
    let (loss, rate, warnings) = edge("jitter", "10");
    assert!(
        (loss, rate, warnings.len()) == (0.0, None, 1) && warnings[0].contains("its `jitter` has no"),
        "{warnings:?}"
    );
    let bare = "graph [ node [ id 1 ] node [ id 2 ] edge [ source 1 target 2 latency 18 bandwidth 10 ] ]";
    assert!(parse(bare).unwrap_err().problem.contains("its `bandwidth` has no unit"));
}

#[test]
fn parallel_links_have_no_order() {
    let text = |speeds: [u64; 2]| {
        let edge = |speed| format!("edge [ source 7 target 9 latency 4 bandwidth \"{speed} Gbps\" ]\n");
        format!(
            "# made by hand\ngraph [\nnode [ id 7 ] node [ id 9 label \"B ]\" ]\n{}{}]",
            edge(speeds[0]),
            edge(speeds[1])
        )
    };
    for speeds in [[1, 10], [10, 1]] {
        let (mut routes, warnings) = with_warnings(&text(speeds));
        let path = routes.route(1, 0).unwrap();
        assert_eq!((path.latency, path.bandwidth_bps, warnings), (ms(4), Some(10_000_000_000), vec![]));
        assert_eq!(routes.graph().vertices()[1].name, "B ]");
    }
    for (bad, reported) in [
        ("graph [ node [ id 1 ]", "line 1: GML: ends before a list"),
        ("graph [\nnode [ name 1 ] ]", "line 2: node: `id` is missing"),
        (
            "graph [ node [ id 1 ]\nedge [ source 1 target 2 ] ]",
            "line 2: edge 1 2: `target` is `2`, which is not a node",
        ),
    ] {
        let error = parse(bad).unwrap_err().to_string();
        assert!(error.starts_with(reported), "{error}");
    }
}

#[test]
fn nodes_without_coordinates_are_between_their_neighbours() {
    let node = |id: u32, at: &str| format!("node [ id {id} {at} ] ");
    let text = format!(
        "graph [ {}{}{}edge [ source 0 target 1 ] edge [ source 1 target 2 ] ]",
        node(0, "Longitude 0.0 Latitude 0.0"),
        node(1, ""),
        node(2, "Longitude 20.0 Latitude 0.0"),
    );
    let (mut routes, warnings) = with_warnings(&text);
    let [first, second] = [routes.route(0, 1), routes.route(1, 2)].map(|path| path.unwrap().latency);
    // 10 degrees of the equator are 1112 km.
    assert!(
        first.abs_diff(second) < duration("1us").unwrap() && first.as_micros() == 5559,
        "{first:?} {second:?}"
    );
    assert!(warnings[0].starts_with("1 nodes: have no Latitude and Longitude"), "{warnings:?}");
}

#[test]
fn groups_of_yed_are_no_sites() {
    let text = r#"<graphml><key id="l" for="edge" attr.name="latency"><default>9</default></key><key id="g" for="node"/>
      <graph edgedefault="directed"><node id="a"><data key="g"><y><NodeLabel>Oslo</NodeLabel></y></data></node>
      <node id="group"><graph edgedefault="directed"><node id="group::b"/></graph></node>
      <edge source="a" target="group::b"/></graph></graphml>"#;
    let (mut routes, warnings) = with_warnings(text);
    assert_eq!((routes.graph().sites().len(), routes.graph().vertices()[0].name.as_str()), (2, "Oslo"));
    assert_eq!((routes.route(1, 0).unwrap().latency, warnings.len()), (ms(9), 1));
}

/// Three or more nodes with these directed edges: source, target and milliseconds.
fn directed(edges: &[(u32, u32, u32)]) -> String {
    let last = edges.iter().map(|edge| edge.0.max(edge.1)).max().unwrap();
    let nodes: String = (0..=last).map(|id| format!("node [ id {id} ] ")).collect();
    let edges: String =
        edges.iter().map(|(a, b, ms)| format!("edge [ source {a} target {b} latency {ms} ] ")).collect();
    format!("graph [ directed 1 {nodes}{edges}]")
}

#[test]
fn a_directed_edge_is_not_used_backwards() {
    let ring = directed(&[(0, 1, 30), (1, 2, 30), (2, 0, 5)]);
    let (topology, note) = read(&ring, "FILE", &LatencyOptions::default(), &mut Vec::new()).unwrap();
    assert_eq!(note.unwrap(), "3 directed edges without a reverse, used in one direction only");
    for text in [ring.clone(), topology.to_text()] {
        let (mut routes, warnings) = with_warnings(&text);
        assert_eq!([(0, 2), (2, 0)].map(|(a, b)| routes.route(a, b).unwrap().latency), [ms(60), ms(5)]);
        assert_eq!(warnings, [""; 0]);
    }
    let dead_end = parse(&directed(&[(0, 1, 5), (1, 0, 7), (1, 2, 9)])).unwrap_err().to_string();
    assert!(dead_end.starts_with("vertex 0: cannot be reached from vertex 2"), "{dead_end}");
    let error = parse(&ring.replace("directed 1", "directed 2")).unwrap_err().to_string();
    assert_eq!(error, "line 1: graph: `directed` must be 0 or 1");
}

#[test]
fn arrows_without_a_meaning_are_ignored_with_a_warning() {
    for edges in [&[(0, 1, 5), (0, 2, 7)][..], &[(0, 1, 5), (0, 2, 7), (1, 2, 20)]] {
        let (mut routes, warnings) = with_warnings(&directed(edges));
        assert_eq!(routes.route(2, 1).unwrap().latency, ms(12));
        assert!(
            warnings.len() == 1 && warnings[0].contains("every edge is used in both directions"),
            "{warnings:?}"
        );
        assert!(!parse(&directed(edges)).unwrap().to_text().contains("oneway"));
    }
}

#[test]
fn lengths_become_latencies() {
    // One degree of the equator is 111.2 km, which takes 555 µs.
    let placed = ["lon 0 lat 0", "lon 1 lat 0"];
    for ([a, b], edge, micros, said) in [
        (["", ""], "dist 400", 2000, "`dist` taken as km, at 200 km/ms"),
        (["", ""], "length_m 400000", 2000, ""),
        (["", ""], "distance \"100 mi\"", 804, ""),
        ([placed[0], ""], "length 400", 2000, "`length` taken as km"),
        (placed, "length_km 400", 2000, ""),
        (placed, "dist 111", 555, ""),
        (placed, "dist 400", 555, "its `dist` has no effect without a unit"),
        (placed, "dist 400 latency 7", 7000, "its `dist` has no effect, because the edge has a latency"),
    ] {
        let text = format!("graph [ node [ id 0 {a} ] node [ id 1 {b} ] edge [ source 0 target 1 {edge} ] ]");
        let mut warnings = Vec::new();
        let (_, note) = read(&text, "FILE", &LatencyOptions::default(), &mut warnings).unwrap();
        let all: String = warnings.iter().map(ToString::to_string).chain(note).collect();
        assert!(all.contains(said) && all.is_empty() == said.is_empty(), "{edge}: {all}");
        assert_eq!(routes(&text).route(1, 0).unwrap().latency.as_micros(), micros, "{edge}");
    }
    let error =
        parse("graph [ node [ id 0 ] node [ id 1 ] edge [ source 0 target 1 length \"3 furlongs\" ] ]");
    assert!(error.unwrap_err().to_string().contains("its `length`: `3 furlongs` is not a length"));
}

#[test]
fn an_edge_of_graphml_is_directed_by_any_boolean() {
    for directed in ["true", "1"] {
        let edge = |from, to, ms| {
            format!(
                "<edge source='{from}' target='{to}' directed='{directed}'><data key='l'>{ms}</data></edge>"
            )
        };
        let text = format!(
            "<graphml><key id='l' for='edge' attr.name='latency'/><graph edgedefault='undirected'>\
             <node id='a'/><node id='b'/>{}{}</graph></graphml>",
            edge("a", "b", 2),
            edge("b", "a", 70)
        );
        assert_eq!(routes(&text).route(1, 0).unwrap().latency, ms(70), "{directed}");
    }
}

#[test]
fn the_written_text_of_a_graph_has_the_same_links() {
    let text = "graph [ node [ id 5 lon 7.45 lat 46.95 ] node [ id 2 lon 7.69 lat 45.07 ] node [ id 9 lon 9 lat 45 ]\n\
                edge [ source 5 target 2 bandwidth_bps 1234567 loss 0.013 ] edge [ source 9 target 2 rtt 7 queue 5 ] ]";
    let (read, again) = (graph(text), graph(&parse(text).unwrap().to_text()));
    assert_eq!((again.links(), again.sites()), (read.links(), read.sites()));
}

mod hostile {
    use proptest::prelude::*;

    use super::parse;

    proptest! {
        /// Any file gives an error of one line or a topology, never a panic.
        #[test]
        #[ignore = "full tier: runs in real time"]
        fn no_text_panics(text in "(<topology>|<vertices>|<edges>|<graphml>|<graph>|<node id='1'/>|<edge |/>|[0-9,. \n]|-1|nan|</)*") {
            if let Err(error) = parse(&text) {
                prop_assert!(!error.to_string().contains('\n'));
            }
        }
    }
}
