//! Fails a run whose layers were given a setting that nothing read, such as `chord.period=5` when only Cyclon runs.
//!
//! The first layer of an instance already rejects a name that is no protocol. Any node may start a protocol at any time, though,
//! so only the end of the run shows that none did. In an experiment, the setting may be meant for another level, so the run only notes
//! it, and the experiment fails if all of its runs do.

use std::collections::BTreeMap;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_report::event::{Event, EventKind};
use splay_report::{CheckReport, CoverageReport};
use splay_reporters::reporter::Watcher;

#[derive(Default)]
pub struct UnreadSettings {
    /// By argument: whether some node has read it.
    arguments: BTreeMap<String, bool>,
    is_of_experiment: bool,
}

impl UnreadSettings {
    pub fn new(is_of_experiment: bool) -> UnreadSettings {
        UnreadSettings { arguments: BTreeMap::new(), is_of_experiment }
    }

    pub fn add(&mut self, argument: &str, is_read: bool) {
        *self.arguments.entry(argument.to_owned()).or_default() |= is_read;
    }
}

impl Watcher for UnreadSettings {
    fn watch(&mut self, event: &Event) -> Vec<Departure> {
        if let EventKind::Checked { check, .. } = &event.what
            && let CheckReport::Coverage(CoverageReport::Setting { argument, is_read }) = &**check
        {
            self.add(argument, *is_read);
        }
        Vec::new()
    }

    fn conclude(&self) -> Vec<Departure> {
        let mut departures = Vec::new();
        for (argument, _) in self.arguments.iter().filter(|(_, is_read)| !**is_read) {
            if self.is_of_experiment {
                let note = Departure::note(Cause::Request, "no node started that protocol");
                departures.push(note.although(argument).of_kind(DepartureKind::UnreadSetting));
                continue;
            }
            let text = format!(
                "the argument `{argument}` had no effect, because no node started that protocol; remove it, or name a \
                 protocol that the program runs"
            );
            departures.push(Departure::flaw(Cause::Request, text).of_kind(DepartureKind::UnreadSetting));
        }
        departures
    }
}
