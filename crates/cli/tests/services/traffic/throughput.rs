//! Compares the reported throughput with the link's rate and with the bytes that were delivered.

use crate::support::{Outcome, Workspace};

#[test]
#[ignore = "full tier: slow"]
fn simulated_throughput_is_the_bytes_delivered_over_the_period() {
    let workspace = Workspace::with(include_str!("throughput.lua"));
    for seed in 0..24 {
        let (nodes, link) = (2 + seed % 3, [1.0, 2.0, 5.0, 10.0][seed / 6]);
        let queueing = if seed % 2 == 0 { "" } else { "--queueing fifo" };
        let command = format!(
            "sim app.lua -n {nodes} --seed {seed} --topology star:n={nodes},latency=5ms,bandwidth={link}Mbps \
             {queueing} -- scenario={seed} link_mbps={link}"
        );
        println!("splay {command}");
        let words: Vec<&str> = command.split_whitespace().collect();
        let outcome = Outcome::of(workspace.splay(&words)).ended(0);
        let (reported, delivered) = outcome.lines()[0].split_once('\t').expect("two numbers");
        let [reported, delivered] = [reported, delivered].map(|text| text.parse::<f64>().expect("a number"));
        assert!(reported <= link, "{reported} Mbit/s on a {link} Mbit/s link");
        assert!(
            (reported / delivered - 1.0).abs() <= 0.1,
            "{reported} Mbit/s, but {delivered} were delivered"
        );
    }
}

#[test]
fn a_stream_leaves_nothing_behind_for_the_next_test() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local rpc, traffic = require "splay.rpc", require "splay.traffic"
        rpc.server(job.me.port)
        traffic.start { rpc = rpc }
        local function test(workload, length)
          return assert(traffic.test(job.nodes[2], { workload = workload, length = length }))
        end
        events.run(function()
          if job.position > 1 then return end
          for _, workload in ipairs { "tcp_rr", "tcp_stream", "udp_stream" } do
            test(workload, workload == "tcp_stream" and 30 or 1)
            print(("%.4f"):format(test("udp_rr", 1).client.latency_mean))
          end
          os.exit(0)
        end)"#,
    );
    let words = ["sim", "app.lua", "-n", "2", "--bandwidth", "1Mbps", "--for", "500s"];
    // The first is the time on an idle path: two latencies of 20 ms, and about 1 ms on the four links.
    assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).lines(), ["0.0410"; 3]);
}
