//! Makes summary.json from a job and its events, with the fields that metrics and tables need. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};
use splay_model::groups::Groups;
use splay_protocol::api::{Job, JobEvent, JobEventKind, JobSummary};
use splay_protocol::session::UsageTotals;
use splay_report::population::Population;
use splay_report::summary::GroupTotals;

/// Sums over the lives of an instance, but the memory of the last one.
#[derive(Default, Serialize)]
struct Usage {
    cpu_seconds: f64,
    memory_bytes: u64,
    sent_bytes: u64,
    received_bytes: u64,
    calls_made: u64,
    calls_served: u64,
}

impl Usage {
    fn add(&mut self, life: &UsageTotals) {
        self.cpu_seconds += life.cpu_us as f64 / 1e6;
        self.memory_bytes = life.memory_bytes;
        self.sent_bytes += life.sent_bytes;
        self.received_bytes += life.received_bytes;
        self.calls_made += life.calls_made;
        self.calls_served += life.calls_served;
    }
}

pub fn of_job(job: &JobSummary, details: Option<&Job>, events: &[JobEvent], groups: &Groups) -> Value {
    let started = job.started_at.unwrap_or(job.submitted_at);
    let members = || details.into_iter().flat_map(|job| &job.members);
    let duration = details.and_then(Job::duration).or(job.ended_at.map(|ended| ended - started));

    let (mut population, mut usages) = (Population::default(), BTreeMap::<u32, Usage>::new());
    population.has_churn = details.is_some_and(|job| job.churn.is_some());
    for JobEvent { at, what, .. } in events {
        match what {
            JobEventKind::Started { position, .. } => population.start(*position, at - started),
            JobEventKind::InstanceEnded { position, step, usage, .. } => {
                usage.iter().for_each(|life| usages.entry(*position).or_default().add(life));
                // Only the ends of churn have a step.
                if *step > 0 {
                    population.stop(*position, at - started);
                }
            }
            _ => {}
        }
    }
    // The events of controllers up to release 0.3.0 have no usage.
    for member in members() {
        if let Some(life) = member.usage.as_ref().filter(|_| !usages.contains_key(&member.position)) {
            usages.entry(member.position).or_default().add(life);
        }
    }

    let mut of_groups: BTreeMap<_, _> =
        groups.sizes().map(|(group, _)| (group.name(), GroupTotals::default())).collect();
    let (mut all, mut rows) = (GroupTotals::default(), Vec::new());
    for position in 1..=job.instances {
        let (group, usage) = (groups.member(position).map(|(name, _)| name), usages.get(&position));
        let (bytes, calls) = usage.map_or((0, 0), |usage| (usage.sent_bytes, usage.calls_made));
        for totals in group.and_then(|name| of_groups.get_mut(name)).into_iter().chain([&mut all]) {
            totals.add(population.share(position, duration.unwrap_or_default()), bytes, calls);
        }
        rows.push(json!({ "instance": position, "group": group, "usage": usage }));
    }
    let all = json!(all);
    json!({
        "instances": job.instances,
        "machines": members().map(|member| &member.splayd_name).collect::<BTreeSet<_>>(),
        "mean_live": all["mean_live"],
        "groups": (!groups.is_empty()).then_some(of_groups),
        "messages": details.map(|job| &job.messages),
        "duration_seconds": duration,
        "usage": { "sent_bytes": all["sent_bytes"], "calls_made": all["calls_made"] },
        "per_instance": rows,
    })
}
