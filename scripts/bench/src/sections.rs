//! The measurements of each section, with their targets.

use std::time::Duration;

use anyhow::Context as _;

use crate::baseline::{self, Mode};
use crate::program::{Metric, Splay};
use crate::report::{Table, Target, with_unit};

/// Extent of the measurements.
#[derive(Debug, Clone, Copy)]
pub struct Effort {
    /// Rounds of each measurement of remote calls.
    pub rounds: u32,
    /// Number of bare instances.
    pub crowd: u32,
    /// Instances of the smaller ring; the larger one has twice as many.
    pub ring: u32,
}

/// Bound of every wait.
const TIMEOUT: Duration = Duration::from_secs(120);

fn microseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

fn named(metrics: &[Metric], name: &str) -> anyhow::Result<f64> {
    let found = metrics.iter().find(|metric| metric.name == name);
    Ok(found.with_context(|| format!("no metric `{name}`"))?.value)
}

/// Remote calls beside plain Rust that sends the same bytes. `None`: only plain Rust.
pub fn calls(splay: Option<&Splay>, effort: Effort) -> anyhow::Result<String> {
    let mut table = Table::new(&[
        "call",
        "in flight",
        "plain Rust, CPU",
        "SPLAY, CPU",
        "ratio",
        "target",
        "plain Rust, wall time",
        "SPLAY, wall time",
        "SPLAY on two workers, CPU",
    ]);
    for mode in Mode::ALL {
        for flight in [1, 50] {
            let plain = baseline::run(mode, flight, effort.rounds)?;
            let plain_cpu = microseconds(plain.cpu);
            let mut row = vec![mode.name().to_owned(), flight.to_string(), with_unit(plain_cpu, "us")];
            let (one, two) = match splay {
                Some(splay) => (
                    Some(call(splay, mode, flight, effort.rounds, &["--workers", "1"])?),
                    Some(call(splay, mode, flight, effort.rounds, &["--workers", "2"])?),
                ),
                None => (None, None),
            };
            let (bound, text) = match (mode, flight) {
                (Mode::Rpcq, 50) => (Target::AtMost(1.5), "≤ 1.5 µs".to_owned()),
                _ => (Target::AtMost(2.0 * plain_cpu), "≤ 2 times".to_owned()),
            };
            let show = |value: Option<f64>| value.map_or(String::new(), |value| with_unit(value, "us"));
            let cpu = one.map(|(cpu, _)| cpu);
            row.push(cpu.map_or(String::new(), |cpu| format!("{}{}", with_unit(cpu, "us"), bound.mark(cpu))));
            row.push(cpu.map_or(String::new(), |cpu| format!("{:.2}", cpu / plain_cpu)));
            row.push(text);
            row.push(with_unit(microseconds(plain.wall), "us"));
            row.push(show(one.map(|(_, wall)| wall)));
            row.push(show(two.map(|(cpu, _)| cpu)));
            table.row(row);
        }
    }
    Ok(format!("## Remote calls, both sides together\n\n{}", table.text()))
}

/// CPU time and real time of a call in microseconds.
fn call(splay: &Splay, mode: Mode, flight: u32, rounds: u32, options: &[&str]) -> anyhow::Result<(f64, f64)> {
    let pause = if mode == Mode::Rpc { "1.1" } else { "0" };
    let metrics = splay.metrics(
        "call.lua",
        &[&["-n", "2"], options].concat(),
        &[mode.name(), &mode.calls().to_string(), &flight.to_string(), &rounds.to_string(), pause],
    )?;
    Ok((named(&metrics, "cpu")?, named(&metrics, "wall")?))
}

/// Microbenchmarks, with LuaJIT's compiler on and off.
pub fn micro(splay: &Splay) -> anyhow::Result<String> {
    use Target::{AtLeast, AtMost};
    let cases = [
        ("benc_small", "benc encode and decode of `{\"call\", 1, \"two\", {3}}`", AtMost(0.6)),
        ("benc_map", "benc encode and decode of a map of 10,000 keys", AtMost(2.0)),
        ("switch", "from yield to yield, 100 threads", AtMost(100.0)),
        ("switch_sleepers", "the same beside 10,000 sleeping threads", AtMost(100.0)),
        ("sleep_many", "100,000 threads created, put to sleep and woken", AtMost(0.5)),
        ("timers", "10,000 timers over 2 s, lateness at p99", AtMost(2.0)),
        ("fire_wait", "fire and wait there and back", AtLeast(2.0)),
        ("queens", "ten queens", Target::None),
        ("sieve", "primes up to 2,000,000", Target::None),
    ];
    let mut table = Table::new(&["work", "compiler off", "compiler on", "target"]);
    for (name, title, target) in cases {
        let mut cells = vec![title.to_owned()];
        let mut unit = String::new();
        for jit in ["off", "on"] {
            let metrics = splay.metrics("micro.lua", &["--jit", jit], &[name])?;
            let value = named(&metrics, name)?;
            unit.clone_from(&metrics[0].unit);
            cells.push(format!("{}{}", with_unit(value, &unit), target.mark(value)));
        }
        cells.push(target.text(&unit));
        table.row(cells);
    }
    Ok(format!("## Microbenchmarks\n\n{}", table.text()))
}

