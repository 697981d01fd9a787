//! Executes the orders of a scenario on a worker, for every engine.

use splay_model::departure::Departure;
use splay_model::faults::Fault;
use splay_model::scenario::{OccurrenceId, Order, StartOrder};

use super::Worker;
use crate::host::{Event, EventKind, InstanceConfig, InstanceMode, InstanceNumber};

/// The parts of an order that differ between engines.
pub trait ScenarioEngine {
    /// The worker that hosts the instances.
    fn worker(&mut self) -> &mut Worker;

    /// Returns the configuration for the next start of an instance.
    fn configure(&mut self, node: InstanceNumber) -> InstanceConfig;

    /// Applies a fault to the network.
    fn begin_fault(&mut self, id: OccurrenceId, fault: Fault);

    /// Removes a fault from the network.
    fn end_fault(&mut self, id: OccurrenceId, fault: &Fault);

    /// Drops all packets from and to a node.
    fn disconnect(&mut self, node: InstanceNumber);

    /// Undoes [`ScenarioEngine::disconnect`].
    fn reconnect(&mut self, node: InstanceNumber);
}

impl Worker {
    /// Reports a departure that concerns no single instance.
    pub fn depart(&self, departure: Departure) {
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Event {
            at,
            what: EventKind::Departure { instance: 0, departure: Box::new(departure) },
        });
    }
}

/// Executes an order. Orders for instances that the worker does not host have no effect.
pub fn apply(engine: &mut impl ScenarioEngine, order: Order) {
    match order {
        Order::BeginFault(id, fault) => engine.begin_fault(id, fault),
        Order::EndFault(id, fault) => engine.end_fault(id, &fault),
        Order::SetConditions(node, conditions) => engine.worker().set_conditions(node, conditions),
        Order::Call(node, code) => engine.worker().call(node, &code),
        Order::Suspend(node) => engine.worker().suspend(node),
        Order::Resume(node) => engine.worker().resume(node),
        Order::Stop(node) => engine.worker().kill(node),
        Order::End(node) => engine.worker().stop(node),
        Order::Leave(node, grace) => engine.worker().stop_gracefully(node, grace),
        Order::Offline(node) => {
            engine.disconnect(node);
            engine.worker().take_offline(node);
        }
        Order::Online(node) => {
            engine.reconnect(node);
            engine.worker().bring_online(node);
        }
        Order::Vanish(node) => {
            engine.disconnect(node);
            engine.worker().kill(node);
        }
        Order::Start(StartOrder { node, keeps_files, conditions, suspended }) => {
            engine.worker().stop(node);
            let config = engine.configure(node);
            if let (false, InstanceMode::Sandboxed(sandbox)) = (keeps_files, &config.mode) {
                // The program finds files that cannot be removed, and reports more than a message here could.
                let _ = std::fs::remove_dir_all(&sandbox.directory);
            }
            let worker = engine.worker();
            worker.start(node, config);
            worker.set_conditions(node, conditions);
            if suspended {
                worker.suspend(node);
            }
        }
    }
}
