//! Applies a job's `max_log_bytes` to a local run that rehearses it.
//!
//! On a testbed, an instance's output and samples share one log, and whatever exceeds its limit is dropped. A rehearsal drops the
//! same output. It keeps the samples, but exits with the status of a job that has lost some.

use std::collections::HashMap;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_report::InstanceNumber;
use splay_report::event::EventKind;
use splay_report::sample_line::SampleLine;

pub(crate) struct LogLimit {
    max_bytes: u64,
    /// What each instance has written since it last started.
    written: HashMap<InstanceNumber, u64>,
    is_reached: bool,
    loses_samples: bool,
}

impl LogLimit {
    pub fn new(max_bytes: u64) -> LogLimit {
        LogLimit { max_bytes, written: HashMap::new(), is_reached: false, loses_samples: false }
    }

    /// Counts an event, and returns whether it's to be reported.
    pub fn admits(&mut self, event: &EventKind) -> bool {
        match event {
            EventKind::Started { instance } => _ = self.written.remove(instance),
            EventKind::Output { instance, line, .. } => return self.add_line(*instance, line.len()),
            EventKind::Measured { samples } => {
                for sample in samples {
                    let line = SampleLine {
                        name: sample.name.clone(),
                        value: sample.value,
                        key: sample.key.clone(),
                    };
                    self.loses_samples |= !self.add_line(sample.instance, line.to_string().len());
                }
            }
            _ => {}
        }
        true
    }

    /// Returns whether the line fits.
    fn add_line(&mut self, instance: InstanceNumber, length: usize) -> bool {
        let written = self.written.entry(instance).or_default();
        *written += length as u64 + 1;
        let fits = *written <= self.max_bytes;
        self.is_reached |= !fits;
        fits
    }

    pub fn departure(&self) -> Option<Departure> {
        if self.loses_samples {
            let text = format!(
                "a testbed would lose samples: an instance wrote more than max_log_bytes {}",
                self.max_bytes
            );
            Some(Departure::flaw(Cause::Program, text).of_kind(DepartureKind::Limit))
        } else if self.is_reached {
            Some(Departure::of_limit("max_log_bytes", self.max_bytes))
        } else {
            None
        }
    }
}
