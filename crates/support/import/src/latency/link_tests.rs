//! Lists of links, and lists with lengths instead of latencies.

use std::time::Duration;

use splay_model::topology::{NetworkPath, PathTable, Topology};

use super::LatencyOptions;

struct Read {
    topology: Topology,
    note: String,
    warnings: Vec<String>,
}

impl Read {
    fn with(text: &str, options: &LatencyOptions) -> Read {
        let mut warnings = Vec::new();
        let read = crate::topology::read(text, "t.csv", options, &mut warnings);
        let (topology, note) = read.unwrap_or_else(|error| panic!("{error}: {text}"));
        assert_eq!(Topology::parse(&topology.to_text()).unwrap().to_text(), topology.to_text());
        Read { topology, note: note.unwrap(), warnings: warnings.iter().map(ToString::to_string).collect() }
    }

    fn of(text: &str) -> Read {
        Read::with(text, &LatencyOptions::default())
    }

    fn path(&self, from: usize, to: usize) -> NetworkPath {
        PathTable::new(self.topology.clone().into()).between(from, to)
    }

    fn micros(&self, from: usize, to: usize) -> u128 {
        self.path(from, to).latency.as_micros()
    }
}

#[test]
fn programs_write_links_in_their_ways() {
    // A chain of four sites, with links of 12, 5 and 212.3 ms.
    for (name, text) in [
        (
            "Rocketfuel",
            "San+Jose,+CA1 Reno,+NV2 12\nReno,+NV2 San+Jose,+CA1 12\nReno,+NV2 London3 5\nLondon3 Reno,+NV2 5\n\
             London3 Perth,+Australia4 212.3\nPerth,+Australia4 London3 212.3\n",
        ),
        ("commas in all names", "a,x b,x 12\nb,x c,y 5\nc,y d,z 212.3\n"),
        ("a header above them", "from to ms\na,x b,x 12\nb,x c,y 5\nc,y d,z 212.3\n"),
        ("NetworkX", "0 1 12.0\n1 2 5.0\n2 3 212.3\n"),
        ("addresses", "10.0.1.11 10.0.11.1 12\n10.0.11.1 10.0.0.3 5\n10.0.0.3 10.0.0.4 212.3\n"),
        ("spaces in names", "site 1,site 2,12\nsite 2,site 3,5\nsite 3,site 4,212.3\n"),
        ("decimal commas", "u;v;delay_us\na;b;12000\nc;b;5000\nc;d;212300,0\n"),
        (
            "Gephi",
            "Source,Target,Type,Id,Weight\na,b,Undirected,0,12\nb,c,Undirected,1,5\nc,d,Undirected,2,212.3\n",
        ),
        ("as many rows as columns", "n1,n2,ms,mbps\n1,2,12,10\n2,1,12,10\n2,3,5,10\n3,4,212.3,10\n"),
        (
            "Mininet",
            "src,dst,delay,bw,loss\nh1,s1,12ms,10Mbps,1%\ns1,s2,5ms,1Gbps,0%\ns2,h2,212.3ms,1Gbps,0%\n",
        ),
        ("kilometres", "from,to,distance_km\na,b,2400\nb,c,1000\nc,d,42460\n"),
        ("metres", "from,to,length (m)\na,b,2400000\nb,c,1000000\nc,d,42460000\n"),
        ("lengths with units", "from,to,length\na,b,2400 km\nb,c,1000000 m\nc,d,42460km\n"),
        ("times as distances", "from,to,distance\na,b,12 ms\nb,c,5 ms\nc,d,212.3 ms\n"),
        ("a length for one link", "from,to,ms,km\na,b,12,\nb,c,,1000\nc,d,212.3,\n"),
    ] {
        let read = Read::of(text);
        assert_eq!((read.topology.sites(), &read.warnings), (4, &vec![]), "{name}");
        assert_eq!(
            [read.path(0, 3).latency, read.path(3, 0).latency],
            [Duration::from_micros(229_300); 2],
            "{name}"
        );
        assert!(
            read.note.contains("read as links, because not every pair has a row"),
            "{name}: {}",
            read.note
        );
    }
}

#[test]
fn links_have_bandwidth_loss_and_directions() {
    let read = Read::of(
        "node1,node2,latency_ms,Bandwidth (Mbit/s),loss %,jitter\n\
         a,b,10,100,10,1\nb,a,30,20,0,1\nb,c,5,,0.5,1\nc,c,2,,25,1\n",
    );
    let [there, back] = [read.path(0, 2), read.path(2, 0)];
    assert_eq!(
        (read.micros(0, 2), there.links[0].bits_per_second, there.links.len()),
        (15_000, 100_000_000, 1)
    );
    assert_eq!((read.micros(2, 0), back.links[0].bits_per_second), (35_000, 20_000_000));
    assert!((there.loss - (1.0 - 0.9 * 0.995)).abs() < 1e-12 && (back.loss - 0.005).abs() < 1e-12);
    assert_eq!((read.micros(2, 2), read.topology.loss_within(2)), (2000, 0.25));
    assert!(read.note.ends_with("1 row used in both directions; not used: `jitter`"), "{}", read.note);
    assert_eq!(read.warnings, [""; 0]);

    let ring = Read::of(
        "Source,Target,Type,Weight\na,b,Directed,1\nb,c,Directed,2\nc,d,Directed,3\nd,a,Directed,4\n",
    );
    assert_eq!([ring.micros(0, 1), ring.micros(1, 0)], [1000, 9000]);
}

