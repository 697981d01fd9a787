use std::time::Duration;

use splay_model::topology::{Matrix, Routes};

use super::*;
use splay_model::quantity::duration;

pub(super) fn read(text: &str) -> Result<Topology, TopologyError> {
    parse(text, &mut Vec::new())
}

fn graph(text: &str) -> Graph {
    match read(text).unwrap() {
        Topology::Graph(graph) => graph,
        Topology::Matrix(_) => panic!("a matrix"),
    }
}

fn routes(text: &str) -> Routes {
    Routes::new(graph(text))
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The topology, and the warnings as users see them.
fn with_warnings(text: &str) -> (Routes, Vec<String>) {
    let mut warnings = Vec::new();
    let Topology::Graph(graph) = parse(text, &mut warnings).unwrap() else { panic!("a matrix") };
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
    let error = read(&wrong).unwrap_err().to_string();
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
        let error = read(&text.replace(value, "125 MBPS")).unwrap_err().to_string();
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
    assert_eq!(routes.graph().places(), [0, 2]);
    // Geneva to Zurich, 224 km: 1.12 ms of fibre.
    let zoo = r#"<graphml><key id="x" for="node" attr.name="Longitude"/><key id="y" for="node" attr.name="Latitude"/>
      <graph edgedefault="undirected"><node id="0"><data key="x">6.147</data><data key="y">46.202</data></node>
      <node id="1"><data key="x">8.541</data><data key="y">47.374</data></node>
      <edge source="0" target="1"/></graph></graphml>"#;
    let latency = Routes::new(graph(zoo)).route(0, 1).unwrap().latency.as_secs_f64();
    assert!((latency / 1.12e-3 - 1.0).abs() < 0.01, "{latency}");
    let bad = zoo.replace("target=\"1\"", "target=\"7\"");
    let error = read(&bad).unwrap_err().to_string();
    assert_eq!(error, "line 4: <edge source=\"0\">: `target` is `7`, which is no node");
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
    for (name, reported) in
        [("bandwidth", "its `bandwidth` has no effect without a unit"), ("jitter", "its `jitter` has no")]
    {
        let (loss, rate, warnings) = edge(name, "10");
        assert!(
            (loss, rate, warnings.len()) == (0.0, None, 1) && warnings[0].contains(reported),
            "{warnings:?}"
        );
    }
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
            "line 2: edge 1 2: `target` is `2`, which is no node",
        ),
    ] {
        let error = read(bad).unwrap_err().to_string();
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
fn groups_of_yed_are_no_places() {
    let text = r#"<graphml><key id="l" for="edge" attr.name="latency"><default>9</default></key><key id="g" for="node"/>
      <graph edgedefault="directed"><node id="a"><data key="g"><y><NodeLabel>Oslo</NodeLabel></y></data></node>
      <node id="group"><graph edgedefault="directed"><node id="group::b"/></graph></node>
      <edge source="a" target="group::b"/></graph></graphml>"#;
    let (mut routes, warnings) = with_warnings(text);
    assert_eq!((routes.graph().places().len(), routes.graph().vertices()[0].name.as_str()), (2, "Oslo"));
    assert_eq!((routes.route(0, 1).unwrap().latency, warnings), (ms(9), vec![]));
}

fn matrix(text: &str) -> Matrix {
    match read(text).unwrap() {
        Topology::Matrix(matrix) => matrix,
        Topology::Graph(_) => panic!("a graph"),
    }
}

#[test]
fn matrices_of_both_forms() {
    let square = matrix("# measured\n0,10,20.5\n11,0,nan\n21,-1,0\n".replace("-1", "30").as_str());
    assert_eq!((square.latency(0, 1), square.latency(1, 0)), (ms(10), ms(11)));
    assert_eq!(square.latency(1, 2), ms(30), "taken from the other direction");
    let triples = matrix("# rtt\n# unit us\n1 2 30000\n1 3 40000\n3 2 50000\n");
    assert_eq!(triples.places(), 3);
    assert_eq!((triples.latency(0, 1), triples.latency(1, 2)), (ms(15), ms(25)));
    let cases = [
        ("0,1\n1,x\n", "line 2: row 2, column 2: `x` is not a number"),
        ("0,1\n1\n", "line 2: row 2: has 1 values where the first row has 2"),
        ("0,1\n", "latency matrix: has 1 rows of 2 values"),
        ("1 2 3\n1 2\n", "line 2: row: has 2 fields"),
        ("1 2 3\n3 3 0\n", "latency matrix: neither direction between places 1 and 3"),
        ("", "file: is empty"),
        ("# rtt\n", "latency matrix: has no line"),
    ];
    for (text, reported) in cases {
        let error = read(text).unwrap_err().to_string();
        assert!(error.starts_with(reported), "{text:?}: {error}");
    }
}

#[test]
fn matrices_as_programs_write_them() {
    // Three places: 4 ms between the first two, 6 between the first and the last, 5.5 between the others.
    let cases = [
        ("pandas", ",0,1,2\n0,0.0,4.0,6.0\n1,4.0,0.0,5.5\n2,6.0,5.5,0.0\n"),
        ("names", ",Oslo,Rome,Bern\nOslo,0,4,6\nRome,4,0,5.5\nBern,6,5.5,0\n"),
        ("quoted names", "\"\",\"a,b\",\"c\",\"d\"\n\"a,b\",0,4,6\n\"c\",4,0,5.5\n\"d\",6,5.5,0\n"),
        ("R", "Oslo Rome Bern\nOslo 0 4 6\nRome 4 0 5.5\nBern 6 5.5 0\n"),
        ("heading only", "Oslo;Rome;Bern\n0;4;6\n4;0;5,5\n6;5,5;0\n"),
        ("labels only", "Oslo\t0\t4\t6\nRome\t4\t0\t5.5\nBern\t6\t5.5\t0\n"),
        ("numbered heading", "0,1,2\n0,4,6\n4,0,5.5\n6,5.5,0\n"),
        ("decimal commas", "0 4 6\n4 0 5,5\n6 5,5 0\n"),
        ("lower triangle", "0\n4,0\n6,5.5,0\n"),
        ("upper triangle", "0;4;6\n0;5,5\n0\n"),
        ("no diagonal", "4\n6,5.5\n"),
        ("named triangle", ",x,y,z\nx,0\ny,4,0\nz,6,5.5,0\n"),
        ("zeros below", "0,4,6\n0,0,5.5\n0,0,0\n"),
        ("separators at the ends", "0,4,6,\n4,0,5.5,\n6,5.5,0,\n,,,\n"),
        ("missing", "0,4,N/A\n-,0,\n6,5.5,0\n"),
        ("pairs", "1,2,4\n1,3,6\n2,3,5.5\n"),
        ("pairs of names", "oslo rome 4\noslo bern 6\nrome bern 5.5\n"),
        ("heading of pairs", "src dst ms\n1 2 4\n1 3 6\n2 3 5.5\n"),
        ("columns in another order", ",latency_us,from,to\n0,4000,a,b\n1,6000,a,c\n2,5500,b,c\n"),
        ("round trips", "from,to,rtt (ms)\na,b,8\na,c,12\nb,c,11\n"),
        ("p2psim", "topology E2EGraph 3\nnode 1\nnode 2\nnode 3\n1,2 4000\n1,3 6000\n2,3 5500\n"),
        ("unit", "# Unit: us\n0,4000,6000\n4000,0,5500\n6000,5500,0\n"),
        (
            "comment",
            "\u{feff}# Round-trip times in microseconds\n0,8000,12000\n8000,0,11000\n12000,11000,0\n",
        ),
    ];
    for (name, text) in cases {
        let mut warnings = Vec::new();
        let matrix = matrix::parse(text, &mut warnings).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!((matrix.places(), warnings), (3, vec![]), "{name}");
        let found =
            [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)].map(|(from, to)| matrix.latency(from, to));
        assert_eq!(found, [4000, 4000, 6000, 6000, 5500, 5500].map(Duration::from_micros), "{name}");
    }
    assert_eq!(matrix(cases[1].1).name(2), "Bern");
}

