//! The messages of a run by kind, and the lines of the summary about them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::message_kind;
use splay_model::quantity::size_text;
use splay_model::similarity::most_similar;
use splay_report::MessageCounts;

#[derive(Debug, Default)]
pub struct MessageKinds {
    pub counts: BTreeMap<String, MessageCounts>,
    /// The kinds that faults have named.
    of_faults: BTreeSet<String>,
}

impl MessageKinds {
    pub fn add(&mut self, kinds: &[(String, MessageCounts)]) {
        for (kind, counts) in kinds {
            *self.counts.entry(kind.clone()).or_default() += *counts;
        }
    }

    /// Notes the kind of a fault in the language of scripts, if it has one.
    pub fn add_fault(&mut self, fault: &str) {
        let kind = fault.rsplit_once(" only ").map(|(_, kind)| kind);
        self.of_faults.extend(kind.filter(|kind| message_kind::is_valid(kind.as_bytes())).map(str::to_owned));
    }

    /// Messages without a handler, and faults that could have no effect.
    pub fn departures(&self) -> Vec<Departure> {
        let unused = |text| Departure::warning(Cause::Request, text).of_kind(DepartureKind::UnusedRule);
        let dropped = self.counts.iter().filter(|(_, counts)| counts.unhandled > 0);
        let dropped: Vec<String> =
            dropped.map(|(kind, counts)| format!("{} {kind}", counts.unhandled)).collect();
        let mut lines = Vec::new();
        if !dropped.is_empty() {
            let text = format!("messages that had no handler: {}", dropped.join(", "));
            lines.push(Departure::note(Cause::Program, text).of_kind(DepartureKind::DroppedMessages));
        }
        let is_sent = |name: &str| self.counts.keys().any(|kind| message_kind::selects(name, kind));
        for kind in self.of_faults.iter().filter(|kind| !is_sent(kind)) {
            let similar = most_similar(kind, self.counts.keys().map(String::as_str));
            let hint = similar.map_or(String::new(), |other| format!("; did you mean `{other}`?"));
            lines.push(unused(format!(
                "a fault names the kind `{kind}`, but no instance sent such a message{hint}"
            )));
        }
        for (kind, count) in self.spared() {
            let text = format!(
                "a fault names the kind `{kind}`, but {count} of its messages took reliable links, where a TCP segment has no \
                 kind; leave out `only`, so that the fault applies to all packets"
            );
            lines.push(Departure::flaw(Cause::Request, text).of_kind(DepartureKind::UnusedRule));
        }
        lines
    }

    /// The kinds that a fault names, each with the number of messages that escaped it on reliable links.
    fn spared(&self) -> impl Iterator<Item = (&String, u64)> {
        let has_fault = |kind: &str| self.of_faults.iter().any(|name| message_kind::selects(name, kind));
        let on_links = self.counts.iter().map(|(kind, counts)| (kind, counts.on_links));
        on_links.filter(move |(kind, count)| *count > 0 && has_fault(kind))
    }

    /// Whether the protocol would seem immune to a fault that it never met.
    pub fn has_flaw(&self) -> bool {
        self.spared().next().is_some()
    }

    /// The table for summary.txt, after an empty line. It is empty without messages.
    pub fn table(&self) -> String {
        let mut text = String::new();
        if !self.counts.is_empty() {
            let _ = writeln!(
                text,
                "\n{:<31} {:>12} {:>12} {:>9} {:>9}",
                "kind", "sent", "received", "bytes", "dropped"
            );
        }
        for (kind, MessageCounts { sent, received, bytes, dropped, .. }) in &self.counts {
            let _ =
                writeln!(text, "{kind:<31} {sent:>12} {received:>12} {:>9} {dropped:>9}", size_text(*bytes));
        }
        text
    }
}
