//! Fails a run whose layers were given a setting that nothing read, such as `chord.period=5` when only Cyclon runs.
//!
//! The first layer of an instance already rejects a name that is no protocol. Any node may start a protocol at any time, though,
//! so only the end of the run shows that none did.

use std::collections::BTreeMap;

use splay_model::departure::{Cause, Departure};
use splay_report::event::{Event, EventKind};
use splay_report::{CheckReport, CoverageReport};
use splay_reporters::reporter::Watcher;

/// By argument: whether some node has read it.
#[derive(Default)]
pub struct UnreadSettings(BTreeMap<String, bool>);

impl UnreadSettings {
    pub fn add(&mut self, argument: &str, is_read: bool) {
        *self.0.entry(argument.to_owned()).or_default() |= is_read;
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
        let mut flaws = Vec::new();
        for (argument, _) in self.0.iter().filter(|(_, is_read)| !**is_read) {
            let text = format!(
                "the argument `{argument}` had no effect, because no node started that protocol; remove it, or name a \
                 protocol that the program runs"
            );
            flaws.push(Departure::flaw(Cause::Request, text));
        }
        flaws
    }
}
