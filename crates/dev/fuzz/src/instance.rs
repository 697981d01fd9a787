//! Hands bytes to a function of `targets.lua`. One simulated instance takes all inputs, as a server does.

use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::Duration;

use splay_runtime::host::Report;
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::{Simulation, SimulationConfig};

thread_local! {
    /// It cannot close at the end of the thread, when the runtime's own variables are gone.
    static SIMULATION: RefCell<ManuallyDrop<Simulation>> = RefCell::new(ManuallyDrop::new(start()));
    static HAS_PASSED: Cell<bool> = const { Cell::new(false) };
}

fn start() -> Simulation {
    let program =
        Program::from_source("targets.lua", include_bytes!("targets.lua"), None).expect("it is Lua");
    let sink = |report| match report {
        Report::Output { line, .. } if line == b"passed" => HAS_PASSED.set(true),
        Report::ThreadDied { error, .. } if error.contains("targets.lua") => panic!("{error}"),
        Report::Ended { reason, .. } => panic!("the instance has ended: {reason:?}"),
        _ => {}
    };
    let config = SimulationConfig { instances: 1, ..SimulationConfig::new(Arc::new(program)) };
    let mut simulation = Simulation::new(config, Recorder::new(), sink).expect("a simulation");
    simulation.run(Duration::from_secs(1)).expect("it starts");
    simulation
}

pub fn feed(target: &str, bytes: &[u8]) {
    let call = format!("feed_the_decoder('{target}', '{}')", bytes.escape_ascii());
    SIMULATION.with_borrow_mut(|simulation| {
        simulation.worker().call(1, &call);
        let end = simulation.now() + Duration::from_secs(1);
        simulation.run(end).expect("it runs");
    });
    assert!(HAS_PASSED.take(), "{call} does not return");
}
