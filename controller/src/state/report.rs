//! Applies reports of splayds exactly once: the number of a report is stored together with its
//! effects.
//!
//! The controller acknowledges a report only after that commit.
//!
//! A controller that was killed reads its state back and waits for the splayds. Each splayd says what it
//! hosts, and the controller sends the missing orders again. Orders are idempotent.

use splay_protocol::api::{InstanceState, JobState};
use splay_protocol::session::{
    CounterRow, Ending, Event as SplaydEvent, InstanceEnded, InstanceStarted, JobUsage, Report, ThreadDied,
    UsageTotals,
};

use super::checked_report::Fault;
use super::job_data::is_power_of_ten;
use super::*;

/// Most kinds of messages that a job counts apart. Further ones count as [`UNKNOWN_KIND`].
const MAX_KINDS: usize = 256;
const UNKNOWN_KIND: &str = "(unknown)";

/// Difference that the clocks of a splayd and the controller may have, and the length of a row.
const COUNTER_TOLERANCE_SECONDS: u64 = 120;

impl State {
    pub(super) fn report(
        &mut self,
        now: Micros,
        splayd: &str,
        report: CheckedReport,
    ) -> Result<(), Rejected> {
        let (report, fault) = report.into_parts();
        if report.sequence > MAX_NUMBER {
            return Err(Rejected::Protocol(format!("no splayd has sent {} reports", report.sequence)));
        }
        self.skip_missing_reports(now, splayd, report.sequence);
        let known = self.splayds.get_mut(splayd).ok_or_else(|| Rejected::NoSplayd(splayd.to_owned()))?;
        let fresh = report.sequence == known.sequence + 1;
        known.sequence = known.sequence.max(report.sequence);
        let acknowledged = known.sequence;
        if fresh {
            known.reported_us = now;
            if now.saturating_sub(report.at_us) > congestion::BACKLOG_AGE {
                self.note_congestion(now, splayd);
            }
            self.changed.sequences.insert(splayd.to_owned());
            self.apply_report(now, splayd, report);
            if let Some(Fault { job, text }) = fault {
                self.tell_bad_report(now, splayd, &job, &text);
            }
            self.give_up_lost_jobs(now, splayd);
        }
        self.actions.push(Action::Ack(splayd.to_owned(), acknowledged));
        Ok(())
    }

    /// Accepts that reports before number `next` do not come: they were acknowledged before the controller's data were
    /// restored, or belong to another controller. The jobs that the splayd hosts say so.
    pub(super) fn skip_missing_reports(&mut self, now: Micros, splayd: &str, next: u64) {
        let Some(known) = self.splayds.get_mut(splayd) else { return };
        let first = known.sequence + 1;
        if next <= first {
            return;
        }
        let missing = next - first;
        known.sequence = next - 1;
        self.changed.sequences.insert(splayd.to_owned());
        tracing::warn!(splayd, missing, next, "reports are missing");
        let hosts = |job: &&String| {
            let host = self.jobs.get(*job).and_then(|job| job.hosts.get(splayd));
            host.is_some_and(|host| host.phase.holds())
        };
        let concerned: Vec<String> =
            self.hosting.get(splayd).into_iter().flatten().filter(hosts).cloned().collect();
        let name = self.splayd_name(splayd);
        for id in concerned {
            let text = format!(
                "{name}: {missing} reports are missing, because the controller's data are older than them: \
                 instances may count as lost, and lines and results may be missing"
            );
            self.add_event(now, &id, JobEventKind::note(text));
        }
    }

    /// Notes a bad value in the history of a job that the splayd hosts. A history names only some of many.
    fn tell_bad_report(&mut self, now: Micros, splayd: &str, id: &str, text: &str) {
        let job = self.jobs.get_mut(id).filter(|job| job.hosts.contains_key(splayd));
        let Some(job) = job else { return };
        job.bad_reports += 1;
        if is_power_of_ten(job.bad_reports) {
            let text = format!("{}: {text}", self.splayd_name(splayd));
            self.add_event(now, id, JobEventKind::note(text));
        }
    }