#[test]
fn doubtful_matrices_are_named() {
    for (text, reported) in [
        ("# unit: parsec\n0,1\n1,0", "line 1: unit: `parsec` is not a unit of time"),
        (",a,b\nb,0,1\na,1,0", "line 1: heading: has column `a` where the rows have `b`"),
        (",40,50\n40,0,9\n50,9,0", "line 1: first line: may have names or values"),
        ("about 0,20.5,30.25\n20.5,0,41\n30.25,41,0", "line 1: row 1, column 1: `about 0` is not a number"),
        ("hello world\n", "line 1: latency matrix: is neither a row"),
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.starts_with(reported), "{text}: {error}");
    }
    let mut warnings = Vec::new();
    matrix::parse("# RTTs that we measured in Oslo\n0,1\n1,0", &mut warnings).unwrap();
    assert_eq!(warnings.len(), 1);
    assert!(
        warnings[0].to_string().starts_with("line 1: comment `RTTs that we measured in Oslo`: has no effect")
    );
}

mod hostile {
    use proptest::prelude::*;

    use super::read;

    proptest! {
        /// Any file gives an error of one line or a topology, never a panic.
        #[test]
        fn no_text_panics(text in "(<topology>|<vertices>|<edges>|<graphml>|<graph>|<node id='1'/>|<edge |/>|[0-9,. \n]|-1|nan|</)*") {
            if let Err(error) = read(&text) {
                prop_assert!(!error.to_string().contains('\n'));
            }
        }
    }
}
