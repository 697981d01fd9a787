//! Tests protocols as building blocks: the mechanism, the commands around it, and each interface with its test bench.

mod attackers;
mod broadcast;
mod commands;
mod converged;
mod grid;
mod hardships;
mod laws;
mod like_tcp;
mod log;
mod mechanism;
mod members;
mod membership;
mod pipelining;
mod recovery;
mod regions;
mod routing;
mod timeouts;
mod transfers;

use crate::support::{Workspace, splay};

/// A bundled application as app.lua, after some code that observes it.
fn application_after(prelude: &str, name: &str) -> Workspace {
    let file = format!("{}/../../apps/{name}.lua", env!("CARGO_MANIFEST_DIR"));
    Workspace::with(&format!("{prelude}\n{}", std::fs::read_to_string(file).expect("an application")))
}

/// Runs a command that has this status and says this text.
fn says(workspace: &Workspace, command: &str, status: i32, text: &str) {
    let outcome = splay(workspace, command).ended(status);
    let said = outcome.out + &outcome.err;
    assert!(said.contains(text), "{command}: no `{text}` in {said}");
}

/// The values of a measure in the last run.
fn samples(workspace: &Workspace, name: &str) -> Vec<f64> {
    let text = workspace.result("samples.csv");
    let rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
    rows.filter(|row| row[2] == name).map(|row| row[3].parse().expect("a number")).collect()
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// The bench of an interface as app.lua, for the module `wrong`.
fn bench_with(interface: &str, wrong: &str) -> Workspace {
    let workspace = Workspace::with(&format!("require('bench.{interface}').run 'wrong'"));
    workspace.write("wrong.lua", wrong);
    workspace
}

/// Two layers of a protocol set no global, the second works after the first has stopped, and then the program ends.
fn two_layers_stop(protocol: &str, works: &str) {
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
         if '{protocol}' == 'pastry' then require 'pastry' end -- its released module has globals
         local globals, module = misc.size(_G), require '{protocol}'
         local first, second = module.start {{}}, module.start {{ name = 'second' }}
         events.run(function()
           events.sleep(20) assert(first.is_ready) first:stop() events.sleep(20)
           assert({works}) assert(misc.size(_G) == globals)
           events.sleep(10 * job.position) second:stop()
         end)"
    ));
    says(&workspace, "sim app.lua -n 4 --for 10m", 0, "4 finished");
}