#[test]
fn a_list_of_all_pairs_sets_no_bandwidths() {
    let text = "from,to,latency_ms,bandwidth_mbps,loss\na,b,18,5,0\na,c,200,5,0\nb,c,100,5,0\n";
    let pairs = Read::of(text);
    assert_eq!((pairs.micros(0, 2), pairs.path(0, 2).links, pairs.warnings.len()), (200_000, vec![], 1));
    assert!(
        pairs.warnings[0].starts_with("line 1: column `bandwidth_mbps`: has no effect"),
        "{:?}",
        pairs.warnings
    );
    let links = Read::of(&format!("# read as links\n{text}"));
    assert_eq!((links.micros(0, 2), links.path(0, 2).links.len(), links.warnings), (118_000, 2, vec![]));
}

#[test]
fn a_list_of_all_pairs_applies_its_losses_without_shortcuts() {
    let is_near = |loss: f64, wanted: f64| (loss - wanted).abs() < 1e-6;
    let read =
        Read::of("from,to,ms,loss_percent\na,b,18,10\na,b,18,30\nb,a,18,0\na,c,200,5\nb,c,100,\nc,c,1,50\n");
    assert_eq!((read.micros(0, 2), &read.warnings), (200_000, &vec![]));
    for (from, to, wanted) in [(0, 1, 0.2), (1, 0, 0.0), (0, 2, 0.05), (2, 0, 0.05), (1, 2, 0.0), (2, 2, 0.5)]
    {
        assert!(is_near(read.path(from, to).loss, wanted), "{from} to {to}: {:?}", read.path(from, to));
    }
    let pings = Read::of("from,to,rtt,loss\na,b,20,19%\n");
    assert!(is_near(pings.path(0, 1).loss, 0.1) && is_near(pings.path(1, 0).loss, 0.1));
    for percentage in ["1", "5"] {
        let error = crate::topology::parse(&format!("from,to,ms,loss\na,b,20,{percentage}\n")).unwrap_err();
        assert!(error.problem.contains("`loss_percent`"), "{error}");
    }
}

#[test]
fn losses_survive_the_way_to_a_testbed_and_a_conversion() {
    for seed in 0..30 {
        let mut random = splay_model::seed::SplitMix64::new(seed);
        let sites = 2 + random.below(5);
        let mut text = "from,to,ms,loss_percent\n".to_owned();
        for from in 0..sites {
            for to in 0..from {
                text += &format!(
                    "s{from},s{to},{},{}\n",
                    1 + random.below(200),
                    [1, 7, 100][random.below(3) as usize]
                );
            }
        }
        let topology = Read::of(&text).topology;
        let Topology::Matrix(matrix) = &topology else { panic!("{text}") };
        assert_eq!(
            crate::topology::parse(&topology.to_text()).unwrap().to_text(),
            topology.to_text(),
            "{text}"
        );
        assert_eq!(crate::topology::parse(&super::named_csv(matrix)).unwrap(), topology, "{text}");
    }
}

#[test]
fn a_length_without_a_unit_is_in_kilometres() {
    let text = "from,to,dist\na,b,400\n";
    let read = Read::of(text);
    assert_eq!(read.micros(0, 1), 2000);
    assert!(read.note.contains("`dist` taken as km, at 200 km/ms"), "{}", read.note);
    let chosen = LatencyOptions { value: Some("dist".to_owned()), ..LatencyOptions::default() };
    assert_eq!(Read::with(text, &chosen).micros(0, 1), 400_000);
}

#[test]
fn doubtful_links_are_reported() {
    let five_of_six = "from,to,ms\na,b,1\na,c,1\na,d,1\nb,c,1\nb,d,1\n";
    for (text, warning) in [
        ("from,to,ms,directed\na,b,1,true\nb,c,1,true\nc,a,1,true\n", "line 2: row: is directed, but a list"),
        ("from,to,ms,mbps\na,b,1,10\na,b,1,20\nb,c,2,10\n", "line 3: column `mbps`: has no effect here"),
    ] {
        let warnings = Read::of(text).warnings;
        assert!(warnings.len() == 1 && warnings[0].contains(warning), "{text}: {warnings:?}");
    }
    for (text, reported) in [
        ("from,to,rtt\na,b,10\nb,c,20\n", "have no row for 1 pair of sites"),
        (five_of_six, "look like measurements"),
        ("from,to,ms,bw\na,b,1,10\nb,c,2,10\n", "line 2: link a b: its `bw` has no unit"),
        ("from,to,ms\na,b,1\nc,d,2\n", "vertex c: cannot be reached from the first site"),
        ("from,to,ms\na,b,1\nb,c,timeout\n", "line 3: link b c: has no `latency_ms`"),
        ("from,to,ms,loss\na,b,1,0\nb,c,2,5\n", "line 3: link b c: its `loss` is more than 1"),
        ("from,to,ms,mbps\na,b,1,\"1,000\"\nb,c,2,5\n", "may have thousands or decimals"),
        ("from,to,km\na,b,\"1,200\"\nb,c,50\n", "may have thousands or decimals"),
        ("from,to,km\na,b,far\nb,c,50\n", "line 2: column `km`: `far` is not a length"),
    ] {
        let error = crate::topology::parse(text).unwrap_err().to_string();
        assert!(error.contains(reported), "{text}: {error}");
    }
}

#[test]
fn an_unknown_column_with_units_is_named() {
    let note = Read::of("from,to,ms,pipe,drop\na,b,10,10Mbps,1%\nb,c,5,10Mbps,2%\n").note;
    assert!(note.ends_with("not used: `pipe`, `drop`"), "{note}");
}
