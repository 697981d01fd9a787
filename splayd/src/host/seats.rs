//! Reserves a job's seats and ports, and derives the limits of its jobd from them.
//!
//! A job with churn can take more seats while it runs, when it loses a machine. But the kernel confines a jobd to the ports that it
//! started with, and can't add any. So such a job also holds *standby ports*, which take no seat from anybody until it uses them.
//!
//! They go to any job that finds no other ports. From then on, only the sandbox keeps their former holder from binding them. Native
//! libraries bypass the sandbox, so a job that has any gets no standby ports.

use splay_protocol::session::{MoveSeats, Phase, Seat};

use super::JobHost;
use super::deploy::worker_count;
use super::job::LocalJob;
use crate::confine::{self, Confinement, NativeRules};
use crate::ports::is_outside;

impl JobHost {
    /// Gives more seats to a job that is already here.
    pub(super) fn add_seats(&mut self, job: &mut LocalJob, seats: &[Seat]) -> Result<(), String> {
        if job.phase < Phase::Running {
            self.release_standby_ports(job);
            self.reserve_seats(job, seats)?;
            job.discard_jobd(Phase::Deployed);
            return Ok(());
        }
        self.check_room(job, seats.len())?;
        let Some(unused) = job.standby_ports.len().checked_sub(seats.len()) else {
            let (asked, ports) = (seats.len(), job.standby_ports.len());
            return Err(format!("{asked} more seats requested, but the running job has ports for {ports}"));
        };
        for (seat, port) in seats.iter().zip(job.standby_ports.split_off(unused)) {
            job.seats.insert(seat.seat, port);
        }
        if let Some(jobd) = &job.jobd {
            self.limit_group(job, jobd.pid);
        }
        Ok(())
    }

    /// Gives seats other ports, because another machine with this address uses theirs.
    pub(super) fn move_seats(&mut self, job: &mut LocalJob, order: &MoveSeats) -> Result<(), String> {
        let count = job.order.limits.ports;
        self.ports.jump();
        for old in &order.seats {
            if job.seats.get(&old.seat) != Some(&old.port) {
                continue;
            }
            let new = if job.phase < Phase::Running {
                self.ports.reserve_outside(count, &order.taken)
            } else {
                let usable = job.standby_ports.iter().position(|port| is_outside(*port, count, &order.taken));
                usable.map(|index| job.standby_ports.remove(index))
            };
            let new = new.ok_or("its free ports are in use by another splayd with the same address")?;
            job.seats.insert(old.seat, new);
            self.ports.release(old.port);
        }
        Ok(())
    }

    /// Reserves all of the seats, or none.
    pub(super) fn reserve_seats(&mut self, job: &mut LocalJob, seats: &[Seat]) -> Result<(), String> {
        self.check_room(job, seats.len())?;
        let per_seat = job.order.limits.ports;
        let mut ports = self.ports.reserve_all(seats.len(), per_seat);
        if ports.is_none() {
            ports = self.reserve_among_standby_ports(seats.len(), per_seat);
        }
        let ports = ports.ok_or_else(|| format!("no {per_seat} consecutive ports are free"))?;
        job.seats.extend(seats.iter().map(|seat| seat.seat).zip(ports));
        Ok(())
    }

    /// Reserves ports as if no job had standby ports. The jobs keep the ones that are left over.
    fn reserve_among_standby_ports(&mut self, seats: usize, per_seat: u16) -> Option<Vec<u16>> {
        for port in self.jobs.values().flat_map(|job| &job.standby_ports) {
            self.ports.release(*port);
        }
        self.ports.rewind();
        let reserved = self.ports.reserve_all(seats, per_seat);
        for job in self.jobs.values_mut() {
            let count = job.order.limits.ports;
            job.standby_ports.retain(|port| self.ports.reserve_again(*port, count));
        }
        reserved
    }

