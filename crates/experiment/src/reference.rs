//! The reference of a plot: values of others from a CSV file, or a formula. They are drawn beside the measured values, and
//! compared with them.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use splay_chart::{Chart, Line, Point, Source, Style};
use splay_engines::failure::{Failure, print_status};
use splay_import::reference::ReferenceRow;
use splay_import::text::decode;

use crate::file::Experiment;
use crate::plot::{Plot, Reference, ReferenceSource};

/// The program that computes a formula.
const FORMULA: &str = include_str!("formula.lua");

/// Points at which a formula is drawn.
const STEPS: u32 = 60;

/// A value of others and the measured one of the same place.
#[derive(Debug, Clone, PartialEq)]
pub struct Compared {
    pub panel: String,
    pub line: String,
    pub x: String,
    pub reference: f64,
    /// `None`: no run has it.
    pub own: Option<f64>,
    pub is_near: bool,
}

/// Reads the values of a CSV file, and says how it was understood. `names`: the columns of x and y.
fn read_values(
    experiment: &Experiment,
    plot: &Plot,
    file: &str,
    names: [&str; 2],
) -> Result<(Vec<ReferenceRow>, String), Failure> {
    let path = experiment.path.with_file_name(file);
    let wrong = |message: String| Failure::Options {
        path: experiment.path.clone(),
        line: plot.line,
        message: format!("`reference`: {message}"),
    };
    let shown = path.display();
    let text = std::fs::read(&path).map_err(|error| error.to_string()).and_then(decode);
    let text = text.map_err(|error| wrong(format!("{shown}: {error}")))?;
    let factor = |name: &str| experiment.factor(name).or_else(|| experiment.factor(&name.to_lowercase()));
    let read = splay_import::reference::read(&text, names, |name| Some(factor(name)?.name.clone()));
    read.map_err(|error| wrong(format!("{shown}:{error}")))
}

/// Computes a formula at these places. Returns nothing where it has no value.
fn compute(formula: &str, places: &[f64]) -> Result<Vec<Option<f64>>, String> {
    let run = || -> std::io::Result<_> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["lua", "-", formula]).args(places.iter().map(f64::to_string));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        child.stdin.take().expect("it is a pipe").write_all(FORMULA.as_bytes())?;
        child.wait_with_output()
    };
    let output = run().map_err(|error| error.to_string())?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(message.lines().next().unwrap_or("it cannot be computed").to_owned());
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(|line| line.parse().ok()).collect())
}

fn wrong_formula(experiment: &Experiment, plot: &Plot, formula: &str, message: &str) -> Failure {
    let message = format!("`reference`: `{formula}`: {message}");
    Failure::Options { path: experiment.path.clone(), line: plot.line, message }
}

/// Reads all references, so that a mistake is told before the first run.
pub fn check(experiment: &Experiment) -> Result<(), Failure> {
    for plot in &experiment.plots {
        for reference in &plot.references {
            match &reference.source {
                ReferenceSource::File(file) => {
                    read_values(experiment, plot, file, plot.columns())?;
                }
                ReferenceSource::Formula(formula) => {
                    compute(formula, &[1.0])
                        .map_err(|message| wrong_formula(experiment, plot, formula, &message))?;
                }
            }
        }
    }
    Ok(())
}

/// Whether two names mean the same level: `16` and `16.0` do.
pub fn is_same_level(one: &str, other: &str) -> bool {
    one == other || one.parse::<f64>().is_ok_and(|number| other.parse() == Ok(number))
}

/// Adds a reference to all panels that it belongs to, and compares the measured values with it if `compares`.
pub fn add_reference(
    chart: &mut Chart,
    experiment: &Experiment,
    plot: &Plot,
    reference: &Reference,
    compares: bool,
) -> Result<Vec<Compared>, Failure> {
    let mut compared = Vec::new();
    match &reference.source {
        ReferenceSource::File(file) => {
            let (values, note) = read_values(experiment, plot, file, [&chart.x.name, &chart.y.name])?;
            print_status(&format!("{file}: {note}"));
            // Rows for other levels than those of the plot are for other plots.
            let is_shown = |value: &&ReferenceRow| {
                plot.only.iter().all(|(name, level)| {
                    value.levels.get(name).is_none_or(|of| of.is_empty() || is_same_level(of, level))
                })
            };
            let values: Vec<&ReferenceRow> = values.iter().filter(is_shown).collect();
            for ReferenceRow { line, x, .. } in &values {
                if place_of(x, &chart.categories).is_none() {
                    print_status(&format!(
                        "{file}:{line}: left out: the plot has no place `{x}` on its axis"
                    ));
                }
            }
            add_values(chart, plot, reference, &values, compares, &mut compared);
        }
        ReferenceSource::Formula(formula) => {
            add_formula(chart, reference, formula, compares, &mut compared)
                .map_err(|message| wrong_formula(experiment, plot, formula, &message))?;
        }
    }
    Ok(compared)
}

