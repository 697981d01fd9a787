//! Asks splayds for the views of a job's instances when a user requests them, and stores them.

use splay_model::view::MAX_VIEW_BYTES;
use splay_protocol::api::InstanceState;
use splay_protocol::session::{InstanceView, JobRef};

use super::job::Look;
use super::record_growth::RecordPart;
use super::*;

/// Least time between two looks at a job.
const LOOK_INTERVAL: Micros = 1_000_000;

/// Time that is added for each instance, so that looks at large jobs cost little.
const LOOK_INTERVAL_OF_INSTANCE: Micros = 2_000;

impl State {
    /// Asks the splayds of a running job for the present views, unless that was done a moment ago.
    pub(super) fn look(&mut self, now: Micros, id: &str) -> Result<(), Rejected> {
        let job = self.jobs.get_mut(id).ok_or_else(|| Rejected::NoJob(id.to_owned()))?;
        let interval = LOOK_INTERVAL + LOOK_INTERVAL_OF_INSTANCE * Micros::from(job.instances());
        if job.progress.state != JobState::Running
            || job.look.as_ref().is_some_and(|look| now < look.at + interval)
        {
            return Ok(());
        }
        let mut silent = BTreeSet::new();
        if let Some(mut before) = job.look.take() {
            silent.append(&mut before.awaited);
            silent.append(&mut before.silent);
        }
        let seats = job.hosts.values().flat_map(|host| host.seats.values());
        let running = seats.filter(|seat| seat.position > 0 && seat.state == InstanceState::Running);
        let awaited =
            running.map(|seat| seat.position).filter(|position| !silent.contains(position)).collect();
        job.look = Some(Look { at: now, awaited, silent });
        let hosts: Vec<String> = job
            .hosts
            .iter()
            .filter(|(_, host)| host.phase.holds())
            .map(|(splayd, _)| splayd.clone())
            .collect();
        for splayd in hosts {
            self.send(&splayd, ToSplayd::Look(JobRef { job: id.to_owned() }));
        }
        Ok(())
    }

    /// Stores views that a splayd reports.
    pub(super) fn add_views(&mut self, now: Micros, splayd: &str, id: &str, mut views: Vec<InstanceView>) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        if job.progress.removed_us.is_some() {
            return self.warn_late_data(id);
        }
        views.retain(|shown| {
            shown.view.len() <= MAX_VIEW_BYTES && job.seat_mut(splayd, shown.position).is_some()
        });
        if let Some(look) = &mut job.look {
            for shown in &views {
                look.awaited.remove(&shown.position);
                look.silent.remove(&shown.position);
            }
        }
        let reported = views.len();
        views.retain(|shown| {
            let (part, bytes) = (RecordPart::View(shown.position), shown.view.len() as u64);
            self.records.resize((&job.spec.owner, id), part, bytes, self.storage.disk.database)
        });
        let has_room = self.storage.take_view_room(views.iter().map(|shown| shown.view.len()).sum());
        let is_first_loss = (!has_room || views.len() < reported) && !job.has_lost_views;
        job.has_lost_views |= is_first_loss;
        if has_room {
            self.actions.push(Action::Views(id.to_owned(), views));
        }
        if is_first_loss {
            let text = "the database has no room for the instances' views, so the overlay is incomplete or out \
                        of date; `splay delete JOB` makes room";
            self.add_event(now, id, JobEventKind::note(text.to_owned()));
        }
    }
}