    /// The job has been taken out of `self.jobs`, so its own seats count as free there.
    fn seats_left_beside(&self, job: &LocalJob) -> usize {
        (self.free_seats() as usize).saturating_sub(job.seats.len())
    }

    fn check_room(&self, job: &LocalJob, asked: usize) -> Result<(), String> {
        let free = self.seats_left_beside(job);
        if asked > free {
            return Err(format!("{asked} seats requested, {free} free"));
        }
        self.check_job_size(job, job.seats.len() + asked)
    }

    fn check_job_size(&self, job: &LocalJob, seats: usize) -> Result<(), String> {
        let limits = self.config.job;
        if seats > limits.max_instances as usize {
            return Err(format!("{seats} instances of a job requested, {} allowed", limits.max_instances));
        }
        let memory = (seats as u64).saturating_mul(job.order.limits.max_memory_bytes);
        if memory > limits.max_memory_bytes {
            return Err(format!(
                "{memory} bytes of memory for a job requested, {} allowed",
                limits.max_memory_bytes
            ));
        }
        Ok(())
    }

    /// Holds ports for as many of the job's `instances` as could ever run here. Half of the ports stay free, and at least enough
    /// for the free seats, so that other jobs rarely have to take any back.
    pub(super) fn reserve_standby_ports(&mut self, job: &mut LocalJob, instances: usize) {
        if job.order.churn == 0 || job.order.files.iter().any(|file| file.native.is_some()) {
            return;
        }
        let per_seat = usize::from(job.order.limits.ports);
        let for_others = (self.ports.total() / 2).max(self.seats_left_beside(job) * per_seat);
        let affordable = self.ports.unreserved().saturating_sub(for_others) / per_seat;
        let held = job.seats.len() + job.standby_ports.len();
        let most = instances.min(self.config.max_instances as usize).min(held + affordable);
        for seats in held + 1..=most {
            if self.check_job_size(job, seats).is_err() {
                return;
            }
            let Some(port) = self.ports.reserve(job.order.limits.ports) else { return };
            job.standby_ports.push(port);
        }
    }

    fn release_standby_ports(&mut self, job: &mut LocalJob) {
        for port in job.standby_ports.drain(..) {
            self.ports.release(port);
        }
    }

    /// Frees the seats and ports of a job.
    pub(super) fn release_seats(&mut self, job: &mut LocalJob) {
        self.release_standby_ports(job);
        for port in std::mem::take(&mut job.seats).into_values() {
            self.ports.release(port);
        }
    }

    /// The limits of a jobd whose seats have these first ports.
    pub(super) fn plan_confinement(&self, job: &LocalJob, ports: &[u16]) -> Confinement {
        let LocalJob { order, folder, instances_folder, .. } = job;
        let workers = worker_count().min(ports.len() as u32);
        let files = folder.join("files");
        let mut confinement =
            confine::plan_limits(&self.config, &files, instances_folder, &order.limits, ports, workers);
        let libraries = order.files.iter().filter(|file| file.native.is_some());
        let rules =
            NativeRules { machine_ports: self.config.ports, required: (!self.config.is_temporary).into() };
        confinement.native = libraries.clone().next().map(|_| rules);
        // Each instance copies a native library into a file in memory, to which the limit on file sizes applies too.
        confinement.file_bytes = libraries.map(|file| file.bytes).fold(confinement.file_bytes, u64::max);
        if order.private == 1 {
            confinement.add_gates();
        }
        confinement
    }

    /// Unlike the limits that jobd sets itself, those of its control group follow the seats that the job has right now.
    pub(super) fn limit_group(&self, job: &LocalJob, jobd: u32) {
        let Some(groups) = &self.groups else { return };
        let ports: Vec<u16> = job.seats.values().copied().collect();
        let cpu = u64::from(job.order.limits.cpu_permille) * ports.len() as u64;
        if let Err(error) = groups.confine(&job.order.job, jobd, &self.plan_confinement(job, &ports), cpu) {
            tracing::warn!(job = job.order.job, %error, "jobd has no control group");
        }
    }
}