fn add_values(
    chart: &mut Chart,
    plot: &Plot,
    reference: &Reference,
    values: &[&ReferenceRow],
    compares: bool,
    compared: &mut Vec<Compared>,
) {
    let (places, style) = (chart.categories.clone(), chart.style);
    for panel in &mut chart.panels {
        let level_of = |value: &ReferenceRow, factor: &Option<String>| {
            factor
                .as_ref()
                .and_then(|factor| value.levels.get(factor))
                .filter(|level| !level.is_empty())
                .cloned()
        };
        let own: Vec<Line> =
            panel.lines.iter().filter(|line| line.source == Source::Measured).cloned().collect();
        let mut lines: Vec<Line> = Vec::new();
        for value in values {
            if level_of(value, &plot.panels).is_some_and(|level| !is_same_level(&level, &panel.name)) {
                continue;
            }
            let by = level_of(value, &plot.by);
            let mate = match &by {
                Some(by) => own.iter().find(|line| is_same_level(&line.name, by)),
                None => own.first().filter(|_| own.len() == 1),
            };
            if by.is_some() && mate.is_none() {
                continue;
            }
            let Some(x) = place_of(&value.x, &places) else { continue };
            let name = match &by {
                Some(by) if own.len() > 1 => format!("{} {by}", reference.name),
                _ => reference.name.clone(),
            };
            let point = Point::new(x, value.y);
            match lines.iter_mut().find(|line| line.name == name) {
                Some(line) => line.points.push(point),
                None => lines.push(Line { name, points: vec![point], source: Source::Values, follows: None }),
            }
            let Some(mate) = mate.filter(|_| compares) else { continue };
            compared.push(Compared {
                panel: panel.name.clone(),
                line: mate.name.clone(),
                x: value.x.clone(),
                reference: value.y,
                own: own_value(mate, x, style),
                is_near: true,
            });
        }
        panel.lines.extend(lines);
    }
}

fn add_formula(
    chart: &mut Chart,
    reference: &Reference,
    formula: &str,
    compares: bool,
    compared: &mut Vec<Compared>,
) -> Result<(), String> {
    let own =
        || chart.panels.iter().flat_map(|panel| &panel.lines).filter(|line| line.source == Source::Measured);
    let mut places: Vec<f64> = own().flat_map(|line| &line.points).map(|point| point.x).collect();
    places.sort_by(f64::total_cmp);
    places.dedup();
    let (Some(&first), Some(&last)) = (places.first(), places.last()) else { return Ok(()) };
    let measured = if chart.style == Style::Points { places.clone() } else { Vec::new() };
    if chart.categories.is_empty() {
        let between = |step: u32| {
            let share = f64::from(step) / f64::from(STEPS);
            let is_log = chart.x.is_log && first > 0.0;
            if is_log { first * (last / first).powf(share) } else { first + (last - first) * share }
        };
        places.extend((0..=STEPS).map(between));
        places.sort_by(f64::total_cmp);
        places.dedup();
    }
    let values = compute(formula, &places)?;
    let points: Vec<Point> =
        places.iter().zip(values).filter_map(|(&x, y)| Some(Point::new(x, y?))).collect();
    for panel in &mut chart.panels {
        let own: Vec<&Line> = panel.lines.iter().filter(|line| line.source == Source::Measured).collect();
        if let ([mate], true) = (&own[..], compares) {
            for point in points.iter().filter(|point| measured.contains(&point.x)) {
                compared.push(Compared {
                    panel: panel.name.clone(),
                    line: mate.name.clone(),
                    x: chart.categories.get(point.x as usize).cloned().unwrap_or_else(|| point.x.to_string()),
                    reference: point.y,
                    own: own_value(mate, point.x, chart.style),
                    is_near: true,
                });
            }
        }
        panel.lines.push(Line {
            name: reference.name.clone(),
            points: points.clone(),
            source: Source::Formula,
            follows: None,
        });
    }
    Ok(())
}

/// The place of a text on the x axis.
fn place_of(text: &str, places: &[String]) -> Option<f64> {
    match places.iter().position(|place| is_same_level(place, text)) {
        Some(place) => Some(place as f64),
        None if places.is_empty() => text.parse().ok().filter(|x: &f64| x.is_finite()),
        None => None,
    }
}

/// The value of an own line at a place.
fn own_value(line: &Line, x: f64, style: Style) -> Option<f64> {
    let is_here = |point: &&Point| (point.x - x).abs() <= 1e-9 * x.abs().max(1.0);
    let exact = line.points.iter().find(is_here);
    match style {
        Style::Points | Style::Curve => exact.map(|point| point.y),
        // Where no sample is, the share is that of the last one before, or none.
        Style::Steps => {
            let before = line.points.iter().rev().find(|point| point.x <= x || is_here(point));
            (!line.points.is_empty()).then(|| before.map_or(0.0, |point| point.y))
        }
        Style::Bars(_) => (!line.points.is_empty()).then(|| exact.map_or(0.0, |point| point.y)),
    }
}

/// Names of the files that references read, relative to the experiment's folder.
pub fn files(plots: &[Plot]) -> impl Iterator<Item = &Path> {
    plots.iter().flat_map(|plot| &plot.references).filter_map(|reference| match &reference.source {
        ReferenceSource::File(file) => Some(Path::new(file)),
        ReferenceSource::Formula(_) => None,
    })
}
