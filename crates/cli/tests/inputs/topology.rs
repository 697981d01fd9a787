//! Tests `splay topology`, and the network options of `splay sim` and `splay run`, by their output.

use std::path::Path;

use crate::support::{Workspace, without_prefix};
use assert_cmd::Command;
use predicates::prelude::PredicateBooleanExt as _;
use predicates::str::{contains, starts_with};

fn splay(folder: &Path, arguments: &[&str]) -> assert_cmd::assert::Assert {
    Command::cargo_bin("splay").unwrap().current_dir(folder).args(arguments).assert()
}

#[test]
fn generated_topologies_can_be_checked_shown_and_drawn() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let spec = "dumbbell:n=6,bottleneck=2Mbps,loss=1%";
    splay(folder, &["topology", "generate", spec, "-o", "bell.xml"]).success();
    splay(folder, &["topology", "check", "bell.xml"])
        .success()
        .stdout("bell.xml: valid, 6 sites, 8 vertices, 14 links\n");
    // 1 + 20 + 1 ms; 1 - 0.99^2 of loss.
    splay(folder, &["topology", "show", "bell.xml", "1", "6"])
        .success()
        .stdout(contains("1 to 6: latency 22ms, bandwidth 2Mbps, loss 1.99%: 3 > 1 > 2 > 8"))
        .stdout(contains("round trip 44.000 ms"));
    let shown = splay(folder, &["topology", "show", "bell.xml", "1", "6", "--json"]).success();
    let shown: serde_json::Value = serde_json::from_slice(&shown.get_output().stdout).unwrap();
    assert_eq!(
        (&shown["there"]["bandwidth_bps"], &shown["round_trip_ms"]),
        (&2_000_000.into(), &44.0.into())
    );
    splay(folder, &["topology", "plot", "bell.xml", "1", "6", "-o", "bell.svg"]).success();
    let svg = std::fs::read_to_string(folder.join("bell.svg")).unwrap();
    assert_eq!((svg.matches("<circle").count(), svg.matches("#d62728").count()), (8, 3));
    splay(folder, &["topology", "generate", spec, "--seed", "2"]).success().stdout(starts_with("<?xml"));
}

#[test]
fn host_bandwidths_and_one_way_links_are_shown_and_survive_conversion() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let text = r#"graph [ directed 1
        node [ id 0 host_bandwidth_up "8 Mbit" host_bandwidth_down "50 Mbit" ]
        node [ id 1 host_bandwidth_up "1 Gbit" host_bandwidth_down "50 Mbit" ]
        node [ id 2 host_bandwidth_up "1 Gbit" host_bandwidth_down "50 Mbit" ]
        edge [ source 0 target 0 latency "2 ms" packet_loss 0.25 ]
        edge [ source 0 target 1 latency "30 ms" ]
        edge [ source 1 target 2 latency "30 ms" ]
        edge [ source 2 target 0 latency "5 ms" ] ]"#;
    std::fs::write(folder.join("ring.gml"), text).unwrap();
    splay(folder, &["topology", "convert", "ring.gml", "-o", "ring.xml"]).success();
    for file in ["ring.gml", "ring.xml"] {
        splay(folder, &["topology", "check", file]).success().stdout(format!(
            "{file}: valid, 3 sites, 3 vertices, 3 links (3 one-way), host uplinks 8Mbps to 1Gbps, \
             host downlinks 50Mbps\n"
        ));
        splay(folder, &["topology", "show", file])
            .success()
            .stdout(contains("links           3 (3 one-way)\n"))
            .stdout(contains("host uplinks    8Mbps to 1Gbps\n"));
        splay(folder, &["topology", "show", file, "1", "3"])
            .success()
            .stdout(contains("1 to 3: latency 60ms, bandwidth 8Mbps, loss 0%"))
            .stdout(contains("3 to 1: latency 5ms, bandwidth 50Mbps, loss 0%"))
            .stdout(contains("each instance at site 1: 8Mbps up, 50Mbps down\n"));
        splay(folder, &["topology", "show", file, "1", "1"])
            .success()
            .stdout(contains("1 to 1: latency 2ms, bandwidth 8Mbps, loss 25%"));
    }
    splay(folder, &["topology", "show", "ring.gml", "1", "3"])
        .stderr(contains("called `1`, which is site 2"));
}

