//! Collects what a job's machines report about themselves: hardware, clocks, outages, and how late they applied each fault.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::Duration;

use splay_model::departure::{Cause, Departure, Severity};
use splay_model::host::HostRecord;
use splay_protocol::api::{ChurnFlaw, Job, JobEventKind};
use splay_protocol::job_reports::ReportKind;

use crate::machines::{MAX_CLOCK_ERROR, MachineClock, Outage};

/// A fault that is later than this on some machine gets a warning. Beyond the second value, the run doesn't count.
const FAULT_DELAYS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// A corrected clock that is less certain than this distorts the one-way delays of a local network.
const NOTABLE_UNCERTAINTY: Duration = Duration::from_millis(1);

/// A silence that is too short for an outage can affect a protocol for this long, because retries back off.
const SILENCE_EFFECT: Duration = Duration::from_secs(5);

/// What a note in a job's history means for its results.
pub fn departure_of_note(text: &str, flaw: Option<ChurnFlaw>) -> Departure {
    match flaw {
        Some(ChurnFlaw::NoSeat) => Departure::flaw(Cause::Machine, text),
        // A program that keeps its worker busy delays churn too. A machine that stalls or is cut off reports that itself.
        Some(ChurnFlaw::MissedEvents) => Departure::flaw(Cause::Unknown, text),
        None => Departure::warning(Cause::Unknown, text),
    }
}

struct AppliedFault {
    fault: String,
    over: bool,
    due: Duration,
    late: Duration,
}

#[derive(Default)]
pub struct Conditions {
    pub has_lost_reports: bool,
    /// The flaws that the machines have found themselves, such as a stall.
    pub flaws: BTreeSet<String>,
    hosts: BTreeMap<String, HostRecord>,
    clocks: BTreeMap<String, MachineClock>,
    /// The values of `lead_us` in the clocks' reports.
    leads_us: BTreeSet<i64>,
    outages: BTreeMap<(u64, String, Option<String>), Outage>,
    /// When a machine stopped hearing from a peer.
    silences: BTreeSet<(Duration, String, String)>,
    /// By number and machine.
    faults: BTreeMap<(u64, String), AppliedFault>,
}

impl Conditions {
    /// Ignores reports about other things.
    pub fn add(&mut self, report: &ReportKind) {
        match *report {
            ReportKind::Lost { .. } => self.has_lost_reports = true,
            ReportKind::Warning { ref text, departure: Some(Departure { severity: Severity::Flaw, .. }) } => {
                self.flaws.insert(text.clone());
            }
            ReportKind::Host(ref host) => drop(self.hosts.insert(host.machine.clone(), host.clone())),
            ReportKind::Clock { ref machine, offset_us, uncertainty_us, step_us, lead_us } => {
                self.leads_us.extend(lead_us);
                let clock = self.clocks.entry(machine.clone()).or_default();
                (clock.machine, clock.offset) = (machine.clone(), offset_us as f64 / 1e6);
                clock.uncertainty = clock.uncertainty.max(Duration::from_micros(uncertainty_us));
                clock.step = clock.step.max(Duration::from_micros(step_us));
            }
            ReportKind::Outage { ref machine, from_us, to_us, ref peer } => {
                let [from, to] = [from_us, to_us].map(Duration::from_micros);
                self.outages.insert(
                    (from_us, machine.clone(), peer.clone()),
                    Outage { machine: machine.clone(), from, to, peer: peer.clone() },
                );
            }
            ReportKind::Silence { ref machine, ref peer, from_us } => {
                self.silences.insert((Duration::from_micros(from_us), machine.clone(), peer.clone()));
            }
            ReportKind::Fault { ref machine, number, ref fault, over, due_us, late_us } => {
                let [due, late] = [due_us, late_us].map(Duration::from_micros);
                self.faults.insert(
                    (number, machine.clone()),
                    AppliedFault { fault: fault.clone(), over, due, late },
                );
            }
            _ => {}
        }
    }

    pub fn hosts(&self) -> Vec<&HostRecord> {
        self.hosts.values().collect()
    }

    /// The clocks with their instances; `None`: a machine that ran instances hasn't reported its clock.
    pub fn clocks(&self, job: &Job) -> Option<Vec<MachineClock>> {
        let mut moved = BTreeSet::new();
        for event in &job.history {
            if let JobEventKind::Moved { position, .. } = event.what {
                moved.insert(position);
            }
        }
        let (mut clocks, mut owners) = (self.clocks.clone(), BTreeMap::new());
        for member in job.members.iter().filter(|member| member.started_at.is_some()) {
            let clock = clocks.get_mut(&member.splayd_name)?;
            // Two splayds can have the same name.
            let owner = owners.entry(&member.splayd_name).or_insert(&member.splayd);
            if **owner == member.splayd && !moved.contains(&member.position) {
                clock.instances.insert(member.position);
            }
        }
        for clock in clocks.values_mut() {
            clock.uncertainty += self.lead_spread();
        }
        Some(clocks.into_values().collect())
    }

    /// The machines' times differ by this much if the controller's clock moved between their starts.
    fn lead_spread(&self) -> Duration {
        let range = self.leads_us.first().zip(self.leads_us.last());
        Duration::from_micros(range.map_or(0, |(lowest, highest)| highest.abs_diff(*lowest)))
    }

