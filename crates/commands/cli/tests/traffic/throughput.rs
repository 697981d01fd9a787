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
