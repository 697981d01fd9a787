//! The loss column of a list that covers all pairs of sites.
//!
//! A pair's loss is the mean of its rows. Next to round-trip times, it counts the probes that were lost in either direction, as
//! `ping` reports it, so each direction gets the share that gives this total.

use std::collections::{BTreeMap, HashMap};

use splay_model::quantity::share;

use super::list::List;
use crate::graph::attribute::Property;
use crate::table::cell::{is_missing, measured, number};
use crate::table::{Column, Row, Table, TableError};

/// The list's column of losses, and the probability that a value of 1 stands for.
pub(super) fn column<'a>(list: &List<'a>) -> Option<(&'a Column<'a>, f64)> {
    list.other_columns().find_map(|column| match Property::of(column.name) {
        Property::Loss(unit) => Some((column, unit)),
        _ => None,
    })
}

/// The column, and the one-way loss of each pair, row by row. `None`: the list loses no packet.
pub(super) fn of_pairs<'a>(
    list: &List<'a>,
    table: &Table<'_>,
    positions: &HashMap<&'a str, usize>,
    are_round_trips: bool,
) -> Result<Option<(&'a Column<'a>, Vec<f32>)>, TableError> {
    let Some((column, unit)) = column(list) else { return Ok(None) };
    Column::check_decimal_marks(&[column], table.separator, false)?;
    let mut totals: BTreeMap<[usize; 2], (f64, u32)> = BTreeMap::new();
    for row in column.rows.iter().filter(|row| !is_missing(column.cell(row))) {
        let (sum, count) = totals.entry(list.ends.map(|end| positions[end.cell(row)])).or_default();
        *sum += read(list, column, unit, row).map_err(|problem| column.error(row, problem))?;
        *count += 1;
    }
    if totals.values().all(|(sum, _)| *sum == 0.0) {
        return Ok(None);
    }
    let sites = positions.len();
    let mut losses = vec![0.0; sites * sites];
    for (&[from, to], &(sum, count)) in &totals {
        let mean = sum / f64::from(count);
        let loss = if are_round_trips { 1.0 - (1.0 - mean).sqrt() } else { mean };
        losses[from * sites + to] = loss as f32;
        if !totals.contains_key(&[to, from]) {
            losses[to * sites + from] = loss as f32;
        }
    }
    Ok(Some((column, losses)))
}

fn read(list: &List<'_>, column: &Column<'_>, unit: f64, row: &Row<'_>) -> Result<f64, String> {
    let cell = column.cell(row);
    let loss = number(cell).map_or_else(|| share(cell), |value| Ok(value * unit))?;
    // A pair that loses every packet has no latency to report, so a bare 1 next to one is probably a percentage.
    let has_latency = measured(list.value.cell(row)).is_some_and(|(latency, _)| latency > 0.0);
    if !(0.0..=1.0).contains(&loss) || loss == 1.0 && cell == "1" && has_latency {
        return Err(format!(
            "`{cell}` is not a probability below 1. For percentages, call the column `loss_percent`"
        ));
    }
    Ok(loss)
}
