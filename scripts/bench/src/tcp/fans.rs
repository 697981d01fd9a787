//! Times fan-out, fan-in and the first k of n transfers on random networks: over the kernel's TCP, and on all three engines.

use std::io::read_to_string;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use splay_model::seed::SplitMix64;

use super::link::{Host, SERVER};
use super::seconds;
use super::star::{self, Spoke};
use crate::program::Splay;
use crate::report::Table;

/// Enough for each combination of direction, size and discipline, both for all peers and for the first few.
const SEEDS: u64 = 24;

struct Fan {
    direction: &'static str,
    bytes: u32,
    needed: usize,
    queueing: &'static str,
    /// The hub's comes first.
    spokes: Vec<Spoke>,
}

impl Fan {
    fn draw(seed: u64) -> Fan {
        let (mut random, index) = (SplitMix64::new(seed), seed as usize);
        let peers = 3 + random.below(6) as usize;
        let spoke =
            |_| Spoke { mbps: [0; 2].map(|_| 5 + random.below(46)), milliseconds: 1 + random.below(50) };
        Fan {
            bytes: [10_000, 100_000, 1_000_000][index % 3],
            direction: ["out", "in"][index / 3 % 2],
            queueing: ["fair", "fifo"][index / 6 % 2],
            needed: [peers, peers / 2][index / 12 % 2],
            spokes: (0..=peers).map(spoke).collect(),
        }
    }

    /// The first hop of flood.lua with 100 kB, for which Shadow takes much longer than SPLAY.
    fn first_hop_of_flood(queueing: &'static str) -> Fan {
        let spokes = vec![Spoke { mbps: [50; 2], milliseconds: 25 }; 9];
        Fan { direction: "out", bytes: 100_000, needed: 8, queueing, spokes }
    }

    fn arguments(&self) -> [String; 4] {
        [
            self.direction.to_owned(),
            self.bytes.to_string(),
            self.needed.to_string(),
            (self.spokes.len() - 1).to_string(),
        ]
    }

    fn over_kernel(&self, splay: &Splay) -> anyhow::Result<f64> {
        let start = |position: usize| {
            let mut program = Command::new(splay.binary());
            program.arg("lua").arg(splay.program_file("fan.lua")).args(self.arguments());
            program.args([&position.to_string(), SERVER]).stdout(Stdio::piped());
            Host::start(&format!("192.0.2.{position}"), "192.0.2.0/24", &mut program)
        };
        let mut hosts = (1..=self.spokes.len()).map(start).collect::<anyhow::Result<Vec<_>>>()?;
        star::carry(&self.spokes, self.queueing == "fifo", &mut hosts)?;
        seconds(&read_to_string(hosts[0].program.stdout.take().context("read the hub's output")?)?)
    }

    fn in_engine(&self, splay: &Splay, engine: &[&str]) -> anyhow::Result<f64> {
        let (mut links, mut groups) = ("# read as links\nfrom,to,latency_ms\n".to_owned(), Vec::new());
        for (node, Spoke { mbps: [up, down], milliseconds }) in self.spokes.iter().enumerate() {
            links += &format!("s{node},centre,{milliseconds}\n");
            groups.push(format!("g{node}=1:up={up}Mbps:down={down}Mbps@s{node}"));
        }
        std::fs::create_dir_all(splay.runs())?;
        std::fs::write(splay.runs().join("star.csv"), links)?;
        let mut command = Command::new(splay.binary());
        command.current_dir(splay.runs()).args(engine).arg(splay.program_file("fan.lua"));
        command.args([
            "--topology",
            "star.csv",
            "--groups",
            &groups.join(","),
            "--queueing",
            self.queueing,
            "--for",
            "60s",
            "--",
        ]);
        let output = command.args(self.arguments()).output()?;
        seconds(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat()))
    }
}

pub fn fans(splay: &Splay, rounds: u32) -> anyhow::Result<String> {
    let head =
        ["fan", "bytes", "first", "of", "queueing", "Linux, s", "sim / Linux", "run / sim", "testbed / sim"];
    let mut table = Table::new(&head);
    let median = |measure: &dyn Fn() -> anyhow::Result<f64>| {
        let mut times = (0..rounds).map(|_| measure()).collect::<anyhow::Result<Vec<f64>>>()?;
        times.sort_by(f64::total_cmp);
        anyhow::Ok(times[times.len() / 2])
    };
    for fan in ["fair", "fifo"].map(Fan::first_hop_of_flood).into_iter().chain((0..SEEDS).map(Fan::draw)) {
        let (linux, simulated) = (median(&|| fan.over_kernel(splay))?, fan.in_engine(splay, &["sim"])?);
        let testbed = ["up", "-n", &fan.spokes.len().to_string(), "--exec", "splay", "submit", "--wait"];
        let [run, testbed] = [&["run"][..], &testbed].map(|engine| median(&|| fan.in_engine(splay, engine)));
        let ratios =
            [simulated / linux, run? / simulated, testbed? / simulated].map(|ratio| format!("{ratio:.2}"));
        table.row(
            fan.arguments().into_iter().chain([fan.queueing.to_owned(), format!("{linux:.3}")]).chain(ratios),
        );
    }
    Ok(format!(
        "## Competing transfers\n\nMedians of {rounds} rounds, with one splayd for each node.\n\n{}",
        table.text()
    ))
}
