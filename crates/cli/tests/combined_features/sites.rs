//! Nodes that share the sites of a topology.

use super::*;

/// Each other node prints its shortest round trip to node 1, in whole steps of 100 ms.
const TRIPS: &str = r#"
require "splay.base"
local rpc = require "splay.urpc"
events.run(function()
  rpc.server(job.me)
  if job.position == 1 then return end
  local least = math.huge
  for _ = 1, 4 do least = math.min(least, rpc.ping(job.nodes[1]) or least) end
  print(("node %d has %d"):format(job.position, least * 10 + 0.1))
end)"#;

fn workspace() -> Workspace {
    let workspace = Workspace::with(TRIPS);
    workspace.write("net.csv", "rtt,Oslo,Paris,Rome\nOslo,2,200,500\nParis,200,100,300\nRome,500,300,2\n");
    workspace
}

#[track_caller]
fn assert_trips(outcome: Outcome, trips: &[u32]) {
    for (node, trip) in (2..).zip(trips) {
        assert!(outcome.out.contains(&format!("node {node} has {trip}\n")), "{node}: {outcome:#?}");
    }
}

const PINNED: (&str, &[u32]) =
    ("app.lua -n 7 --topology net.csv --groups a=2@Paris,b=2@Oslo+Rome", &[1, 2, 3, 1, 3, 2]);
const CONSTANT: (&str, &[u32]) = ("app.lua -n 3 --latency 100ms", &[2, 2]);

#[test]
fn in_a_simulation() {
    let workspace = workspace();
    workspace.write("one.gml", "graph [ node [ id 0 ] edge [ source 0 target 0 latency \"150 ms\" ] ]");
    workspace.write("list.csv", "from,to,rtt_ms\na,a,100\na,b,400\n");
    let many = [2, 5, 0].repeat(333);
    for (options, trips) in [
        PINNED,
        CONSTANT,
        ("app.lua -n 1000 --topology net.csv", &many),
        ("app.lua -n 3 --topology one.gml", &[3, 3]),
        ("app.lua -n 3 --topology list.csv", &[4, 1]),
    ] {
        assert_trips(splay_with(&workspace, &format!("sim {options} --for 5s"), &[]).ended(0), trips);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn on_real_sockets_and_on_a_testbed() {
    let workspace = workspace();
    for (options, trips) in [PINNED, CONSTANT] {
        assert_trips(splay_with(&workspace, &format!("run {options} --for 4s"), &[]), trips);
        assert_trips(inside(&workspace, 2, &format!("splay submit {options} --for 4s --wait")), trips);
    }
}

#[test]
fn a_twin_is_at_the_site_of_its_node() {
    let line = "sim app.lua -n 3 --topology net.csv --for 5s --faults";
    let out = splay_with(&workspace(), line, &["at 0s twin {3}"]).ended(0).out;
    assert_eq!(out.matches("node 3 has 5").count(), 2, "{out}");
}

#[test]
fn sites_have_their_names() {
    let workspace = workspace();
    assert!(
        splay_with(&workspace, "topology show net.csv Paris Rome", &[])
            .ended(0)
            .out
            .contains("round trip 300.000 ms")
    );
    let error =
        splay_with(&workspace, "sim app.lua --topology net.csv --groups a=1@Pariss", &[]).ended(2).err;
    assert!(error.contains("no site `Pariss`; did you mean `Paris`?"), "{error}");
    let warning = splay_with(&workspace, "sim app.lua -n 3 --topology star:n=2 --for 1s", &[]).ended(0).err;
    assert!(warning.contains("no latency within the site p1"), "{warning}");
}

const MEASURES: &str = "require('splay.measure')('me', job.position)";

/// The site of each instance. The samples and both summaries of the latest run have to agree on it.
#[track_caller]
fn recorded_sites(workspace: &Workspace) -> Vec<String> {
    let (summary, text) = (workspace.summary(), workspace.result("summary.txt"));
    let instances = summary["per_instance"].as_array().unwrap();
    let sites: Vec<String> = instances.iter().map(|row| row["site"].as_str().unwrap().to_owned()).collect();
    let samples = workspace.result("samples.csv");
    assert!(samples.starts_with("seconds,instance,measure,value,key,group,site\n"), "{samples}");
    assert_eq!(rows(&samples).len(), sites.len(), "{samples}");
    for sample in rows(&samples) {
        assert_eq!(sample["site"], sites[number(&sample, "instance") as usize - 1], "{samples}");
    }
    let lines = text.lines().skip_while(|line| !line.ends_with("  site")).skip(1);
    assert_eq!(lines.filter_map(|line| line.split_whitespace().last()).collect::<Vec<_>>(), sites, "{text}");
    sites
}

const PLACEMENTS: [(&str, [&str; 4]); 2] = [
    ("app.lua -n 4 --topology net.csv", ["Oslo", "Paris", "Rome", "Oslo"]),
    ("app.lua -n 4 --topology regions --groups a=2@sa-east", ["sa-east", "sa-east", "us-east", "us-west"]),
];

#[test]
fn the_tables_of_a_simulation_include_sites() {
    let workspace = workspace();
    workspace.write("app.lua", MEASURES);
    for (options, sites) in PLACEMENTS {
        splay_with(&workspace, &format!("sim {options}"), &[]).ended(0);
        assert_eq!(recorded_sites(&workspace), sites);
    }
    splay_with(&workspace, "sim app.lua -n 2", &[]).ended(0);
    assert!(workspace.result("samples.csv").starts_with("seconds,instance,measure,value,key\n"));
    assert!(workspace.summary()["per_instance"][0].get("site").is_none());
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_tables_of_real_runs_include_sites() {
    let workspace = workspace();
    workspace.write("app.lua", MEASURES);
    for (options, sites) in PLACEMENTS {
        splay_with(&workspace, &format!("run {options}"), &[]).ended(0);
        assert_eq!(recorded_sites(&workspace), sites);
        inside(&workspace, 2, &format!("splay submit {options} --wait --results runs")).ended(0);
        assert!(workspace.summary()["machines"].is_array(), "the latest results are those of the job");
        assert_eq!(recorded_sites(&workspace), sites);
    }
}

/// The rows of a compressed table of the experiment `e`.
fn experiment_rows(workspace: &Workspace, name: &str) -> Vec<Row> {
    let mut gzip = Command::new("gzip");
    gzip.arg("-dc").arg(workspace.path().join("runs/experiments/e").join(name));
    rows(&Outcome::of(gzip).ended(0).out)
}

#[test]
fn the_tables_of_an_experiment_include_sites_as_text() {
    let workspace = Workspace::with(MEASURES);
    workspace.write("net.csv", "rtt,\"Paris, TX\",=Rome\n\"Paris, TX\",2,200\n=Rome,200,2\n");
    let topologies = "topology = { flat = '', cities = 'net.csv', cloud = 'regions' }";
    workspace.write("e.toml", &format!("app = 'app.lua'\ninstances = 2\n{topologies}\n"));
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    for name in ["samples.csv.gz", "instances.csv.gz"] {
        let table = experiment_rows(&workspace, name);
        let mut sites: Vec<String> =
            table.iter().map(|row| format!("{}:{}", row["instance"], row["site"])).collect();
        sites.sort();
        assert_eq!(sites, ["1:", "1:Paris, TX", "1:us-east", "2:", "2:'=Rome", "2:us-west"], "{name}");
    }
    splay_with(&workspace, "experiment pack e.toml", &[]).ended(0);
    splay_with(&workspace, "experiment verify e.tar.gz", &[]).ended(0);
}
