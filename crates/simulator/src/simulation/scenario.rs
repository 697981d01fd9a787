//! Churn and faults of a simulation, at their virtual times.
//!
//! `slow` and `pause` also act on unfinished work, for as long as they last.

use std::net::IpAddr;

use splay_model::churn::{ChurnEvent, NodeAction};
use splay_model::faults::{CrashMode, Fault};
use splay_model::scenario::{
    Due, FaultEvent, OccurrenceId, Order, ScenarioChange, ScenarioReport, StartOrder,
};
use splay_runtime::host::InstanceConfig;
use splay_runtime::worker::{ScenarioEngine, Worker, apply};

use super::{Simulation, address};
use crate::observer::Observation;
use crate::recording::EntryKind;
use crate::time::nanoseconds;

impl Simulation {
    /// Executes the churn and faults that are due.
    pub(super) fn follow_scenario(&mut self) {
        if self.scenario.has_pending_restarts() {
            self.restart_pending();
        }
        if self.scenario.next_at().is_none_or(|at| at > self.now()) {
            return;
        }
        let (now, instances) = (self.now(), self.config.instances);
        loop {
            let worker = &self.worker;
            let live = || (1..=instances).filter(|&node| worker.is_live(node)).collect();
            match self.scenario.due(now, live) {
                None => return,
                Some(Due::Churn { events, live, instant }) => {
                    let lists = self.lists.among(live, instant);
                    self.worker.set_live_lists(lists.clone());
                    self.live_lists = Some(lists);
                    self.worker.watch_jump(events.len());
                    events.into_iter().for_each(|event| self.apply_churn(event));
                }
                Some(Due::Question(question)) => {
                    let selection = self.worker.select(&question, instances);
                    for warning in selection.warnings(&question) {
                        self.worker.warn(warning);
                    }
                    if let Some(warning) = self.scenario.answer(selection.matches()) {
                        self.worker.depart(warning);
                    }
                }
                Some(Due::Fault(event)) => {
                    self.report(ScenarioChange::from(&event), Some(event.occurrence()));
                    let loses_power = is_power_failure(&event);
                    let worker = &self.worker;
                    let orders = self.scenario.apply_fault(event, instances, |node| worker.is_live(node));
                    self.apply_orders(orders, loses_power);
                    // Nodes that have left already start at once.
                    self.restart_pending();
                }
            }
        }
    }

    fn restart_pending(&mut self) {
        let worker = &self.worker;
        let orders = self.scenario.restart_pending(|node| worker.is_live(node));
        self.apply_orders(orders, false);
    }

    fn apply_orders(&mut self, orders: Vec<Order>, loses_power: bool) {
        let changes_life = |order: &&Order| {
            matches!(order, Order::Start(_) | Order::Stop(_) | Order::End(_) | Order::Leave(..))
        };
        self.worker.watch_jump(orders.iter().filter(changes_life).count());
        orders.into_iter().for_each(|order| self.apply_order(order, loses_power));
    }

    fn report(&mut self, change: ScenarioChange, occurrence: Option<OccurrenceId>) {
        let at = self.now();
        self.excuses.follow(at, &change);
        let (instance, text) = match &change {
            ScenarioChange::Churn { event, .. } => (event.node, format!("{:?}", event.action).to_lowercase()),
            ScenarioChange::FaultBegan(fault) => (0, fault.to_string()),
            ScenarioChange::FaultEnded(fault) => (0, format!("end of {fault}")),
        };
        self.recorder.borrow_mut().record(nanoseconds(at), EntryKind::Fault, instance, &[text.as_bytes()]);
        self.scenario_reports.push(ScenarioReport { at, change, occurrence });
    }

    fn apply_churn(&mut self, event: ChurnEvent) {
        let applied = self.worker.is_live(event.node) || event.action == NodeAction::Start;
        self.report(ScenarioChange::Churn { event, applied }, None);
        let order = self.scenario.apply_churn(event);
        self.apply_order(order, false);
    }

    /// Executes an order, with its effects on the disk of the instance.
    fn apply_order(&mut self, order: Order, loses_power: bool) {
        match order {
            Order::Stop(node) | Order::Vanish(node) if self.worker.is_live(node) => {
                apply(self, order);
                if loses_power && self.disks.borrow_mut().fail_power(node) {
                    self.worker.warn_of_threshold(
                        "a power failure spared unsynced data, because it can only undo the last 1,024 \
                         writes to a file, and the last 64 name changes that replaced up to 4 MiB",
                    );
                }
                let (at, disk) = (nanoseconds(self.now()), self.disks.borrow().get(node));
                for loss in &disk.map_or(Vec::new(), |disk| disk.take_losses()) {
                    self.recorder.borrow_mut().observe(Observation::FileLoss { at, node, loss });
                }
            }
            Order::Start(StartOrder { node, keeps_files: false, .. }) => {
                apply(self, order);
                if let Some(disk) = self.disks.borrow().get(node) {
                    disk.wipe();
                }
            }
            _ => apply(self, order),
        }
    }
}

/// Whether a fault begins that stops machines, not only their programs.
fn is_power_failure(event: &FaultEvent) -> bool {
    let FaultEvent::Begin(_, Fault::Crash { mode, .. } | Fault::Restart { mode, .. }) = event else {
        return false;
    };
    *mode == CrashMode::Silently
}

impl ScenarioEngine for Simulation {
    fn worker(&mut self) -> &mut Worker {
        &mut self.worker
    }

    fn configure(&mut self, position: u32) -> InstanceConfig {
        let starts = &mut self.starts[position as usize - 1];
        let seed = self.config.seed.of_instance(position, *starts);
        let is_restart = *starts > 0;
        *starts += 1;
        let node = self.twins.iter().find(|pair| pair.twin == position).map_or(position, |pair| pair.node);
        let mut job = self.live_lists.as_ref().unwrap_or(&self.lists).job(node);
        job.is_restart = is_restart;
        let owner = self.worker.next_owner();
        self.driver(|driver| driver.set_disk(owner, position));
        if !self.config.alone {
            let home = IpAddr::V4(address(position));
            self.driver(|driver| driver.set_home(owner, home));
        }
        InstanceConfig {
            program: self.config.program.clone(),
            arguments: self.config.arguments.clone(),
            job: (!self.config.alone).then_some(job),
            mode: (self.config.modes.0)(position),
            jit: self.config.jit == Some(true),
            compact: false,
            seed: Some(seed),
            max_memory_bytes: self.config.max_memory_bytes,
        }
    }

    fn begin_fault(&mut self, id: OccurrenceId, fault: Fault) {
        let lasts = !fault.is_momentary();
        let applied = self.driver(|driver| driver.network_mut().begin_fault(fault));
        let applied = applied.expect("faults of a plan have been checked");
        if lasts {
            self.applied.insert(id, applied);
        }
    }

    fn end_fault(&mut self, id: OccurrenceId, _: &Fault) {
        if let Some(applied) = self.applied.remove(&id) {
            self.driver(|driver| driver.network_mut().end_fault(applied));
        }
    }

    fn disconnect(&mut self, node: u32) {
        let cut = self.driver(|driver| driver.network_mut().cut_off(node));
        self.disconnected.insert(node, cut);
    }

    fn reconnect(&mut self, node: u32) {
        let cut = self.disconnected.remove(&node).expect("only an offline node comes online");
        self.driver(|driver| driver.network_mut().end_fault(cut));
    }
}
