//! The instances of a worker: starts, stops and pauses them, and passes on news about the job.

use std::rc::Rc;
use std::time::Duration;

use splay_drivers::driver::{Owner, OwnerLimits};
use splay_model::NodeLists;
use splay_model::scenario::MachineConditions;
use splay_scheduler::share::CpuShare;

use super::{InstanceSlot, NO_DEADLINE, Throttle, Worker};
use crate::host::{EndReason, Event, EventKind, InstanceConfig, InstanceMode, InstanceNumber, ResourceUsage};
use crate::vm::{Instance, Setup, SharedState};

impl Worker {
    /// Opens an instance, in the shared state if there is one and the instance may use it.
    fn open_instance(
        &mut self,
        number: InstanceNumber,
        owner: Owner,
        config: &InstanceConfig,
    ) -> Result<Instance, String> {
        let separate = matches!(config.mode, InstanceMode::Sandboxed(_)) || config.max_memory_bytes.is_some();
        let sharing = self.sharing.filter(|_| !separate);
        if let (Some(tuning), None) = (sharing, &self.shared) {
            self.shared = Some(SharedState::open(self.totals.table_seed.get(), tuning)?);
        }
        let setup = self.setup.take().filter(|setup| setup.fits(config));
        let new = || Rc::new(Setup::new(config, self.driver.clone(), self.sink.clone(), self.totals.clone()));
        let setup = self.setup.insert(setup.unwrap_or_else(new)).clone();
        Instance::open(
            (number, owner),
            config,
            setup,
            self.watchdog.as_ref(),
            self.shared.as_ref().filter(|_| sharing.is_some()),
        )
    }

