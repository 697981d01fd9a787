//! Converts the state into the types of the API.

use splay_protocol::api;
use splay_protocol::api::{ChurnReport, InstanceState, MachineStatus};
use splay_protocol::session::Ending;

use super::*;

fn seconds(us: Micros) -> f64 {
    us as f64 / 1e6
}

impl State {
    /// Converts a splayd, with its last status message.
    pub fn splayd_view(&self, splayd: &Splayd) -> api::Splayd {
        let (record, info) = (&splayd.record, &splayd.record.info);
        let status = splayd.status.as_ref().map(|(at, status)| MachineStatus {
            load: (
                status.load_milli.0 as f64 / 1000.0,
                status.load_milli.1 as f64 / 1000.0,
                status.load_milli.2 as f64 / 1000.0,
            ),
            free_memory_bytes: status.free_memory_bytes,
            memory_bytes: status.memory_bytes,
            free_disk_bytes: status.free_disk_bytes,
            uptime: status.uptime_seconds as f64,
            // A splayd reports what its clock lacks.
            clock: status.clock.map(|clock| {
                (clock.offset_us.saturating_neg() as f64 / 1e6, clock.round_trip_us as f64 / 2e6)
            }),
            spool_bytes: status.spool_bytes,
            disk_full: splayd.has_full_disk(),
            at: seconds(*at),
        });
        api::Splayd {
            id: record.id.clone(),
            name: info.name.clone(),
            state: splayd.state,
            since: seconds(record.since_us),
            enrolled_at: seconds(record.enrolled_us),
            labels: splayd.labels(),
            address: splayd.address().to_owned(),
            ports: info.ports,
            version: info.version.clone(),
            os: info.os.clone(),
            architecture: info.architecture.clone(),
            kernel: info.kernel.clone(),
            max_instances: info.max_instances,
            used_instances: splayd.used,
            maxima: info.maxima.clone(),
            country: info.country.clone(),
            place: info.place.map(|(north, east)| (north as f64 / 1e6, east as f64 / 1e6)),
            native: info.native.clone(),
            degraded: info.degraded.clone(),
            status,
            drained: record.drained,
            exclusive: splayd.kept_for.clone(),
        }
    }

    /// Returns the entry of a job in lists.
    pub fn job_summary(&self, job: &Job) -> api::JobSummary {
        let seats =
            || job.hosts.values().flat_map(|host| host.seats.values()).filter(|seat| seat.position > 0);
        let state = job.progress.state;
        let failed_lives = &job.progress.failed_positions;
        let unmarked = || seats().filter(|seat| !failed_lives.contains(&seat.position));
        let finished = |seat: &&Seat| {
            seat.state == InstanceState::Ended
                && seat.ending == Some(Ending::Finished)
                && !seat.has_failed(state)
        };
        // An instance reports its first dead thread at once, but their number only when it exits.
        let with_dead_threads = seats().filter(|seat| seat.thread_error.is_some()).count() as u64;
        api::JobSummary {
            id: job.spec.id.clone(),
            name: job.spec.submission.name.clone(),
            owner: job.spec.owner.clone(),
            state,
            why: job.progress.why.clone(),
            kill_cause: job.progress.kill_cause,
            instances: job.instances(),
            running: seats().filter(|seat| seat.state == InstanceState::Running).count() as u32,
            finished: unmarked().filter(finished).count() as u32,
            failed: (failed_lives.len() + unmarked().filter(|seat| seat.has_failed(state)).count()) as u32,
            thread_errors: job.progress.thread_errors.max(with_dead_threads),
            submitted_at: seconds(job.spec.submitted_us),
            started_at: job.progress.start_at_us.map(seconds),
            ended_at: job.progress.ended_us.map(seconds),
            kept_seats: self.kept_until_end(job),
            private: job.spec.private,
            verdict: job.verdict(),
        }
    }

    /// Returns a job without its history and the names of missing results, which are in the store.
    pub fn job_view(&self, job: &Job) -> api::Job {
        let member = |position: u32| {
            let (splayd, _, seat) = job.seat(position)?;
            let failed_last = seat.has_failed(job.progress.state);
            let failed_earlier = !failed_last && job.progress.failed_positions.contains(&position);
            Some(api::Instance {
                position,
                splayd: splayd.to_owned(),
                splayd_name: self.splayd_name(splayd),
                ip: self.splayds.get(splayd).map(|splayd| splayd.address().to_owned()).unwrap_or_default(),
                port: seat.port,
                state: seat.state,
                started_at: seat.started_us.map(seconds),
                ended_at: seat.ended_us.map(seconds),
                ending: seat.ending,
                detail: if failed_earlier { "an earlier life failed: see its log" } else { &seat.detail }
                    .to_owned(),
                thread_error: seat.thread_error.clone(),
                usage: seat.usage,
                current_usage: seat.current_usage.filter(|_| seat.state == InstanceState::Running),
                failed: failed_last || failed_earlier,
            })
        };
        let late =
            job.hosts.values().flat_map(|host| host.seats.values()).filter_map(|seat| seat.late_us).collect();
        let churn = job.churn.as_ref().map(|replay| ChurnReport {
            steps: replay.schedule().events().len() as u64,
            done: job.progress.churn_done,
            moved: job.progress.moved,
            spares: self.spare_seats(job),
            sent: job.progress.churn_sent as u64,
            lateness: job.progress.lateness.spread(),
            replacements: job.progress.replacements.spread(),
            ends_after: replay.schedule().end().as_secs_f64(),
        });
        api::Job {
            summary: self.job_summary(job),
            submission: job.spec.submission.clone(),
            seed: job.spec.seed.to_string(),
            app: job.spec.app.clone(),
            files: job.spec.files.clone(),
            members: (1..=job.instances()).filter_map(member).collect(),
            releases: job.progress.releases.iter().cloned().collect(),
            messages: job.progress.messages.clone(),
            start_skew: spread(late),
            churn,
            history: Vec::new(),
            checks: job.progress.judgement.iter().flat_map(|judged| judged.checks.clone()).collect(),
            logs: job.progress.logs.clone(),
            missing_results: api::MissingResults {
                count: if job.progress.removed_us.is_some() { 0 } else { job.progress.left_out_results },
                files: Vec::new(),
                interrupted_splayds: job.progress.interrupted_splayds.iter().cloned().collect(),
            },
            removed_at: job.progress.removed_us.map(seconds),
            queue: self.queue_place(job),
        }
    }
}
