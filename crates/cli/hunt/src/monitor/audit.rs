//! Finds the rules of the user's scripts that have no effect in a run, with the same code as `splay sim`.

use std::time::Duration;

use splay_model::departure::{Departure, DepartureKind};
use splay_model::scenario::ScenarioReport;
use splay_report::event::{Event, EventKind};
use splay_reporters::kinds::MessageKinds;
use splay_reporters::script_audit::ScriptAudit;
use splay_simulator::EPOCH;

pub struct RunAudit {
    script: ScriptAudit,
    kinds: MessageKinds,
    /// The scenario and the instances report in separate batches, so their events have to be sorted.
    events: Vec<Event>,
}

impl RunAudit {
    pub fn new(script: ScriptAudit) -> RunAudit {
        RunAudit { script, kinds: MessageKinds::default(), events: Vec::new() }
    }

    pub fn add_change(&mut self, change: &ScenarioReport) {
        let event = Event::from(change.clone());
        if let EventKind::Fault { fault, .. } = &event.what {
            self.kinds.add_fault(fault);
        }
        self.events.push(event);
    }

    pub fn add_report(&mut self, report: &Event) {
        match &report.what {
            EventKind::Started { .. } | EventKind::Ended { .. } => {
                self.events.push(report.clone().for_reporters(EPOCH));
            }
            EventKind::Counted { kinds, .. } => self.kinds.add(kinds),
            _ => {}
        }
    }

    pub fn conclude(mut self, end: Duration) -> Vec<Departure> {
        self.events.sort_by_key(|event| event.at);
        for event in &self.events {
            self.script.apply(event);
        }
        let mut departures = self.kinds.departures();
        departures.retain(|departure| departure.kind == DepartureKind::UnusedRule);
        departures.extend(self.script.conclude(end));
        departures
    }
}
