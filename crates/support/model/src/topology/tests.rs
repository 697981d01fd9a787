use super::*;
use crate::quantity::duration;
use crate::seed::Seed;
use crate::seed::SplitMix64;

const MODELNET: &str = r#"<?xml version="1.0"?>
<topology>
  <vertices>
    <vertex int_idx="1" role="virtnode" int_vn="1"/>
    <vertex int_idx="2" role="virtnode" int_vn="2"/>
    <vertex int_idx="3" role="gateway" int_vn="3"/>
  </vertices>
  <edges>
    <edge int_idx="1" int_src="1" int_dst="3" specs="client-stub" int_delayms="5"/>
    <edge int_idx="2" int_src="2" int_dst="3" specs="client-stub"/>
    <edge int_idx="3" int_src="3" int_dst="2" specs="client-stub" int_delayms="7" dbl_kbps="768"/>
  </edges>
  <specs>
    <client-stub dbl_plr="0.1" dbl_kbps="1024" int_delayms="50" int_qlen="10"/>
  </specs>
</topology>"#;

fn graph(text: &str) -> Graph {
    match Topology::parse(text).unwrap() {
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

#[test]
fn edges_override_specs_and_get_reverses() {
    let mut routes = routes(MODELNET);
    let [one, two] = routes.graph().sites() else { panic!("two sites") };
    let (one, two) = (*one, *two);
    let there = routes.route(one, two).unwrap();
    assert_eq!((there.latency, there.bandwidth_bps), (ms(12), Some(768_000)));
    assert!((there.loss - 0.19).abs() < 1e-12, "{}", there.loss);
    assert_eq!(there.queue_packets, Some(10));
    // Back: the spec's 50 ms, then the missing reverse of edge 1 with its 5.
    assert_eq!(routes.route(two, one).unwrap().latency, ms(55));
    assert!(routes.route(one, one).unwrap().links.is_empty());
}

#[test]
fn virtual_nodes_count_from_zero_or_one() {
    let zero = MODELNET.replace("int_vn=\"1\"", "int_vn=\"0\"").replace("int_vn=\"2\"", "int_vn=\"1\"");
    assert_eq!(graph(&zero).sites(), graph(MODELNET).sites());
    // Positions are in the order of the numbers, not in that of the file.
    let turned = MODELNET.replace("\"virtnode\" int_vn=\"1\"", "\"virtnode\" int_vn=\"x\"");
    let turned = turned.replace("int_vn=\"2\"", "int_vn=\"1\"").replace("int_vn=\"x\"", "int_vn=\"2\"");
    assert_eq!(graph(&turned).sites(), [1, 0]);
}

#[test]
fn errors_tell_line_and_element() {
    let cases = [
        (
            "int_dst=\"3\" specs=\"client-stub\" int_delayms=\"5\"",
            "int_dst=\"9\"",
            "line 9: <edge int_idx=\"1\">: `int_dst` is 9",
        ),
        (
            "specs=\"client-stub\"/>",
            "specs=\"nothing\"/>",
            "line 10: <edge int_idx=\"2\">: no spec is called `nothing`",
        ),
        (
            "int_delayms=\"7\"",
            "int_delayms=\"soon\"",
            "line 11: <edge int_idx=\"3\">: `int_delayms` is `soon`",
        ),
        ("int_delayms=\"7\"", "int_delayms=\"-7\"", "line 11: <edge int_idx=\"3\">: `int_delayms` is `-7`"),
        (
            "dbl_plr=\"0.1\"",
            "dbl_plr=\"1.1\"",
            "line 14: <client-stub dbl_plr=\"1.1\">: `dbl_plr` is more than 1",
        ),
        ("int_vn=\"2\"", "int_vn=\"1\"", "line 5: <vertex int_idx=\"2\">: another virtnode"),
        ("int_idx=\"2\" role", "int_idx=\"1\" role", "line 5: <vertex int_idx=\"1\">: another vertex"),
        ("int_delayms=\"7\"", "int_oneway=\"yes\"", "line 11: <edge int_idx=\"3\">: `int_oneway` is `yes`"),
        (
            "int_vn=\"2\"",
            "int_vn='2' dbl_plr_within='2'",
            "line 5: <vertex int_idx=\"2\">: `dbl_plr_within` is more",
        ),
        ("int_vn=\"3\"", "dbl_kbps_up='8'", "line 6: <vertex int_idx=\"3\">: only a virtnode"),
        ("<edges>", "<edges ties='luck'>", "line 8: <edges ties=\"luck\">: `ties` is `luck`"),
        ("<specs>", "<specs", "line "),
    ];
    for (good, bad, reported) in cases {
        assert!(MODELNET.contains(good), "{good}");
        let error = Topology::parse(&MODELNET.replacen(good, bad, 1)).unwrap_err().to_string();
        assert!(error.starts_with(reported), "{bad}: {error}");
        assert!(!error.contains('\n'), "{error}");
    }
}

/// The topology, and the warnings as users see them.
fn with_warnings(text: &str) -> (Routes, Vec<String>) {
    let mut warnings = Vec::new();
    let graph = Graph::from_modelnet(text, &mut warnings).unwrap();
    (Routes::new(graph), warnings.iter().map(ToString::to_string).collect())
}

#[test]
fn modelnet_files_are_read_as_by_the_original() {
    let (mut routes, warnings) =
        with_warnings(&MODELNET.replace("int_src=\"3\" int_dst=\"2\"", "int_src=\"2\" int_dst=\"3\""));
    // The last of two edges counts: 7 ms instead of 50.
    assert_eq!(routes.route(1, 0).unwrap().latency, ms(12));
    let reported = "line 11: <edge int_idx=\"3\">: replaces the edge in line 10 between the same vertices";
    assert_eq!(warnings, [reported]);
    let (_, warnings) = with_warnings(&MODELNET.replace("gateway", "router"));
    assert_eq!(
        warnings,
        ["line 6: <vertex int_idx=\"3\">: its role `router` is not virtnode: it is a router"]
    );
    let (routes, warnings) = with_warnings(
        &MODELNET
            .replace("gateway", "stub")
            .replace("</edges>", "<edge int_src=\"1\" int_dst=\"1\"/></edges>"),
    );
    assert_eq!((routes.graph().links().len(), warnings), (4, vec![]));
}

#[test]
fn modelnet_files_lose_machines() {
    let text = r#"<topology><vertices>
        <vertex int_idx="1" role="virtnode" int_vn="1"/>
        <vertex int_idx="3" role="virtnode" int_vn="3"/>
        <vertex int_idx="4" role="virtnode" int_vn="4"/></vertices><edges>
        <edge int_idx="1" int_src="1" int_dst="2" int_delayms="12"/>
        <edge int_idx="2" int_src="1" int_dst="3" int_delayms="31"/>
        <edge int_idx="3" int_src="2" int_dst="4" int_delayms="11"/>
        <edge int_idx="4" int_src="1" int_dst="4" int_delayms="18"/></edges></topology>"#;
    let (mut routes, warnings) = with_warnings(text);
    assert_eq!(routes.graph().sites(), [0, 1, 2]);
    assert_eq!(routes.route(0, 2).unwrap().latency, ms(18));
    let expected = "line 5: <edge int_idx=\"1\">: `int_dst` is 2, but no vertex has that int_idx (2 such edges have no effect)";
    assert_eq!(warnings, [expected]);
}

#[test]
fn unconnected_sites_are_errors() {
    let cut = MODELNET.replace("<edge int_idx=\"2\" int_src=\"2\" int_dst=\"3\" specs=\"client-stub\"/>", "");
    let cut = cut.replace("<edge int_idx=\"3\" int_src=\"3\" int_dst=\"2\" specs=\"client-stub\" int_delayms=\"7\" dbl_kbps=\"768\"/>", "");
    assert_eq!(
        Topology::parse(&cut).unwrap_err().to_string(),
        "vertex 2: cannot be reached from the first site"
    );
}

/// A graph with trees, cycles, separate parts, and many routes of equal delay.
fn random_graph(seed: u64) -> Graph {
    let (vertices, links, sites) = random_parts(seed);
    Graph::new(vertices, links, sites).unwrap()
}

/// The same, but a random share of the links is one-way, and links have different losses.
fn random_directed_graph(seed: u64) -> Graph {
    let (vertices, mut links, sites) = random_parts(seed);
    let mut random = SplitMix64::new(!seed);
    let two_way: Vec<bool> = vertices.iter().map(|_| random.below(4) < seed as u32 % 5).collect();
    for link in &mut links {
        link.loss = [0.0, 0.0, 0.001, 0.01, 0.3][random.below(5) as usize];
    }
    Graph::build(vertices, links, sites, |link| two_way[link.from as usize]).unwrap()
}

fn random_parts(seed: u64) -> (Vec<Vertex>, Vec<Link>, Vec<u32>) {
    let mut random = SplitMix64::new(seed);
    let count = 2 + random.below(24);
    let vertex = |number: u32| Vertex { name: number.to_string(), role: Role::Host, at: None };
    let mut links = BTreeMap::new();
    for _ in 0..count + random.below(count) {
        let (from, to, latency) = (random.below(count), random.below(count), ms(random.below_u64(3)));
        let link = Link { from, to, latency, bandwidth_bps: None, loss: 0.0, queue_packets: None };
        links.extend((from != to).then_some(((from, to), link)));
    }
    ((0..count).map(vertex).collect(), links.into_values().collect(), (0..count).collect())
}

/// The least delay between all vertices, and then the fewest links.
fn distances(graph: &Graph) -> Vec<Vec<Option<(Duration, u32)>>> {
    floyd_warshall(graph, |_| 1, |a, b| a + b)
}

/// The least delay between all vertices, and then the least second cost.
fn floyd_warshall<T: Copy + Default + PartialOrd>(
    graph: &Graph,
    cost: fn(&Link) -> T,
    add: fn(T, T) -> T,
) -> Vec<Vec<Option<(Duration, T)>>> {
    let count = graph.vertices().len();
    let mut best = vec![vec![None; count]; count];
    (0..count).for_each(|vertex| best[vertex][vertex] = Some((Duration::ZERO, T::default())));
    for link in graph.links() {
        best[link.from as usize][link.to as usize] = Some((link.latency, cost(link)));
    }
    for middle in 0..count {
        for from in 0..count {
            for to in 0..count {
                let Some((a, b)) = best[from][middle].zip(best[middle][to]) else { continue };
                let through = (a.0 + b.0, add(a.1, b.1));
                if best[from][to].is_none_or(|known| through < known) {
                    best[from][to] = Some(through);
                }
            }
        }
    }
    best
}

#[test]
fn flows_take_all_the_shortest_routes_and_no_other() {
    let mut tied = 0;
    for seed in 0..12 {
        let graph = if seed % 2 == 0 { random_graph(seed) } else { random_directed_graph(seed) };
        let (mut routes, random) = (Routes::new(graph.clone()), &mut SplitMix64::new(seed));
        for (from, best) in distances(&graph).iter().enumerate() {
            let mut reached: Vec<usize> = (0..best.len()).filter(|to| best[*to].is_some()).collect();
            reached.sort_by_key(|to| best[*to]);
            let mut counts = vec![0_usize; best.len()];
            counts[from] = 1;
            for &to in &reached[1..] {
                let extended = |link: &Link| {
                    best[link.from as usize].map(|(delay, hops)| (delay + link.latency, hops + 1))
                };
                let last_links =
                    graph.links().iter().filter(|link| link.to as usize == to && extended(link) == best[to]);
                counts[to] = last_links.map(|link| counts[link.from as usize]).sum();
                let usual = routes.route(from as u32, to as u32).unwrap();
                assert_eq!(usual.has_equals, counts[to] > 1, "seed {seed}: {from} to {to}");
                if (2..5).contains(&counts[to]) {
                    let taken =
                        (0..150).map(|_| routes.random_route(from as u32, to as u32, random).unwrap());
                    let taken = taken.inspect(|route| {
                        assert_eq!((route.latency, route.links.len()), (usual.latency, usual.links.len()))
                    });
                    let taken: std::collections::BTreeSet<_> = taken.map(|route| route.links).collect();
                    assert_eq!(taken.len(), counts[to], "seed {seed}: {from} to {to}");
                    tied += 1;
                }
            }
        }
    }
    assert!(tied > 20, "{tied}");
}

#[test]
#[ignore = "full tier: slow"]
fn routes_are_the_shortest_and_break_ties_by_one_rule() {
    for seed in 0..300 {
        let graph = if seed % 2 == 0 { random_graph(seed) } else { random_directed_graph(seed) };
        let mut routes = Routes::with_sources(graph.clone(), 3);
        for (from, best) in distances(&graph).iter().enumerate() {
            for to in 0..best.len() {
                // Backwards from the destination: the neighbour that is nearest to the source, then the lowest.
                let (mut expected, mut at) = (Vec::new(), to);
                while at != from && best[at].is_some() {
                    let before = |link: &Link| best[link.from as usize];
                    let is_on_a_route = |link: &Link| {
                        link.to as usize == at
                            && before(link).map(|(delay, hops)| (delay + link.latency, hops + 1)) == best[at]
                    };
                    let candidates = (0..).zip(graph.links()).filter(|(_, link)| is_on_a_route(link));
                    let (number, link) =
                        candidates.min_by_key(|(_, link)| (before(link), link.from)).unwrap();
                    expected.insert(0, number);
                    at = link.from as usize;
                }
                let found = routes.route(from as u32, to as u32).map(|route| (route.latency, route.links));
                let alone = Routes::new(graph.clone()).route(from as u32, to as u32);
                assert_eq!(alone.map(|route| (route.latency, route.links)), found, "seed {seed}");
                assert_eq!(
                    found,
                    best[to].map(|(delay, _)| (delay, expected)),
                    "seed {seed}: {from} to {to}"
                );
            }
            assert!(routes.remembered() <= 3);
        }
    }
}

#[test]
fn ties_can_go_to_the_route_with_the_least_loss() {
    let mut changed = 0;
    for seed in 0..100 {
        let graph = random_directed_graph(seed);
        let best = floyd_warshall(&graph, |link| link.loss, |a, b| 1.0 - (1.0 - a) * (1.0 - b));
        let mut by_links = Routes::new(graph.clone());
        let mut by_loss = Routes::new(graph.with_tie_break(TieBreak::LeastLoss));
        for (from, best) in (0..).zip(best) {
            for (to, best) in (0..).zip(best) {
                let route = by_loss.route(from, to);
                assert_eq!(route.is_some(), best.is_some(), "seed {seed}: {from} to {to}");
                let Some((route, (latency, loss))) = route.zip(best) else { continue };
                assert!(
                    route.latency == latency && (route.loss - loss).abs() < 1e-6,
                    "seed {seed}: {from} to {to}"
                );
                changed += usize::from(by_links.route(from, to).unwrap().loss > loss + 1e-6);
            }
        }
    }
    assert!(changed > 0, "no graph had a tie");
}

#[test]
fn every_site_must_reach_every_other() {
    let mut verdicts = [0; 2];
    for seed in 0..200 {
        let graph = Graph { sites: vec![0, 1], ..random_directed_graph(seed) };
        let best = distances(&graph);
        let expected =
            [[0, 1], [1, 0]].into_iter().find(|&[from, to]| best[from as usize][to as usize].is_none());
        assert_eq!(graph.unreachable(), expected, "seed {seed}");
        verdicts[usize::from(expected.is_some())] += 1;
    }
    assert!(verdicts.iter().all(|&count| count > 20), "{verdicts:?}");
    let one_way = MODELNET.replace("int_delayms=\"5\"", "int_oneway=\"1\"");
    let error = Topology::parse(&one_way).unwrap_err().to_string();
    assert!(
        error.starts_with("vertex 1: cannot be reached from vertex 2. Directed edges are one-way"),
        "{error}"
    );
}

#[test]
fn modelnet_text_preserves_the_extensions() {
    for seed in 0..50 {
        let mut random = SplitMix64::new(seed);
        let graph = random_directed_graph(seed);
        let mut site = |&vertex: &u32| {
            let latency_within = (random.below(2) == 0).then(|| ms(random.below_u64(3)));
            let loss_within = f64::from(random.below(3)) / 7.0;
            let host_bandwidth_bps =
                [(); 2].map(|()| (random.below(2) == 0).then(|| 1 + random.below_u64(1 << 40)));
            (vertex, SiteProperties { latency_within, loss_within, host_bandwidth_bps })
        };
        let properties = graph.sites().iter().map(&mut site).collect();
        let tie_break = [TieBreak::FewestLinks, TieBreak::LeastLoss][seed as usize % 2];
        let graph = graph.with_site_properties(properties).with_tie_break(tie_break);
        let again = Graph::from_modelnet(&graph.to_modelnet(), &mut Vec::new()).unwrap();
        assert_eq!(Graph { vertices: graph.vertices.clone(), ..again }, graph, "seed {seed}");
    }
}

#[test]
fn only_topologies_that_need_extensions_use_them() {
    let text = r#"<?xml version="1.0" encoding="UTF-8"?>
<topology>
<vertices>
  <vertex int_idx="1" role="virtnode" int_vn="1"/>
  <vertex int_idx="2" role="virtnode" int_vn="2"/>
  <vertex int_idx="3" role="gateway"/>
</vertices>
<edges>
  <edge int_idx="1" int_src="1" int_dst="2" specs="client-client" int_delayms="5" dbl_kbps="8" dbl_plr="0.1"/>
  <edge int_idx="2" int_src="2" int_dst="3" specs="client-stub" int_delayms="7"/>
  <edge int_idx="3" int_src="2" int_dst="1" specs="client-client" int_delayms="6"/>
  <edge int_idx="4" int_src="3" int_dst="2" specs="client-stub" int_delayms="7"/>
  <edge int_idx="5" int_src="2" int_dst="2" specs="client-client" int_delayms="0"/>
</edges>
<specs>
  <client-client/>
  <client-stub/>
  <stub-stub/>
</specs>
</topology>
"#;
    let plain = Topology::parse(text).unwrap();
    assert_eq!(plain.to_text(), text);
    let with = |old: &str, new: &str| {
        let topology = Topology::parse(&text.replace(old, new)).unwrap();
        assert_ne!(topology.to_text(), text, "{new}");
        topology
    };
    with("<edges>", "<edges ties='loss'>");
    with("</edges>", "<edge int_src='1' int_dst='3' int_delayms='1' int_oneway='1'/></edges>");
    let limited = with("int_vn=\"2\"", "int_vn='2' dbl_kbps_down='1.5'");
    assert_eq!([0, 1].map(|site| limited.host_bandwidth(site)), [[None, None], [None, Some(1500)]]);
    let mut paths = PathTable::new(with("int_vn=\"2\"", "int_vn='2' dbl_plr_within='0.25'").into());
    assert_eq!([0, 1].map(|site| paths.between(site, site).loss), [0.0, 0.25]);

    // The loss of a self-loop has never had an effect in this format.
    let lossy_loop = text.replace("int_delayms=\"0\"", "int_delayms='0' dbl_plr='0.5'");
    assert_eq!(Topology::parse(&lossy_loop).unwrap(), plain);
    assert!(with_warnings(&lossy_loop).1[0].contains("its `dbl_plr` has no effect"));
}

#[test]
fn hosts_of_one_router_share_its_routes() {
    for (text, searches) in [("star", 0), ("dumbbell", 0), ("regions:regions=4", 4)] {
        let graph = text.parse::<Generator>().unwrap().generate(40, Seed::new(1)).unwrap();
        let hosts = graph.sites().to_vec();
        let mut routes = Routes::new(graph);
        for &from in &hosts {
            assert!(hosts.iter().all(|&to| routes.route(from, to).is_some()));
        }
        assert_eq!(routes.computed(), searches, "{text}");
    }
}

#[test]
fn generators_follow_their_parameters() {
    for (text, sites, vertices) in [
        ("star", 9, 10),
        ("dumbbell:n=5", 5, 7),
        ("transit-stub:n=40,transits=3,transit-size=2,stubs=2,stub-size=3", 40, 40 + 3 * 2 * 7),
        ("scale-free:n=30,m=3", 30, 60),
        ("regions:regions=4", 9, 13),
    ] {
        let made: Generator = text.parse().unwrap();
        let graph = made.generate(9, Seed::new(3)).unwrap();
        assert_eq!((graph.sites().len(), graph.vertices().len()), (sites, vertices), "{text}");
        assert_eq!(graph.unreachable(), None, "{text}");
        assert_eq!(graph, made.generate(9, Seed::new(3)).unwrap(), "{text}");
        // The written text is parsed into the same graph, except for names and coordinates.
        let again = self::graph(&graph.to_modelnet());
        assert_eq!((again.links(), again.sites()), (graph.links(), graph.sites()), "{text}");
    }
    let seeded = |seed| "scale-free:n=30".parse::<Generator>().unwrap().generate(1, seed).unwrap();
    assert_ne!(seeded(Seed::new(1)), seeded(Seed::new(2)));
}

#[test]
fn scale_free_graphs_have_hubs() {
    let graph = "scale-free:n=2000,m=2".parse::<Generator>().unwrap().generate(1, Seed::new(1)).unwrap();
    let mut degrees: Vec<usize> = (0..2000).map(|router| graph.leaving(router).len() - 1).collect();
    degrees.sort_unstable();
    // Of 2 (n - 2) + 1 links each counts twice: 4 per router on average. In a random graph of that mean
    // (Poisson) no router would have more than about 15 links; the greatest degree here is about m sqrt(n) =
    // 89.
    assert_eq!(degrees.iter().sum::<usize>(), 2 * (2 * (2000 - 2) + 1));
    assert!(degrees[1999] > 45, "{}", degrees[1999]);
    assert!(degrees[0] >= 1 && degrees[1000] <= 3, "half of all have few");
}

#[test]
fn regions_are_as_far_apart_as_documented() {
    for a in 0..REGIONS.len() {
        for b in 0..REGIONS.len() {
            for over in 0..REGIONS.len() {
                let detour = region_rtt_ms(a, over) + region_rtt_ms(over, b);
                assert!(region_rtt_ms(a, b) <= detour, "{a} {b} over {over}");
            }
        }
    }
    let graph = "regions".parse::<Generator>().unwrap().generate(16, Seed::new(1)).unwrap();
    let sites = graph.sites().to_vec();
    let mut routes = Routes::new(graph);
    // us-east to eu-west: 68 ms for a round trip, and four times a quarter of a millisecond.
    let (there, back) =
        (routes.route(sites[0], sites[2]).unwrap(), routes.route(sites[2], sites[0]).unwrap());
    assert_eq!(there.latency + back.latency, ms(69));
    assert_eq!(routes.route(sites[0], sites[8]).unwrap().latency, duration("500us").unwrap());
}

#[test]
fn bad_generators_are_errors() {
    let cases = [
        ("ring", "topology `ring`: is not one of star, dumbbell"),
        ("star:n", "star: `n`: is not of the form KEY=VALUE"),
        ("star:n=0", "star: n: `0` is not a positive whole number"),
        ("star:m=2", "star: m: is not one of n, latency"),
        ("star:latency=fast", "star: latency: `fast` is not a duration"),
        ("regions:regions=9", "regions: regions: there are only 8"),
    ];
    for (text, reported) in cases {
        let error = text.parse::<Generator>().unwrap_err().to_string();
        assert!(error.starts_with(reported), "{text}: {error}");
    }
    assert!("scale-free:n=9000000".parse::<Generator>().unwrap().generate(1, Seed::new(1)).is_err());
}
