//! Simulates every pair of features, each with its own seed. The kinds of faults are the examples of their reference.

use super::*;

/// An option with its value, or an argument of the program.
type Feature = (&'static str, String);

/// A graph of Shadow with a one-way ring.
const HOSTS: &str = r#"graph [ directed 1
  node [ id 0 host_bandwidth_up "1 Mbit" host_bandwidth_down "2 Mbit" ]
  node [ id 1 host_bandwidth_up "200 Kbit" host_bandwidth_down "1 Gbit" ]
  node [ id 2 host_bandwidth_up "1 Gbit" host_bandwidth_down "200 Kbit" ]
  edge [ source 0 target 1 latency "5 ms" ] edge [ source 1 target 2 latency "5 ms" ] edge [ source 2 target 0 latency "9 ms" ]
  edge [ source 0 target 0 latency "1 ms" packet_loss 0.1 ] edge [ source 1 target 1 latency "1 ms" ] edge [ source 2 target 2 latency "1 ms" ]
]"#;

fn features() -> Vec<Feature> {
    let others = [
        ("--groups", "a=3,b=50%"),
        ("--groups", "home=20%:up=100kbps:down=1Mbps:nat"),
        ("--latency", "uniform(5ms,40ms) per pair"),
        ("--topology", "hosts.gml"),
        ("--churn", "from 1s to 3s const churn 50%"),
        ("--faults", "at 0s twin {2}"),
        ("--topology", "regions"),
        ("--topology", "net.csv"),
        ("--topology", "links.csv"),
        ("--topology", "scale-free:bandwidth=1Mbps"),
        ("--bandwidth", "100kbps"),
        ("--queueing", "fifo"),
        ("", "load"),
        ("", "links"),
        ("", "signatures"),
        ("", "blocks"),
    ];
    let reference = std::fs::read_to_string(app("docs/reference/faults.md")).expect("the reference");
    let faults = reference.lines().filter(|line| line.starts_with("at 1s ") || line.starts_with("from 1s "));
    others
        .into_iter()
        .chain(faults.map(|rule| ("--faults", rule)))
        .map(|(name, value)| (name, value.to_owned()))
        .collect()
}

fn words(pair: [&Feature; 2]) -> Vec<String> {
    let mut options: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    pair.iter().for_each(|(name, value)| options.entry(name).or_default().push(value));
    let arguments = options.remove("").into_iter().flatten();
    let separator = |name: &str| if name == "--groups" { "," } else { "\n" };
    let options = options.iter().map(|(name, values)| format!("{name}={}", values.join(separator(name))));
    options.chain(["--"].into_iter().chain(arguments).map(str::to_owned)).collect()
}

fn check_invariants(workspace: &Workspace) {
    let [traffic, counters, samples] =
        ["traffic.csv", "counters.csv", "samples.csv"].map(|name| rows(&workspace.result(name)));
    let summary = workspace.summary();
    let sent = |kind: &str, column: &str, group: Option<&str>| -> f64 {
        let own =
            traffic.iter().filter(|row| row["kind"] == kind && group.is_none_or(|name| row["group"] == name));
        own.map(|row| number(row, column)).sum()
    };
    let counted = |column: &str| counters.iter().map(|row| number(row, column)).sum::<f64>();
    assert_eq!(
        [sent("(all)", "messages", None), sent("(all)", "bytes", None)],
        [counted("messages"), counted("bytes")]
    );
    assert_eq!(summary["usage"]["sent_bytes"], counted("bytes"));
    for kind in ["push", "reply"] {
        assert_eq!(summary["messages"][kind]["sent"], sent(kind, "messages", None), "{kind}");
    }
    for (name, totals) in summary["groups"].as_object().into_iter().flatten() {
        assert_eq!(totals["sent_bytes"], sent("(all)", "bytes", Some(name)), "{name}");
    }

    // The program, its peers and the tables agree on the group of each node, and a twin is at its node's site.
    let places =
        std::fs::read_to_string(workspace.folder_of_results().join("places.csv")).map(|text| rows(&text));
    for sample in samples.iter().filter(|row| ["me", "from"].contains(&row["measure"].as_str())) {
        let [node, instance] = ["value", "instance"].map(|column| number(sample, column) as usize - 1);
        assert_eq!(summary["per_instance"][node]["group"].as_str().unwrap_or_default(), sample["key"]);
        if sample["measure"] == "me" {
            assert_eq!(sample.get("group").map_or("", String::as_str), sample["key"]);
            places.iter().for_each(|places| assert_eq!(places[instance]["place"], places[node]["place"]));
        }
    }

    let mut node_seconds = 0.0;
    for line in workspace.result("events.jsonl").lines() {
        let event: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let sign = f64::from(event["event"] == "ended") - f64::from(event["event"] == "started");
        node_seconds += sign * event["at"].as_f64().expect("a time");
    }
    let live = summary["mean_live"].as_f64().expect("a number");
    assert!((live - node_seconds / 3.0).abs() < 1e-4, "{live} for {node_seconds} node-seconds");
}

#[test]
#[ignore = "full tier: slow"]
fn some_pairs_work_or_are_refused_with_their_reason() {
    try_pairs(19);
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn each_pair_works_or_is_refused_with_its_reason() {
        super::try_pairs(1);
    }
}

fn try_pairs(step: usize) {
    let features = features();
    assert!(features.len() > 40, "{features:?}");
    let pairs = features
        .iter()
        .enumerate()
        .flat_map(|(index, one)| features[..index].iter().map(move |other| [other, one]));
    let mut wrong = Vec::new();
    let sets_latency = |(name, _): &&Feature| ["--topology", "--latency"].contains(name);
    for (seed, pair) in pairs.filter(|pair| !pair.iter().all(sets_latency)).enumerate().step_by(step) {
        let (workspace, words) = (Workspace::with(include_str!("pairs.lua")), words(pair));
        workspace.write("net.csv", "1,20,30\n20,2,40\n30,40,3\n");
        workspace.write("hosts.gml", HOSTS);
        workspace.write("links.csv", "from,to,km\na,b,900\nb,c,4000\n");
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let outcome = splay_with(&workspace, &format!("sim app.lua -n 10 --for 3s --seed {seed}"), &words);
        let is_right = if pair[0].0 == "--churn" && pair[1].1.contains("twin") {
            outcome.err.contains("twins are not available with churn")
                && !workspace.path().join("runs").exists()
        } else {
            outcome.status == Some(0) && std::panic::catch_unwind(|| check_invariants(&workspace)).is_ok()
        };
        wrong.extend((!is_right).then(|| format!("seed {seed}, {words:?}: {}", outcome.err)));
    }
    assert!(wrong.is_empty(), "{} pairs: {wrong:#?}", wrong.len());
}