    fn clock_jump(&self) -> Option<String> {
        let steps = self.clocks.values().map(|clock| (clock.step, clock.machine.as_str()));
        let (step, machine) = steps.chain([(self.lead_spread(), "the controller")]).max()?;
        (step > MAX_CLOCK_ERROR).then(|| format!(
            "the job's clock jumped by {:.1} s on {machine}, so its times are unreliable; was a machine suspended?",
            step.as_secs_f64()
        ))
    }

    /// Leaves out peers that ran no instance of the job. All others have reported their clocks.
    pub fn outages(&self) -> Vec<Outage> {
        let matters =
            |outage: &&Outage| outage.peer.as_ref().is_none_or(|peer| self.clocks.contains_key(peer));
        self.outages.values().filter(matters).cloned().collect()
    }

    /// Describes a silence that may have caused a violation at this time. A violation stops the job, often before an outage has
    /// lasted long enough to count as one.
    pub fn silence_before(&self, at: Duration) -> Option<String> {
        let (from, machine, peer) = self.silences.iter().find(|(from, _, peer)| {
            (at.saturating_sub(SILENCE_EFFECT)..=at).contains(from) && self.clocks.contains_key(peer)
        })?;
        Some(format!("{machine} couldn't reach {peer} at {:.1} s", from.as_secs_f64()))
    }

    /// The reasons why the run's measurements don't count.
    pub fn disturbances(&self) -> Vec<String> {
        let late = self.latest_fault().filter(|(late, _)| *late > FAULT_DELAYS.1).map(|(_, text)| text);
        self.longest_outage(true).into_iter().chain(late).chain(self.clock_jump()).collect()
    }

    /// What may have affected the measurements.
    pub fn warnings(&self) -> Vec<String> {
        let late = self.latest_fault().filter(|(late, _)| (FAULT_DELAYS.0..=FAULT_DELAYS.1).contains(late));
        let corrected = self
            .clocks
            .values()
            .filter(|clock| clock.offset != 0.0 && clock.uncertainty > NOTABLE_UNCERTAINTY);
        let clock = corrected.max_by_key(|clock| clock.uncertainty).map(|clock| {
            format!(
                "the clock of {} was corrected by {:.1} ms, but its one-way delays can still be off by {:.1} ms; run NTP on the machines",
                clock.machine,
                clock.offset * 1e3,
                clock.uncertainty.as_secs_f64() * 1e3
            )
        });
        [self.longest_outage(false), late.map(|(_, text)| text), self.skipped_fault(), clock]
            .into_iter()
            .flatten()
            .collect()
    }

    fn longest_outage(&self, between_machines: bool) -> Option<String> {
        let mut outages = self.outages();
        outages.retain(|outage| outage.peer.is_some() == between_machines);
        let Outage { machine, peer, from, to } =
            outages.iter().max_by_key(|outage| outage.to.saturating_sub(outage.from))?;
        let peer = peer.as_deref().unwrap_or("the controller or the reference clock");
        let others = match outages.len() {
            1 => String::new(),
            count => format!(" (the longest of {count} outages)"),
        };
        Some(format!(
            "outage: {machine} couldn't reach {peer} from {:.1} s to {:.1} s{others}",
            from.as_secs_f64(),
            to.as_secs_f64()
        ))
    }

    /// A machine stops following the script when it has no instances left, so it can't warn of a target that has exited.
    fn skipped_fault(&self) -> Option<String> {
        let ((number, _), AppliedFault { fault, .. }) = self.faults.iter().rfind(|(_, fault)| !fault.over)?;
        let machine =
            self.clocks.keys().find(|&machine| !self.faults.contains_key(&(*number, machine.clone())))?;
        Some(format!(
            "{machine} didn't apply `{fault}`, because its instances had already exited or been stopped"
        ))
    }

    fn latest_fault(&self) -> Option<(Duration, String)> {
        let ((_, machine), AppliedFault { fault, late, .. }) =
            self.faults.iter().max_by_key(|(_, fault)| fault.late)?;
        Some((
            *late,
            format!("{machine} was busy, and applied a fault {:.2} s late: {fault}", late.as_secs_f64()),
        ))
    }

    /// Writes a row for each beginning and end of a fault on each machine.
    pub fn write_faults(&self, file: impl Write) -> io::Result<()> {
        let mut table = csv::Writer::from_writer(file);
        table.write_record(["due", "fault", "over", "machine", "late"])?;
        for ((_, machine), AppliedFault { fault, over, due, late }) in &self.faults {
            let [due, late] = [due, late].map(|time| format!("{:.6}", time.as_secs_f64()));
            table.write_record([&due, fault, &over.to_string(), machine, &late])?;
        }
        table.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_is_no_flaw_and_only_explains_what_follows_it_closely() {
        let (mut conditions, machine) = (Conditions::default(), || "b".to_owned());
        conditions.add(&ReportKind::Silence {
            machine: "a".to_owned(),
            peer: machine(),
            from_us: 10_000_000,
        });
        let explains =
            |conditions: &Conditions, at| conditions.silence_before(Duration::from_secs(at)).is_some();
        assert!(!explains(&conditions, 11), "b has no instance of the job");
        conditions.add(&ReportKind::Clock {
            machine: machine(),
            offset_us: 0,
            uncertainty_us: 0,
            step_us: 0,
            lead_us: None,
        });
        assert_eq!([9, 11, 16].map(|at| explains(&conditions, at)), [false, true, false]);
        assert!(conditions.disturbances().is_empty());
    }
}