    /// Starts an instance. Errors arrive as an [`EventKind::Ended`].
    pub fn start(&mut self, number: InstanceNumber, config: InstanceConfig) {
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Event { at, what: EventKind::Started { instance: number } });
        if let Some(slot) = self.open(number, config) {
            self.queue(slot);
        }
    }

    /// As [`Worker::start`], ahead of all queued instances.
    pub fn start_first(&mut self, number: InstanceNumber, config: InstanceConfig) {
        self.start(number, config);
        if let Some(last) = self.runnable.pop_back() {
            self.runnable.push_front(last);
        }
    }

    /// Prepares an instance, but runs nothing of it until [`Worker::release`]. Errors arrive as a
    /// [`EventKind::Ended`].
    pub fn load(&mut self, number: InstanceNumber, config: InstanceConfig) {
        let program = config.program.clone();
        if let Some(slot) = self.open(number, config) {
            let entry = &mut self.slots[slot as usize];
            entry.start_unreported = true;
            if let Some(Err(message)) = entry.instance.as_ref().map(|instance| instance.preload(&program)) {
                self.close(slot, EndReason::Error(message));
            }
        }
    }

    /// Runs a loaded instance. An [`EventKind::Started`] follows when it begins.
    pub fn release(&mut self, number: InstanceNumber) {
        if let Some(&slot) = self.by_number.get(&number) {
            self.queue(slot);
        }
    }

    fn open(&mut self, number: InstanceNumber, config: InstanceConfig) -> Option<u32> {
        let owner = Owner(self.slots.len() as u32);
        let (owner_limits, cpu_permille) = owner_limits(&config);
        self.driver.borrow_mut().register_owner(owner, &owner_limits);
        match self.open_instance(number, owner, &config) {
            Ok(instance) => {
                if let Some(node) = self.offline.get_mut(&number) {
                    node.is_paused = false;
                }
                let suspended = self.is_offline(number);
                self.slots.push(InstanceSlot {
                    instance: Some(instance),
                    number,
                    queued: false,
                    start_unreported: false,
                    deadline: NO_DEADLINE,
                    suspended,
                    is_faulty: false,
                    throttle: CpuShare::new(cpu_permille)
                        .map(|share| Box::new(Throttle { share: Some(share), ..Throttle::default() })),
                });
                self.by_number.insert(number, owner.0);
                self.totals.stopped.borrow_mut().remove(&number);
                self.live += 1;
                Some(owner.0)
            }
            Err(message) => {
                let at = self.driver.borrow().wall();
                let reason = EndReason::Error(message);
                let usage = ResourceUsage::default();
                (self.sink.borrow_mut())(Event {
                    at,
                    what: EventKind::Ended { instance: number, ending: reason, usage, drawn: 0 },
                });
                None
            }
        }
    }

    /// Whether all instances have ended, and their data have left.
    pub fn is_empty(&self) -> bool {
        self.live == 0 && !self.driver.borrow().has_unsent_data()
    }

    /// Ends an instance.
    pub fn stop(&mut self, number: InstanceNumber) {
        if let Some(&slot) = self.by_number.get(&number) {
            self.close(slot, EndReason::Stopped);
        }
    }

    /// Ends an instance as SIGKILL ends a process: the bytes in the buffers of its files are lost.
    pub fn kill(&mut self, number: InstanceNumber) {
        let slot = self.by_number.get(&number).map(|&slot| &self.slots[slot as usize]);
        if let Some(instance) = slot.and_then(|slot| slot.instance.as_ref()) {
            instance.prepare_kill();
        }
        self.stop(number);
    }

    /// Calls the program's `job.on_stop`. The instance ends when that has returned, or after `grace`. Without
    /// such a function it ends at once.
    pub fn stop_gracefully(&mut self, number: InstanceNumber, grace: Duration) {
        let Some(&slot) = self.by_number.get(&number) else { return };
        self.account_cpu(None);
        self.since = self.driver.borrow().now();
        self.account_cpu(Some(slot));
        self.expose_again(slot);
        let entry = &self.slots[slot as usize];
        if entry.instance.as_ref().is_some_and(|instance| instance.begin_graceful_stop(self.since, grace)) {
            self.queue(slot);
        } else {
            self.close(slot, EndReason::Stopped);
        }
    }

    /// Pauses an instance until [`Worker::resume`]. Its wakes are kept.
    pub fn suspend(&mut self, number: InstanceNumber) {
        if let Some(node) = self.offline.get_mut(&number) {
            node.is_paused = true;
            return;
        }
        if let Some(&slot) = self.by_number.get(&number) {
            let entry = &mut self.slots[slot as usize];
            entry.suspended = true;
            entry.instance.iter().for_each(|instance| instance.pause_work(true));
            if let Some(throttle) =
                entry.throttle.as_mut().filter(|throttle| throttle.works_until > self.since)
            {
                // Its piece of work has no end until it resumes.
                throttle.works_until = Duration::MAX;
            }
        }
    }

    /// Continues a suspended instance.
    pub fn resume(&mut self, number: InstanceNumber) {
        if let Some(node) = self.offline.get_mut(&number) {
            node.is_paused = false;
            return;
        }
        let Some(&slot) = self.by_number.get(&number) else { return };
        let entry = &mut self.slots[slot as usize];
        entry.suspended = false;
        entry.instance.iter().for_each(|instance| instance.pause_work(false));
        let has_missed =
            entry.throttle.as_mut().is_some_and(|throttle| std::mem::take(&mut throttle.missed_run));
        self.reschedule_work(slot);
        if has_missed {
            self.queue(slot);
        }
    }

    /// Sets the conditions of an instance's machine, which faults change.
    pub fn set_conditions(&mut self, number: InstanceNumber, conditions: MachineConditions) {
        let Some(&slot) = self.by_number.get(&number) else { return };
        let is_virtual = self.driver.borrow().is_virtual();
        let entry = &mut self.slots[slot as usize];
        entry.is_faulty = is_virtual && conditions != MachineConditions::default();
        // A limit of its configuration stays in force.
        if !is_virtual && entry.share().is_none_or(|share| share.permille() == 0) {
            let slowed = conditions.slowness > 1.0;
            entry.throttle().share = slowed.then(|| CpuShare::slowed(conditions.slowness));
        }
        if let Some(instance) = &entry.instance {
            instance.set_conditions(conditions);
        }
        if !entry.suspended {
            self.reschedule_work(slot);
        }
    }

    /// Sets the nodes that are live according to the churn schedule. `job.nodes()` returns them in all instances.
    pub fn set_live_lists(&self, lists: NodeLists) {
        self.totals.live_lists.replace(Some(lists));
    }

    /// Sets the nodes that are really alive, for an instance's `job.get_live_nodes()`. Its number is its position in the job.
    pub fn set_live_nodes(&self, number: InstanceNumber, lists: NodeLists) {
        let slot = self.by_number.get(&number).map(|&slot| &self.slots[slot as usize]);
        if let Some(instance) = slot.and_then(|slot| slot.instance.as_ref()) {
            instance.set_live_nodes(lists);
        }
    }

    /// Sets `job.started` of an instance that is loaded and not released.
    pub fn set_job_start(&self, number: InstanceNumber, started_us: u64) {
        self.totals.job_start_us.set(started_us);
        let slot = self.by_number.get(&number).map(|&slot| &self.slots[slot as usize]);
        if let Some(instance) = slot.and_then(|slot| slot.instance.as_ref()) {
            instance.set_job_start(started_us);
        }
    }

    /// Sets the hosts that a sandboxed instance may not contact. Open connections stay open.
    pub fn set_blacklist(&self, number: InstanceNumber, hosts: &[String]) {
        let slot = self.by_number.get(&number).map(|&slot| &self.slots[slot as usize]);
        if let Some(instance) = slot.and_then(|slot| slot.instance.as_ref()) {
            instance.set_blacklist(hosts.to_vec());
        }
    }

    pub(super) fn close(&mut self, slot: u32, reason: EndReason) {
        if self.running == Some(slot) {
            self.account_cpu(None);
        }
        self.charge_runs();
        self.watch_slot(slot, true);
        self.expose_again(slot);
        let is_own_end = matches!(reason, EndReason::Finished | EndReason::Exit(_));
        if is_own_end {
            self.keep_last_state(slot);
        }
        let entry = &mut self.slots[slot as usize];
        entry.deadline = NO_DEADLINE;
        if let Some(instance) = entry.instance.take() {
            self.by_number.remove(&entry.number);
            if self.is_virtual {
                self.totals.stopped.borrow_mut().insert(entry.number);
            }
            self.live -= 1;
            self.activity.begin_close(entry.number);
            if is_own_end || reason == EndReason::Stopped {
                instance.conclude_checks(is_own_end);
            }
            let is_judge = self.exposed.judges.end(slot, &instance, is_own_end);
            if let Some(retired) = instance.close(reason, self.live == 0, is_judge) {
                self.exposed.judges.retire(slot, retired);
            }
            self.activity.end();
        }
    }
}

/// Position and rates of an instance for the driver, and its CPU share.
fn owner_limits(config: &InstanceConfig) -> (OwnerLimits, u32) {
    let position = config.job.as_ref().map_or(0, |job| job.position);
    match &config.mode {
        InstanceMode::Sandboxed(sandbox) => {
            let owner_limits = OwnerLimits {
                position,
                send_bytes_per_second: sandbox.send_bytes_per_second,
                receive_bytes_per_second: sandbox.receive_bytes_per_second,
            };
            (owner_limits, sandbox.cpu_permille)
        }
        InstanceMode::Interpreter | InstanceMode::Hosted => {
            (OwnerLimits { position, ..OwnerLimits::default() }, 0)
        }
    }
}
