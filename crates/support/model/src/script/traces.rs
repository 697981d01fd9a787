//! Connects the rules of a script to the [traces](RateTrace) that they name.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::cursor::{Cursor, Parsed};
use super::{Script, SourceError};
use crate::faults::{Fault, LinkRate, RateTrace, TraceColumn, TraceSource};
use crate::quantity::{rate_unit, unit_seconds};

impl Cursor<'_> {
    /// Parses a word, or any text in double quotes.
    fn word_or_quoted(&mut self, wanted: &str) -> Parsed<String> {
        self.blanks();
        let rest = self.rest();
        let name = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').map(|(name, _)| (name, 2)),
            None => rest.split(|c: char| c.is_whitespace() || c == '"').next().map(|name| (name, 0)),
        };
        let name = name.filter(|(name, _)| !name.is_empty());
        let (name, quotes) = name.ok_or_else(|| self.unexpected(wanted))?;
        self.at += name.len() + quotes;
        Ok(name.to_owned())
    }

    /// Parses `bus.log time 1 in ms rate 2 in Mbps`, the part after `trace`. All but the file is optional.
    pub(super) fn trace_source(&mut self) -> Parsed<TraceSource> {
        let mut source =
            TraceSource { file: self.word_or_quoted("the name of a file")?, ..TraceSource::default() };
        loop {
            if source.time == TraceColumn::default() && self.keyword(&["time"]) {
                source.time =
                    self.trace_column(|unit| unit_seconds(unit).is_some(), "a unit of time such as s or ms")?;
            } else if source.rate == TraceColumn::default() && self.keyword(&["rate"]) {
                let is_unit = |unit: &str| unit == TraceColumn::BYTES || rate_unit(unit).is_some();
                source.rate = self.trace_column(is_unit, "a unit such as kbps, Mbps, MB/s or bytes")?;
            } else {
                return Ok(source);
            }
        }
    }

    /// Parses `2`, `2 in Mbps` or `in Mbps`.
    fn trace_column(&mut self, is_unit: fn(&str) -> bool, units: &str) -> Parsed<TraceColumn> {
        self.blanks();
        let is_unnamed = self.rest().split_whitespace().next() == Some("in");
        let name = if is_unnamed { None } else { Some(self.word_or_quoted("a column's name or number")?) };
        if !self.keyword(&["in"]) {
            return Ok(TraceColumn { name, unit: None });
        }
        self.blanks();
        let unit = self.rest().split_whitespace().next().filter(|unit| is_unit(unit));
        let unit = unit.ok_or_else(|| self.unexpected(units))?;
        self.at += unit.len();
        Ok(TraceColumn { name, unit: Some(unit.to_owned()) })
    }

    /// Parses `"lte.down" = packets 1 2`, the part after `trace`.
    pub(super) fn trace_definition(&mut self) -> Parsed<(TraceSource, Arc<RateTrace>)> {
        let (begin, source) = (self.at, self.trace_source()?);
        self.blanks();
        if !self.take('=') {
            return Err(self
                .error(begin, format!("a trace belongs in a rule: `at 0s downlink trace {}`", source.file)));
        }
        let trace = self.rest().parse().map_err(|message| self.error(begin, message))?;
        self.at = self.text.len();
        Ok((source, Arc::new(trace)))
    }
}

impl Script {
    /// Calls `read` once for each trace that the script names but doesn't contain.
    pub fn read_traces<E>(
        &mut self,
        mut read: impl FnMut(&TraceSource) -> Result<Option<Arc<RateTrace>>, E>,
    ) -> Result<(), E> {
        let mut known = BTreeMap::new();
        for rule in &mut self.faults {
            if let Fault::Access(_, _, LinkRate::Trace(source, trace @ None)) = &mut rule.fault {
                if !known.contains_key(source) {
                    known.insert(source.clone(), read(source)?);
                }
                trace.clone_from(&known[source]);
            }
        }
        Ok(())
    }

    /// The lines that make the script independent of its traces' files.
    pub fn trace_lines(&self) -> String {
        let traces = self.faults.iter().filter_map(|rule| match &rule.fault {
            Fault::Access(_, _, LinkRate::Trace(source, Some(trace))) => Some((source, trace)),
            _ => None,
        });
        BTreeMap::from_iter(traces)
            .iter()
            .map(|(source, trace)| format!("trace {source} = {trace}\n"))
            .collect()
    }

    pub(crate) fn check_traces(&self) -> Result<(), SourceError> {
        self.faults.iter().try_for_each(|rule| match &rule.fault {
            Fault::Access(_, _, LinkRate::Trace(source, None)) => {
                Err(rule.span.error(format!("the script was sent without the trace `{}`", source.file)))
            }
            _ => Ok(()),
        })
    }
}