/// Starts bare instances. Returns the time until all exist, and the memory of their process.
fn crowd(splay: &Splay, count: u32, options: &[&str]) -> anyhow::Result<(Duration, u64)> {
    let mut running = splay.start("bare.lua", &[&["-n", &count.to_string()], options].concat(), &[])?;
    let up = running.wait_for("BENCH up", count, TIMEOUT)?;
    Ok((up, running.resident_bytes()?))
}

/// The cost of the sandbox, beside the same program without it. Both are measured in turns, so that other
/// load affects both, and the fastest round of each counts.
pub fn sandbox(splay: &Splay, effort: Effort) -> anyhow::Result<String> {
    const VARIANTS: [&[&str]; 2] = [&[], &["--sandbox"]];
    /// Number of instances for the comparison of memory.
    const CROWD: u32 = 1000;
    let mut table = Table::new(&["what", "without", "in the sandbox", "ratio", "target"]);
    let mut add = |title: String, [without, inside]: [f64; 2], unit: &str, target: f64| {
        let (ratio, target) = (inside / without, Target::AtMost(target));
        let shown = format!("{ratio:.2}{}", target.mark(ratio));
        table.row([title, with_unit(without, unit), with_unit(inside, unit), shown, target.text("")]);
    };
    for mode in Mode::ALL {
        for flight in [1, 50] {
            let mut least = [f64::INFINITY; 2];
            for _ in 0..effort.rounds {
                for (least, options) in least.iter_mut().zip(VARIANTS) {
                    let options = [&["--workers", "1"], options].concat();
                    *least = least.min(call(splay, mode, flight, 2, &options)?.0);
                }
            }
            add(format!("{} call, {flight} in flight, CPU", mode.name()), least, "us", 1.1);
        }
    }
    let mut each = [0.0; 2];
    for (each, options) in each.iter_mut().zip(VARIANTS) {
        let (one, many) = (crowd(splay, 1, options)?.1, crowd(splay, CROWD, options)?.1);
        *each = many.saturating_sub(one) as f64 / 1e3 / f64::from(CROWD - 1);
    }
    add("per additional bare instance, resident".to_owned(), each, "kB", 1.2);
    Ok(format!("## Sandbox overhead\n\n{}", table.text()))
}

/// Start times and memory of instances.
pub fn size(splay: &Splay, effort: Effort) -> anyhow::Result<String> {
    let mut table = Table::new(&["what", "value", "target"]);
    let mut add = |title: String, value: f64, unit: &str, target: Target| {
        let shown = format!("{}{}", with_unit(value, unit), target.mark(value));
        table.row([title, shown, target.text(unit)]);
    };
    let timeout = TIMEOUT;

    let mut hello = Vec::new();
    for _ in 0..21 {
        hello.push(splay.start("hello.lua", &[], &[])?.wait_for("hello world", 1, timeout)?);
    }
    hello.sort();
    let median = hello[hello.len() / 2].as_secs_f64() * 1e3;
    add(
        "`splay run hello.lua`, command to output, median of 21".to_owned(),
        median,
        "ms",
        Target::AtMost(50.0),
    );

    let (one, one_bytes) = crowd(splay, 1, &[])?;
    let (many, many_bytes) = crowd(splay, effort.crowd, &[])?;
    let others = f64::from(effort.crowd - 1);
    let title = format!("{} bare instances up", effort.crowd);
    add(title.clone(), many.as_secs_f64(), "s", Target::AtMost(10.0));
    add(format!("{title}, resident"), many_bytes as f64 / 1e6, "MB", Target::AtMost(1000.0));
    let each = many.saturating_sub(one).as_secs_f64() * 1e3 / others;
    add("per additional bare instance, time".to_owned(), each, "ms", Target::AtMost(1.0));
    let each = many_bytes.saturating_sub(one_bytes) as f64 / 1e3 / others;
    add("per additional bare instance, resident".to_owned(), each, "kB", Target::None);

    let ring = |count: u32| -> anyhow::Result<u64> {
        let mut running = splay.start(
            "apps/chord.lua",
            &["-n", &count.to_string(), "--list-type=head", "--list-size", "10"],
            &["stay"],
        )?;
        running.wait_for("ring correct", 1, timeout)?;
        running.resident_bytes()
    };
    let (small, large) = (ring(effort.ring)?, ring(2 * effort.ring)?);
    let each = large.saturating_sub(small) as f64 / 1e3 / f64::from(effort.ring);
    let title =
        format!("per additional Chord instance, ring formed ({} against {})", effort.ring, 2 * effort.ring);
    add(title, each, "kB", Target::AtMost(150.0));
    Ok(format!("## Size and start\n\n{}", table.text()))
}
