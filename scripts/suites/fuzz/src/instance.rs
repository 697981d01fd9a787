//! Hands bytes to a function of `targets.lua`. One simulated instance takes all inputs, as a server does. A shared Lua state
//! decodes familiar records in its own way, so there's an instance in each kind of state, and their results must agree.

use std::cell::RefCell;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::Duration;

use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::{Simulation, SimulationConfig};

thread_local! {
    /// They cannot close at the end of the thread, when the runtime's own variables are gone.
    static SIMULATIONS: RefCell<ManuallyDrop<[Simulation; 2]>> = RefCell::new(ManuallyDrop::new([false, true].map(start)));
    static RESULT: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

fn start(shares_lua_state: bool) -> Simulation {
    let program =
        Program::from_source("targets.lua", include_bytes!("targets.lua"), None).expect("it is Lua");
    let sink = |report: Event| match report.what {
        EventKind::Output { line, .. } if line.starts_with(b"passed") => RESULT.set(Some(line)),
        EventKind::ThreadDied { error, .. } if error.contains("targets.lua") => panic!("{error}"),
        EventKind::Ended { ending: reason, .. } => panic!("the instance has ended: {reason:?}"),
        _ => {}
    };
    let config =
        SimulationConfig { instances: 1, shares_lua_state, ..SimulationConfig::new(Arc::new(program)) };
    let mut simulation = Simulation::new(config, Recorder::new(), sink).expect("a simulation");
    simulation.run(Duration::from_secs(1)).expect("it starts");
    simulation
}

pub fn feed(target: &str, bytes: &[u8]) {
    let call = format!("feed_the_decoder('{target}', '{}')", bytes.escape_ascii());
    let [separate, shared] = SIMULATIONS.with_borrow_mut(|simulations| {
        simulations.each_mut().map(|simulation| {
            simulation.worker().call(1, &call);
            let end = simulation.now() + Duration::from_secs(1);
            simulation.run(end).expect("it runs");
            RESULT.take().unwrap_or_else(|| panic!("{call} does not return")).escape_ascii().to_string()
        })
    });
    assert_eq!(shared, separate, "{call} depends on the kind of Lua state");
}
