//! Latency matrices: measured delays between places, such as those of King or PlanetLab. `sheet` reads the lines, `layout`
//! recognises where the values are, and `pairs` reads lists. This file makes a delay for each pair of places.
//!
//! Values are one-way milliseconds unless a comment or heading says otherwise. A missing value is taken from the
//! other direction, and so is a half of the square that has only zeros.

use std::collections::HashMap;

use splay_model::topology::Matrix;

use super::cells::CellReader;
use super::layout::{Half, Layout};
use super::sheet::Sheet;
use super::{TopologyError, pairs};

/// Greatest number of places: their square takes 1.6 GB of memory.
const MAX_PLACES: usize = 20_000;

/// Milliseconds one way, `NaN` where a value is missing, and the names of the places.
pub(super) type Values = (usize, Vec<f32>, Vec<String>);

/// Parses a matrix. `warnings` gets what the file says without effect.
pub fn parse(text: &str, warnings: &mut Vec<TopologyError>) -> Result<Matrix, TopologyError> {
    let mut sheet = Sheet::read(text, warnings)?;
    let mut note = None;
    let (places, mut milliseconds, names) = match sheet.layout(warnings)? {
        Layout::Square { heading, labels } => square(&sheet, heading, labels, warnings)?,
        Layout::Triangle { heading, labels, half, diagonal } => {
            let (places, values) = triangle(&sheet, heading, labels, (half, diagonal), warnings)?;
            (places, values, if labels { names_of(&sheet, heading, labels) } else { Vec::new() })
        }
        Layout::Named(places) => named_square(&sheet, places, warnings)?,
        Layout::Pairs { heading } => {
            let (values, understood) = pairs::read(&sheet, heading, warnings)?;
            note = understood;
            values
        }
    };
    mirror(places, &mut milliseconds, &names)?;
    Ok(Matrix::new(milliseconds, names).with_note(note))
}

/// Takes missing values from the other direction. The delay from a place to itself is 0.
fn mirror(places: usize, milliseconds: &mut [f32], names: &[String]) -> Result<(), TopologyError> {
    let mut only_zeros = [true; 2];
    for from in 0..places {
        for to in 0..from {
            only_zeros[0] &= milliseconds[from * places + to] == 0.0;
            only_zeros[1] &= milliseconds[to * places + from] == 0.0;
        }
    }
    let one_half = only_zeros[0] != only_zeros[1];
    let mut unknown: Option<(usize, usize)> = None;
    let mut missing = 0;
    for from in 0..places {
        milliseconds[from * places + from] = 0.0;
        for to in 0..from {
            let (there, back) = (from * places + to, to * places + from);
            if one_half {
                milliseconds[if only_zeros[0] { there } else { back }] = f32::NAN;
            }
            match (milliseconds[there].is_nan(), milliseconds[back].is_nan()) {
                (true, true) => {
                    missing += 1;
                    unknown.get_or_insert((to, from));
                }
                (true, false) => milliseconds[there] = milliseconds[back],
                (false, true) => milliseconds[back] = milliseconds[there],
                (false, false) => {}
            }
        }
    }
    if let Some((one, other)) = unknown {
        let name = |place: usize| names.get(place).cloned().unwrap_or((place + 1).to_string());
        let mut problem =
            format!("neither direction between places {} and {} is known", name(one), name(other));
        if let Some((one, other)) = alike(names) {
            problem = format!("do `{one}` and `{other}` name the same place? {problem}");
        }
        if missing > 1 {
            problem.push_str(&format!(", nor that of {} further pairs", missing - 1));
        }
        return Err(TopologyError::new(None, "latency matrix", problem));
    }
    Ok(())
}

/// Two names that differ only in capital letters or punctuation.
fn alike(names: &[String]) -> Option<(&String, &String)> {
    let plain =
        |name: &str| -> String { name.to_lowercase().chars().filter(|c| c.is_alphanumeric()).collect() };
    let mut known = HashMap::new();
    names.iter().find_map(|name| Some((known.insert(plain(name), name)?, name)))
}