    fn apply_report(&mut self, now: Micros, splayd: &str, report: Report) {
        let at = report.at_us;
        let id = report.event.job().to_owned();
        let takes_more_seats = self.jobs.get(&id).is_some_and(Job::takes_more_seats);
        // A splayd can only report about its own part of a job.
        let Some(host) = self.jobs.get_mut(&id).and_then(|job| job.hosts.get_mut(splayd)) else { return };
        let holds = host.phase.holds();
        let can_only_refuse_more_seats = takes_more_seats && host.phase >= HostPhase::Listed;
        match report.event {
            SplaydEvent::Logs(batch) => {
                self.received_lines += u64::from(batch.lines);
                return self.add_logs(now, splayd, &id, report.sequence, batch);
            }
            SplaydEvent::LogsDropped(event) => {
                let job = self.jobs.get_mut(&id).expect("it was there above");
                let logs = &mut job.progress.logs;
                logs.dropped_lines = logs.dropped_lines.saturating_add(event.lines);
                let why = match event.disk_full {
                    0 => "its spool got full, because the controller was away or the link is slow",
                    _ => "its disk is full",
                };
                let (name, lines, bytes) = (self.splayd_name(splayd), event.lines, event.bytes);
                let text = format!("{name}: dropped {lines} log lines of {bytes} bytes: {why}");
                return self.add_event(now, &id, JobEventKind::note(text));
            }
            SplaydEvent::Result(part) => return self.add_result(now, splayd, &id, part),
            SplaydEvent::ResultDropped(file) => return self.result_dropped(now, splayd, file),
            SplaydEvent::Counters(counters) => return self.add_counters(now, splayd, &id, counters.rows),
            SplaydEvent::Views(event) => return self.add_views(now, splayd, &id, event.views),
            SplaydEvent::Ended(event) => return self.instance_ended(now, at, splayd, &id, event),
            SplaydEvent::ThreadDied(event) => return self.thread_died(splayd, &id, event),
            _ if !holds => return,
            SplaydEvent::Deployed(event) => self.accept_ports(splayd, &id, event.seats),
            SplaydEvent::DeployRefused(event) if can_only_refuse_more_seats => {
                self.cancel_requested_seats(now, &id, splayd, &event.reason);
            }
            SplaydEvent::DeployRefused(event)
                if host.seats.values().any(|seat| seat.started_us.is_some()) =>
            {
                return self.lose_host(now, &id, splayd, &event.reason);
            }
            SplaydEvent::DeployRefused(event) => self.remove_host(now, &id, splayd, &event.reason),
            SplaydEvent::Ready(_) => host.phase = host.phase.max(HostPhase::Loaded),
            SplaydEvent::Started(event) => return self.instance_started(now, at, splayd, &id, event),
            SplaydEvent::Limit(event) => {
                let (position, allowed, reached) = (event.position, event.allowed, event.reached);
                return self.add_event(
                    at,
                    &id,
                    JobEventKind::Limit { position, limit: event.limit, allowed, reached },
                );
            }
            SplaydEvent::WorkerLost(event) => {
                host.worker_lost = true;
                self.changed.hosts.insert((id.clone(), splayd.to_owned()));
                return self.jobd_lost(now, splayd, &id, &event.how);
            }
            SplaydEvent::Done(_) => {
                let seats = host.seats.len() as u32;
                host.phase = HostPhase::Done;
                self.free_seats(now, splayd, seats);
                self.end_lost_instances(now, splayd, &id);
                self.handle_early_end(&id, splayd);
            }
        }
        self.changed.hosts.insert((id.clone(), splayd.to_owned()));
        self.review_job_soon(now, &id);
    }

