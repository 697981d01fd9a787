//! A testbed on this machine: real splayds with real instances, and a controller with thousands of sessions
//! of fake splayds.

#[allow(dead_code, missing_docs)]
mod fake;
mod real;
mod simulated;

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;

use crate::report::{Table, Target, with_unit};

/// Rows with name, value and target.
struct Rows(Table);

impl Rows {
    fn new() -> Rows {
        Rows(Table::new(&["what", "value", "target"]))
    }

    fn add(&mut self, what: impl Into<String>, value: f64, unit: &str, target: Target) {
        let shown = format!("{}{}", with_unit(value, unit), target.mark(value));
        self.0.row([what.into(), shown, target.text(unit)]);
    }
}

/// Measures with the programs beside `splay`.
pub fn testbed(splay: &Path, sessions: u32) -> anyhow::Result<String> {
    let mut rows = Rows::new();
    real::measure(splay, &mut rows)?;
    simulated::measure(&splay.with_file_name("splay-controller"), sessions, &mut rows)?;
    Ok(format!("## Testbed\n\n{}", rows.0.text()))
}

/// CPU time of all threads of a process, to a hundredth of a second.
fn cpu(process: u32) -> anyhow::Result<Duration> {
    let text = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let rest = text.rsplit_once(')').context("a process has a name")?.1;
    let ticks = rest.split_whitespace().skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    Ok(Duration::from_millis(ticks * 10))
}
