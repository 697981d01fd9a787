//! Times the same exchanges over the kernel's TCP, in `splay sim` and in `splay run --topology`. It needs root.

mod fans;
mod link;
mod star;

use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;

use crate::program::{Metric, Splay};
use crate::report::Table;
pub use fans::fans;
use link::{CLIENT, Host, Link, SERVER};

/// The exchanges, with the kernel's times. The tests of the simulator compare with them.
const EXCHANGES: &str = include_str!("../../../../crates/simulator/tests/network/linux.csv");

/// Columns of that file that describe an exchange.
const SETTINGS: usize = 6;

/// Repetitions without and with random losses.
const REPETITIONS: (u16, u16) = (3, 101);

/// Sum of the rates of lossy exchanges that run at the same time. On a busier machine, the gaps between acknowledgements
/// grow, and the kernel leaves slow start later.
const MAX_BITS_PER_SECOND: f64 = 100e6;

const FIRST_PORT: u16 = 10_000;

struct Exchange<'a> {
    settings: Vec<&'a str>,
    link: Link,
}

impl<'a> Exchange<'a> {
    fn parse(line: &'a str) -> anyhow::Result<Exchange<'a>> {
        let settings: Vec<&str> = line.split(',').take(SETTINGS).collect();
        let number =
            |column: usize| settings[column].parse::<f64>().with_context(|| format!("read `{line}`"));
        let link = Link {
            latency: Duration::from_secs_f64(number(2)? / 2e3),
            bits_per_second: number(3)? * 1e6,
            loss: number(4)? / 100.0,
            queue_packets: number(5)? as usize,
        };
        Ok(Exchange { settings, link })
    }

    fn over_kernel(&self, splay: &Splay) -> anyhow::Result<f64> {
        let start = |role: &str, address: &str, peer: &str| {
            let mut program = Command::new(splay.binary());
            program
                .arg("lua")
                .arg(splay.program_file("tcp.lua"))
                .args(&self.settings[..2])
                .args([role, SERVER]);
            Host::start(address, peer, program.stdout(Stdio::piped()))
        };
        let (server, mut client) = (start("server", SERVER, CLIENT)?, start("client", CLIENT, SERVER)?);
        link::carry(&self.link, &server, &mut client)?;
        let mut text = String::new();
        client.program.stdout.take().context("read the client's output")?.read_to_string(&mut text)?;
        seconds(&text)
    }

    /// Runs the exchange with an engine of `splay`, over two links that together equal the kernel's one.
    fn in_engine(&self, splay: &Splay, engine: &[&str], seed: u16) -> anyhow::Result<f64> {
        let Link { latency, bits_per_second, loss, queue_packets } = self.link;
        let (latency_us, loss) = (latency.as_micros() / 2, 1.0 - (1.0 - loss).sqrt());
        let topology = format!(
            "star:latency={latency_us}us,bandwidth={bits_per_second}bps,loss={loss},queue={queue_packets}"
        );
        let mut command = Command::new(splay.binary());
        command.args(engine).arg(splay.program_file("tcp.lua")).arg("--results").arg(splay.runs());
        command.args(["-n", "2", "--topology", &topology, "--seed", &seed.to_string(), "--"]);
        let output = command.args(&self.settings[..2]).output()?;
        seconds(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat()))
    }

    /// The sorted times of all repetitions.
    fn repeat(&self, measure: impl Fn(u16) -> anyhow::Result<f64> + Sync) -> anyhow::Result<Vec<f64>> {
        let fitting = ((MAX_BITS_PER_SECOND / self.link.bits_per_second) as u16).max(1);
        let (count, concurrent) =
            if self.link.loss > 0.0 { (REPETITIONS.1, fitting) } else { (REPETITIONS.0, 1) };
        let some = |first: u16| (first..=count).step_by(concurrent.into()).map(&measure).collect::<Vec<_>>();
        let mut times = std::thread::scope(|scope| {
            let threads: Vec<_> = (1..=concurrent).map(|first| scope.spawn(move || some(first))).collect();
            let times =
                threads.into_iter().flat_map(|thread| thread.join().expect("the thread does not panic"));
            times.collect::<anyhow::Result<Vec<f64>>>()
        })?;
        times.sort_by(f64::total_cmp);
        Ok(times)
    }
}

fn seconds(output: &str) -> anyhow::Result<f64> {
    let metric = output.lines().find_map(Metric::parse);
    Ok(metric.with_context(|| format!("the exchange printed no time: {output}"))?.value)
}

/// Measures all exchanges. The kernel's times also go to `csv`, in the form of [`EXCHANGES`].
pub fn tcp(splay: &Splay, csv: Option<&Path>) -> anyhow::Result<String> {
    let head =
        ["exchange", "bytes", "round trip, ms", "Mbit/s", "loss, %", "queue", "Linux, s", "sim", "run"];
    let (mut table, mut lines) = (Table::new(&head), EXCHANGES.lines());
    let mut measured = format!("{}\n", lines.next().unwrap_or_default());
    for line in lines {
        let exchange = Exchange::parse(line)?;
        let median = |times: &[f64]| times[times.len() / 2];
        let kernel = exchange.repeat(|_| exchange.over_kernel(splay))?;
        let simulated = exchange.repeat(|seed| exchange.in_engine(splay, &["sim"], seed))?;
        let emulated = exchange.repeat(|seed| {
            exchange.in_engine(splay, &["run", "--first-port", &(FIRST_PORT + 2 * seed).to_string()], seed)
        })?;
        let (least, linux, most) = (kernel[0], median(&kernel), kernel[kernel.len() - 1]);
        measured += &format!("{},{linux:.3},{least:.3},{most:.3}\n", exchange.settings.join(","));
        let ratios = [simulated, emulated].map(|times| format!("{:.2}", median(&times) / linux));
        let settings = exchange.settings.iter().map(ToString::to_string);
        table.row(settings.chain([format!("{linux:.3}")]).chain(ratios));
    }
    if let Some(csv) = csv {
        std::fs::write(csv, measured).with_context(|| format!("write `{}`", csv.display()))?;
    }
    Ok(format!("## TCP\n\nMedians; `sim` and `run` are ratios to Linux.\n\n{}", table.text()))
}