#[test]
fn errors_name_their_line() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let text = "<topology>\n<vertices>\n<vertex int_idx=\"1\" role=\"virtnode\" int_vn=\"1\"/>\n</vertices>\n\
                <edges>\n<edge int_idx=\"1\" int_src=\"1\" int_dst=\"5\"/>\n</edges>\n</topology>\n";
    std::fs::write(folder.join("bad.xml"), text).unwrap();
    splay(folder, &["topology", "check", "bad.xml"])
        .code(4)
        .stderr("splay: bad.xml:6: <edge int_idx=\"1\">: `int_dst` is 5, but no vertex has that int_idx\n");
    std::fs::write(folder.join("bad.csv"), "0,1\n1,x\n").unwrap();
    splay(folder, &["topology", "show", "bad.csv"])
        .code(4)
        .stderr("splay: bad.csv:2: row 2, column 2: `x` is not a number of milliseconds\n");
    splay(folder, &["topology", "check", "none.xml"]).code(3);
    splay(folder, &["topology", "show", "star:m=3"])
        .code(2)
        .stderr(contains("star: m: is not one of n, latency"));
    splay(folder, &["topology", "show", "star", "1", "11"])
        .code(2)
        .stderr(contains("has sites 1 to 10, not 11"));
}

#[test]
fn a_list_of_latencies_is_explained_once() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("pings.csv"), "time,src,dst,rtt_ms\n1772389800,a,b,22\n1772389801,b,a,26\n")
        .unwrap();
    std::fs::write(folder.join("nothing.lua"), "print 'here'").unwrap();
    let note = "pings.csv: from `src` to `dst`, `rtt_ms` in ms, round trips halved; 2 measurements\n";
    splay(folder, &["topology", "show", "pings.csv", "1", "2"])
        .success()
        .stdout(contains("1 to 2: latency 11ms").and(contains("2 to 1: latency 13ms")).and(contains(note)));
    splay(folder, &["topology", "show", "pings.csv", "--json"]).success().stderr(format!("splay: {note}"));
    let hunt = ["hunt", "nothing.lua", "-n", "2", "--count", "5", "--topology", "pings.csv"];
    let output = splay(folder, &hunt).get_output().stderr.clone();
    assert_eq!(String::from_utf8(output).unwrap().matches("`rtt_ms` in ms").count(), 1);
}

#[test]
fn the_command_in_an_error_settles_a_table() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("pings.csv"), "src,dst,rtt_v4,rtt_v6\noslo,rome,22,30\n").unwrap();
    std::fs::write(folder.join("up.csv"), "0 1 join\n5 2 join\n9 1 leave\n12 2 leave\n").unwrap();
    let square = "one-way latency (ms),\"oslo\",\"rome\"\n\"oslo\",0,15\n\"rome\",15,0\n";
    for (words, expected) in
        [(["topology", "check", "pings.csv"], square), (["churn", "convert", "up.csv"], "0 9\n5 12\n")]
    {
        let error = String::from_utf8(splay(folder, &words).code(4).get_output().stderr.clone()).unwrap();
        let (_, last_command) = error.lines().next().unwrap().rsplit_once("  or  splay ").unwrap();
        let words: Vec<&str> = last_command.split(' ').collect();
        splay(folder, &words).success().stdout(expected).stderr(contains(format!("splay: {}: ", words[2])));
    }
    let explicit =
        ["topology", "convert", "pings.csv", "--value", "3", "--unit", "s", "--one-way", "-o", "net.csv"];
    splay(folder, &explicit).success();
    splay(folder, &["topology", "show", "net.csv", "2", "1"])
        .success()
        .stdout(contains("2 to 1: latency 22s"));
}

#[test]
fn a_converted_trace_stays_valid_if_both_streams_go_into_it() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("up.csv"), "node,start,end\na,0,9\nb,5,12\n").unwrap();
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", r#""$0" churn convert up.csv > trace 2>&1"#, env!("CARGO_BIN_EXE_splay")]);
    assert!(shell.current_dir(folder).status().unwrap().success());
    splay(folder, &["churn", "check", "trace"]).success().stdout(contains("2 nodes"));
}

