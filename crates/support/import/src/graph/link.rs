//! Reads the latency, bandwidth, loss and queue of one edge.
//!
//! A number without a unit has the unit in its attribute's name; `11ms`, `100 Mbit` and `5%` have their own.

use std::time::Duration;

use splay_model::quantity::{duration, rate, share};
use splay_model::topology::{Link, Role, SiteProperties, TopologyError};

use super::attribute::Found;
use super::distance::{FIBRE_KM_PER_MS, length_km};
use super::{RawEdge, Unread, warn_once};
use crate::table::cell::number;

/// A length within this share of the great circle, plus a kilometre for rounding, only repeats the coordinates.
const SAME_DISTANCE: f64 = 0.05;

/// Keeps the sum along any path from overflowing.
const MAX_LATENCY: Duration = Duration::from_hours(24 * 365);

/// What the user has to be told about where a latency comes from.
pub(super) enum LatencySource<'e> {
    /// The file gives a latency, a length with a unit, or the coordinates of both ends.
    Stated,
    /// This attribute gives a length without a unit.
    BareLength(&'e str),
    /// At least one end has been placed between its neighbours.
    GuessedCoordinates,
}

/// An edge, and those of its attributes that describe a link.
pub(super) struct LinkReader<'e> {
    pub edge: &'e RawEdge,
    pub found: Found<'e>,
}

impl<'e> LinkReader<'e> {
    /// Parses a value with a unit of its own, or with the factor of its attribute's name.
    fn amount(
        &self,
        found: Option<(&str, &str, f64)>,
        with_unit: impl Fn(&str) -> Result<f64, String>,
    ) -> Result<Option<f64>, TopologyError> {
        let Some((name, text, factor)) = found else { return Ok(None) };
        let value = match number(text) {
            Some(value) => value * factor,
            None => with_unit(text.trim_start_matches('+'))
                .map_err(|problem| self.wrong(format!("its `{name}`: {problem}")))?,
        };
        match value {
            value if value < 0.0 => Err(self.wrong(format!("its `{name}` is less than 0"))),
            value if value.is_finite() => Ok(Some(value)),
            _ => Err(self.wrong(format!("its `{name}` is `{text}`, which is not a number"))),
        }
    }

    fn wrong(&self, problem: impl Into<String>) -> TopologyError {
        self.edge.origin.wrong(problem)
    }

    fn given_latency_ms(&self) -> Result<Option<f64>, TopologyError> {
        if let Some((name, unit)) = &self.found.unknown_unit {
            return Err(self
                .wrong(format!("its `{name}` has the unit `{unit}`, which is not one such as ms, us or s")));
        }
        let given = self.amount(self.found.latency, |text| Ok(duration(text)?.as_secs_f64() * 1e3))?;
        Ok(given.map(|ms| if self.found.is_round_trip { ms / 2.0 } else { ms }))
    }

    /// Returns the edge's own latency, or else the time that light in fibre takes for its distance. The most reliable
    /// distance counts: a length with a unit, the ends' coordinates (`known_km`), a length without a unit, and finally
    /// guessed coordinates.
    pub fn latency_ms(
        &self,
        known_km: Option<f64>,
        guessed_km: Option<f64>,
        unread: &mut Unread,
    ) -> Result<(f64, LatencySource<'e>), TopologyError> {
        let mut warn = |name, problem| warn_once(unread, &self.edge.origin, name, problem);
        let length = self.found.length.map(|(name, text, unit)| (name, length_km(text, unit)));
        if let Some(latency_ms) = self.given_latency_ms()? {
            if let Some((name, _)) = length {
                warn(name, "has no effect, because the edge has a latency");
            }
            return Ok((latency_ms, LatencySource::Stated));
        }
        let (km, source) = match (length, known_km) {
            (Some((_, Ok((km, false)))), _) | (None, Some(km)) => (km, LatencySource::Stated),
            (Some((name, length)), Some(km)) => {
                if !length.is_ok_and(|(own, _)| (own - km).abs() <= SAME_DISTANCE * km + 1.0) {
                    warn(
                        name,
                        "has no effect without a unit such as km: the latency comes from the coordinates",
                    );
                }
                (km, LatencySource::Stated)
            }
            (Some((name, length)), None) => {
                let (km, _) = length.map_err(|problem| self.wrong(format!("its `{name}`: {problem}")))?;
                (km, LatencySource::BareLength(name))
            }
            (None, None) => {
                let problem =
                    "has no `latency_ms` or `length_km`, and its ends have no Latitude and Longitude";
                (guessed_km.ok_or_else(|| self.wrong(problem))?, LatencySource::GuessedCoordinates)
            }
        };
        Ok((km / FIBRE_KM_PER_MS, source))
    }