    /// Stores the work of a job's instances. Rows after the present time are not possible.
    fn add_counters(&mut self, now: Micros, splayd: &str, id: &str, mut rows: Vec<CounterRow>) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        if job.progress.removed_us.is_some() {
            return self.warn_late_data(id);
        }
        let Some(started) = job.progress.start_at_us else { return };
        if let Some(host) = job.hosts.get_mut(splayd) {
            for row in &rows {
                let broken = row.live > 0 && row.idle_broken >= row.live && row.messages == 0;
                host.broken_since = host.broken_since.filter(|_| broken).or(broken.then_some(now));
            }
            if host.broken_since.is_some() {
                self.review_job_soon(now, id);
            }
        }
        let latest = now.saturating_sub(started) / 1_000_000 + COUNTER_TOLERANCE_SECONDS;
        rows.retain(|row| u64::from(row.seconds) <= latest);
        self.actions.push(Action::Counters(id.to_owned(), rows));
    }

    pub(super) fn set_current_usage(&mut self, splayd: &str, usage: JobUsage) {
        let Some(job) = self.jobs.get_mut(&usage.job) else { return };
        for (position, usage) in usage.instances {
            if let Some(seat) = job.seat_mut(splayd, position) {
                seat.current_usage = Some(usage);
            }
        }
    }

    /// Logs a warning about data for a job whose logs and results were removed.
    pub(super) fn warn_late_data(&self, id: &str) {
        tracing::warn!(job = id, "data after the removal of logs and results is ignored");
    }

    fn instance_started(&mut self, now: Micros, at: Micros, splayd: &str, id: &str, event: InstanceStarted) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let late = at as i64 - event.planned_us as i64;
        let Some(seat) = job.seat_mut(splayd, event.position) else { return };
        let first = seat.started_us.is_none();
        *seat = Seat {
            port: seat.port,
            position: seat.position,
            after_step: seat.after_step,
            // A restarted instance still counts as part of the job's start.
            late_us: seat.late_us,
            thread_error: seat.thread_error.take(),
            state: InstanceState::Running,
            started_us: Some(at),
            ..Seat::default()
        };
        let mut step = event.step;
        if step > 0 {
            step = State::count_executed_step(job, event.position, step, true, late);
        } else if first {
            seat.late_us = Some(late);
            // The initial starts are events of the schedule too. A later start without a step is that of a fault.
            job.progress.churn_done += u64::from(job.churn.is_some());
        }
        self.membership_changed(now, id, false);
        self.changed.progress.insert(id.to_owned());
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        let position = event.position;
        self.add_event(at, id, JobEventKind::Started { position, late_ms: late as f64 / 1000.0, step });
        self.review_job_soon(now, id);
    }

    fn thread_died(&mut self, splayd: &str, id: &str, event: ThreadDied) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let Some(seat) = job.seat_mut(splayd, event.position) else { return };
        seat.thread_error.get_or_insert(event.message);
        self.changed.progress.insert(id.to_owned());
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
    }

    fn instance_ended(&mut self, now: Micros, at: Micros, splayd: &str, id: &str, event: InstanceEnded) {
        if event.ending == Ending::Stopped {
            // The splayds enforce the limit too, and get there first if the controller's clock is slow.
            self.enforce_time_limit(now, at, id);
        }
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        // An instance that leaves ends some time after the step.
        let acted = if event.acted_us > 0 { event.acted_us } else { at };
        let late = if event.step > 0 { acted as i64 - event.planned_us as i64 } else { 0 };
        let Some(seat) = job.seat_mut(splayd, event.position) else { return };
        // Its loss was already reported, but the usage is new.
        let known = seat.ending == Some(Ending::Lost) && seat.state == InstanceState::Ended;
        seat.state = InstanceState::Ended;
        seat.ended_us = Some(at);
        seat.ending = Some(event.ending);
        seat.detail.clone_from(&event.detail);
        seat.usage = Some(event.usage);
        if job.churn.is_some() && matches!(event.ending, Ending::ExitCode | Ending::Error | Ending::Limit) {
            job.progress.failed_positions.insert(event.position);
        }
        job.progress.thread_errors = job.progress.thread_errors.saturating_add(event.usage.thread_errors);
        for (kind, counts) in &event.messages {
            let messages = &mut job.progress.messages;
            let has_room = messages.len() < MAX_KINDS || messages.contains_key(kind);
            *messages.entry(if has_room { kind.clone() } else { UNKNOWN_KIND.to_owned() }).or_default() +=
                *counts;
        }
        let mut step = event.step;
        if step > 0 {
            step = State::count_executed_step(job, event.position, step, false, late);
        }
        self.membership_changed(now, id, false);
        self.changed.progress.insert(id.to_owned());
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        if !known {
            let InstanceEnded { position, ending, detail, own_end, .. } = event;
            let (late_ms, usage) = (late as f64 / 1000.0, Some(event.usage));
            self.add_event(
                at,
                id,
                JobEventKind::InstanceEnded { position, ending, detail, step, late_ms, usage, own_end },
            );
        }
        self.review_job_soon(now, id);
    }

    fn jobd_lost(&mut self, now: Micros, splayd: &str, id: &str, how: &str) {
        if self.jobs[id].progress.state <= JobState::Loading {
            return self.lose_host(now, id, splayd, &format!("jobd has ended: {how}"));
        }
        self.add_event(
            now,
            id,
            JobEventKind::note(format!("{}: jobd has ended: {how}", self.splayd_name(splayd))),
        );
        self.record_interruption(id, splayd);
        self.end_lost_instances(now, splayd, id);
        self.review_job_soon(now, id);
    }

    /// Marks the instances as lost whose end jobd cannot report any more.
    fn end_lost_instances(&mut self, now: Micros, splayd: &str, id: &str) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let started = job.progress.state >= JobState::Starting;
        let is_called_off = job.progress.state == JobState::Stopping
            && job.progress.start_at_us.is_some_and(|start| now < start);
        let should_all_run = job.churn.is_none() && !is_called_off;
        let Some(host) = job.hosts.get_mut(splayd).filter(|_| started) else { return };
        let mut lost = Vec::new();
        for seat in host.seats.values_mut().filter(|seat| seat.position > 0) {
            if seat.state == InstanceState::Running || (should_all_run && deploy::is_waiting(seat)) {
                seat.state = InstanceState::Ended;
                seat.ended_us = Some(now);
                seat.ending = Some(Ending::Lost);
                seat.usage = Some(UsageTotals::default());
                lost.push(seat.position);
            }
        }
        if !lost.is_empty() {
            self.membership_changed(now, id, false);
        }
        for position in lost {
            let (ending, detail) = (Ending::Lost, String::new());
            self.add_event(
                now,
                id,
                JobEventKind::InstanceEnded {
                    position,
                    ending,
                    detail,
                    step: 0,
                    late_ms: 0.0,
                    usage: None,
                    own_end: None,
                },
            );
        }
    }
}
