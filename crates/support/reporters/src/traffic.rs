//! traffic.csv: what each group has sent in each second, by kind. wire.csv: the same in bytes on the wire.
//! drops.csv: what the network has dropped, by cause.

use std::collections::BTreeMap;

use splay_model::drops::DropCause;
use splay_model::message_kind::WIRE;
use splay_report::SentTraffic;
use splay_report::event::{Event, EventKind};

use crate::reporter::{Reporter, ReporterError};
use crate::results::Results;
use crate::run_state::RunState;

pub const NAME: &str = "traffic.csv";

pub const COLUMNS: &str = "seconds,group,kind,messages,bytes";

pub const DROPS_NAME: &str = "drops.csv";

pub const DROPS_COLUMNS: &str = "seconds,cause,packets";

pub const WIRE_NAME: &str = "wire.csv";

pub const WIRE_COLUMNS: &str = "seconds,group,wire_bytes";

/// The writer of these files. It keeps the rows until the end, because an idle worker reports a second late.
pub struct TrafficFile {
    results: Results,
    /// By group and kind, then by the end of the second: messages and bytes.
    counts: BTreeMap<(String, String), BTreeMap<u64, (i64, i64)>>,
}

impl TrafficFile {
    pub fn new(results: Results) -> TrafficFile {
        TrafficFile { results, counts: BTreeMap::new() }
    }
}

impl Reporter for TrafficFile {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        let EventKind::Sent { rows } = &event.what else { return Ok(()) };
        let second = (event.at.as_secs_f64().ceil() as u64).max(1);
        for SentTraffic { group, kind, messages, bytes } in rows {
            let count =
                self.counts.entry((group.clone(), kind.clone())).or_default().entry(second).or_default();
            *count = (count.0 + messages, count.1 + bytes);
        }
        Ok(())
    }

    fn finish(&mut self, _: &RunState) -> Result<(), ReporterError> {
        let (mut text, mut drops) = (format!("{COLUMNS}\n"), format!("{DROPS_COLUMNS}\n"));
        let mut wire = format!("{WIRE_COLUMNS}\n");
        for ((group, kind), seconds) in &mut self.counts {
            // A link that breaks takes back the latest messages, which can be those of earlier seconds.
            let mut owed = (0, 0);
            for count in seconds.values_mut().rev() {
                let (messages, bytes) = (count.0 + owed.0, count.1 + owed.1);
                (*count, owed) = ((messages.max(0), bytes.max(0)), (messages.min(0), bytes.min(0)));
            }
            seconds.retain(|_, count| *count != (0, 0));
            for (second, (messages, bytes)) in seconds {
                match DropCause::of_metric(kind) {
                    Some(cause) => drops += &format!("{second},{},{messages}\n", cause.name()),
                    None if kind == WIRE => wire += &format!("{second},{group},{bytes}\n"),
                    None => text += &format!("{second},{group},{kind},{messages},{bytes}\n"),
                }
            }
        }
        self.results.write(WIRE_NAME, wire.as_bytes())?;
        self.results.write(DROPS_NAME, drops.as_bytes())?;
        Ok(self.results.write(NAME, text.as_bytes())?)
    }
}