/// The second of two instances prints the virtual time at which it received a message from the first.
const PING: &str = r#"
require "splay.base"
local socket = require "splay.socket"
events.run(function()
  local udp = socket.udp()
  udp:setsockname("*", job.me.port)
  if job.position == 1 then
    udp:sendto("x", job.nodes[2].ip, job.nodes[2].port)
  else
    udp:receivefrom()
    print(string.format("after %.3f", misc.time() - 946684800))
  end
  events.exit()
end)
"#;

#[test]
fn simulations_run_on_topologies() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("ping.lua"), PING).unwrap();
    std::fs::write(folder.join("two.csv"), "0,70\n90,0\n").unwrap();
    let sim = |more: &[&str]| splay(folder, &[&["sim", "ping.lua", "-n", "2"], more].concat());
    for (options, reported) in [
        (&[][..], "after 0.020"),
        (&["--latency", "35ms"], "after 0.035"),
        (&["--topology", "two.csv"], "after 0.070"),
        (&["--topology", "star:latency=40ms"], "after 0.080"),
        (&["--latency", "uniform(50ms,50ms)"], "after 0.050"),
        // One byte at 100 bits per second takes 80 ms, and its 28 bytes of headers 2.24 s, on the uplink and again on the downlink.
        (&["--bandwidth", "100bps"], "after 4.660"),
    ] {
        sim(options).success().stdout(contains(reported));
    }
    let lost = ["--loss", "100%", "--for", "5s"];
    let output = sim(&lost).success().get_output().stdout.clone();
    assert!(output.is_empty(), "{output:?}");
    splay(folder, &["sim", "ping.lua", "--latency", "pareto(1ms,1)"])
        .code(2)
        .stderr(contains("is not a shape"));
}

/// The second instance measures the network to the first with each library.
const DISTANCE: &str = r#"
require "splay.base"
local rpc = require "splay.rpc"
local urpc = require "splay.urpc"
events.run(function()
  if job.position == 1 then
    rpc.server(job.me)
    urpc.server(job.me)
    events.sleep(60)
  end
  events.sleep(0.3)
  for name, how in pairs({ stream = rpc, datagram = urpc }) do
    local best = 100
    for n = 1, 6 do
      local before = misc.time()
      assert(how.ping(job.nodes[1], 20))
      best = math.min(best, misc.time() - before)
    end
    print(name .. " " .. best)
  end
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn instances_are_as_far_apart_as_a_topology_says() {
    let workspace = Workspace::with(DISTANCE);
    for workers in ["1", "2"] {
        let words = ["--topology", "star:latency=15ms", "--workers", workers, "--for", "6s"];
        let outcome = workspace.run(2, &words);
        let lines: Vec<String> = outcome.out.lines().map(|line| without_prefix(line).1.to_owned()).collect();
        // Two links of 15 ms each, in both directions; `rpc` opens a connection for each call. A busy machine
        // adds time, but never removes it.
        for (name, least) in [("stream ", 0.1199), ("datagram ", 0.0599)] {
            let found = lines.iter().find_map(|line| line.strip_prefix(name)).expect(name);
            let best: f64 = found.parse().unwrap();
            assert!((least..least + 0.06).contains(&best), "{name}{best}: {outcome:?}");
        }
    }
    assert_eq!(workspace.result("places.csv"), "position,place\n1,\"p1\"\n2,\"p2\"\n");
    assert!(workspace.result("topology.txt").contains("virtnode"));
    let options: serde_json::Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
    assert_eq!(options["emulated_topology"], "star:latency=15ms");
}

#[test]
fn a_topology_that_is_none_is_told_with_its_line() {
    let workspace = Workspace::with("print 'never'");
    std::fs::write(workspace.path().join("bad.csv"), "0,5\n5,x\n").unwrap();
    let outcome = workspace.run(2, &["--topology", "bad.csv"]).ended(4);
    assert!(outcome.err.contains("bad.csv:2: "), "{outcome:?}");
    workspace.run(2, &["--topology", "nowhere.xml"]).ended(3);
}