pub(super) fn bounded(line: u32, places: usize) -> Result<usize, TopologyError> {
    match places {
        0..=MAX_PLACES => Ok(places),
        _ => Err(TopologyError::new(line, "latency matrix", format!("has more than {MAX_PLACES} places"))),
    }
}

/// The names in a heading or in the first column.
fn names_of(sheet: &Sheet<'_>, heading: bool, labels: bool) -> Vec<String> {
    if labels {
        return sheet.lines[usize::from(heading)..].iter().map(|row| sheet.first(row.1).to_owned()).collect();
    }
    let mut cells = Vec::new();
    if heading {
        sheet.split(sheet.lines[0].1, &mut cells);
    }
    cells.iter().map(|&cell| cell.to_owned()).collect()
}

fn square(
    sheet: &Sheet<'_>,
    heading: bool,
    labels: bool,
    warnings: &mut Vec<TopologyError>,
) -> Result<Values, TopologyError> {
    let rows = &sheet.lines[usize::from(heading)..];
    let mut cells = Vec::new();
    sheet.split(rows[0].1, &mut cells);
    let width = cells.len();
    let places = bounded(rows[0].0, width - usize::from(labels))?;
    let mut reader = CellReader::new(sheet.declared.clone(), sheet.separator);
    let mut values = Vec::with_capacity(places * places.min(rows.len()));
    for (row, (line, text)) in rows.iter().enumerate() {
        sheet.split(text, &mut cells);
        if cells.len() != width {
            let problem = format!("has {} values where the first row has {width}", cells.len());
            return Err(TopologyError::new(*line, format!("row {}", row + 1), problem));
        }
        for (column, text) in cells.iter().enumerate().skip(usize::from(labels)) {
            values.push(reader.read(*line, || format!("row {}, column {}", row + 1, column + 1), text)?);
        }
    }
    reader.finish(warnings)?;
    if rows.len() != places {
        let problem = format!("has {} rows of {places} values: it must be square", rows.len());
        return Err(TopologyError::new(None, "latency matrix", problem));
    }
    Ok((places, values, names_of(sheet, heading, labels)))
}

fn named_square(
    sheet: &Sheet<'_>,
    places: Vec<(String, usize, usize)>,
    warnings: &mut Vec<TopologyError>,
) -> Result<Values, TopologyError> {
    let count = bounded(sheet.lines[0].0, places.len())?;
    let mut reader = CellReader::new(sheet.declared.clone(), sheet.separator);
    let mut values = Vec::with_capacity(count * count);
    for (name, _, row) in &places {
        let (line, cells) = (sheet.lines[*row].0, sheet.cells(*row));
        for (other, column, _) in &places {
            let text = cells.get(*column).copied().unwrap_or_default();
            values.push(reader.read(line, || format!("row `{name}`, column `{other}`"), text)?);
        }
    }
    reader.finish(warnings)?;
    Ok((count, values, places.into_iter().map(|(name, ..)| name).collect()))
}

fn triangle(
    sheet: &Sheet<'_>,
    heading: bool,
    labels: bool,
    (half, diagonal): (Half, bool),
    warnings: &mut Vec<TopologyError>,
) -> Result<(usize, Vec<f32>), TopologyError> {
    let rows = &sheet.lines[usize::from(heading)..];
    let gap = usize::from(!diagonal);
    let places = bounded(rows[0].0, rows.len() + gap)?;
    let mut reader = CellReader::new(sheet.declared.clone(), sheet.separator);
    let mut values = vec![f32::NAN; places * places];
    let mut cells = Vec::new();
    for (row, (line, text)) in rows.iter().enumerate() {
        sheet.split(text, &mut cells);
        let start = match half {
            Half::Lower => (row + gap) * places,
            Half::Upper => row * places + row + gap,
        };
        for (column, text) in cells.iter().skip(usize::from(labels)).enumerate() {
            values[start + column] =
                reader.read(*line, || format!("row {}, column {}", row + 1, column + 1), text)?;
        }
    }
    reader.finish(warnings)?;
    Ok((places, values))
}