    pub fn read(&self, from: u32, to: u32, latency_ms: f64) -> Result<Link, TopologyError> {
        let found = &self.found;
        let bits = self.amount(found.bandwidth, |text| Ok(rate(text)? as f64))?;
        if let Some((name, text, 0.0)) = found.bandwidth
            && number(text).is_some_and(|value| value != 0.0)
        {
            let advice = "call it `bandwidth_Mbps`, or write a value such as 10Mbps";
            return Err(self.wrong(format!("its `{name}` has no unit: {advice}")));
        }
        let queue = self.amount(found.queue, |text| Err(format!("`{text}` is not a number of packets")))?;
        Ok(Link {
            from,
            to,
            latency: self.duration(latency_ms)?,
            bandwidth_bps: bits.map(|bits| bits.round() as u64).filter(|&bits| bits > 0),
            loss: self.loss()?,
            queue_packets: queue.map(|packets| packets as u32).filter(|&packets| packets > 0),
        })
    }

    /// Reads an edge from a vertex to itself, which describes the path between two instances at that site.
    pub fn read_loop(
        &self,
        site: &mut SiteProperties,
        role: Role,
        unread: &mut Unread,
    ) -> Result<(), TopologyError> {
        let Found { bandwidth, queue, loss, .. } = self.found;
        let lost_at_router = loss.filter(|_| role == Role::Router);
        for (name, text, _) in [bandwidth, queue, lost_at_router].into_iter().flatten() {
            if number(text) != Some(0.0) {
                let warning =
                    || self.wrong(format!("its `{name}` has no effect on an edge from a vertex to itself"));
                unread.entry(format!("{name} of a self-loop")).or_insert_with(warning);
            }
        }
        let latency = self.given_latency_ms()?.map(|latency_ms| self.duration(latency_ms)).transpose()?;
        let loss = if role == Role::Host { self.loss()? } else { 0.0 };
        if latency.is_some()
            && site.latency_within.is_some()
            && (latency, loss) != (site.latency_within, site.loss_within)
        {
            let warning =
                || self.wrong("is this vertex's second edge to itself; only the fastest one is used");
            unread.entry("second self-loop".to_owned()).or_insert_with(warning);
        }
        if site.latency_within.is_none()
            || latency.is_some() && (latency, loss) < (site.latency_within, site.loss_within)
        {
            (site.latency_within, site.loss_within) = (latency, loss);
        }
        Ok(())
    }

    fn duration(&self, latency_ms: f64) -> Result<Duration, TopologyError> {
        Duration::try_from_secs_f64(latency_ms / 1e3)
            .ok()
            .filter(|latency| *latency <= MAX_LATENCY)
            .ok_or_else(|| self.wrong("its latency is too long"))
    }

    fn loss(&self) -> Result<f64, TopologyError> {
        let loss = self.amount(self.found.loss, share)?.unwrap_or(0.0);
        if loss > 1.0 {
            let name = self.found.loss.map_or("loss", |(name, _, _)| name);
            return Err(
                self.wrong(format!("its `{name}` is more than 1. For percentages, use `loss_percent`"))
            );
        }
        Ok(loss)
    }
}
