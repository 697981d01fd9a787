//! Reads the files and computes the formulas of references. `report/references.rs` draws and compares them.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use splay_common::failure::Failure;
use splay_common::pool::own_command;
use splay_import::reference::ReferenceRow;
use splay_import::text::decode;
use splay_overlay_svg::svg::shortened;

use crate::file::plot::{Plot, PlotKind, ReferenceSource};
use crate::file::{Experiment, limits};

/// The program that computes a formula.
const FORMULA: &str = include_str!("formula.lua");

/// Most characters of a formula, and of its error, that a message shows.
const MAX_QUOTED: usize = 200;

fn wrong(experiment: &Experiment, plot: &Plot, message: String) -> Failure {
    let message = format!("`reference`: {message}");
    Failure::Options { path: experiment.path.clone(), line: plot.line, message }
}

/// Reads the rows of a file, and says how it was understood.
pub fn read_rows(
    experiment: &Experiment,
    plot: &Plot,
    file: &str,
) -> Result<(Vec<ReferenceRow>, String), Failure> {
    let path = experiment.path.with_file_name(file);
    let shown = path.display();
    limits::check_size(&path, limits::REFERENCE)?;
    let text =
        limits::REFERENCE.read(&path).map_err(|error| error.to_string()).and_then(|bytes| decode(&bytes));
    let text = text.map_err(|error| wrong(experiment, plot, format!("{shown}: {error}")))?;
    // A file can have the values of several plots, and a metric can have the name of an option: `latency`.
    let is_metric = |name: &str| {
        let is_named = plot.factors().contains(&name) || plot.only.contains_key(name);
        !is_named && experiment.metrics.iter().map(|metric| metric.name.as_str()).any(|metric| metric == name)
    };
    let factor = |header: &str| {
        let names = || experiment.design.names().filter(|name| !is_metric(name));
        let exact = names().find(|name| *name == header);
        exact.or_else(|| names().find(|name| name.eq_ignore_ascii_case(header))).map(str::to_owned)
    };
    let read = splay_import::reference::read(&text, plot.columns(), plot.y.unit.as_deref(), factor);
    read.map_err(|error| wrong(experiment, plot, format!("{shown}:{error}")))
}

/// Computes a formula at each x, which is `None` for a name. The result is `None` where the formula has no finite value.
pub fn compute(
    experiment: &Experiment,
    plot: &Plot,
    formula: &str,
    xs: impl Iterator<Item = Option<f64>>,
) -> Result<Vec<Option<f64>>, Failure> {
    let words: Vec<String> = xs.map(|x| x.map_or("name".to_owned(), |x| format!("{x:e}"))).collect();
    // A command line has no room for a long formula, or for all samples of a distribution.
    let escaped: String = formula.bytes().map(|byte| format!("\\{byte}")).collect();
    let program = format!("{FORMULA}compute(\"{escaped}\", \"{}\")\n", words.join(" "));
    let mut command = own_command()?;
    splay_common::snapshot::withhold_from(&mut command);
    command
        .args(["lua", "--no-jit", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let output = command.spawn().and_then(|mut child| {
        child.stdin.take().expect("it is a pipe").write_all(program.as_bytes())?;
        child.wait_with_output()
    });
    let output = output.map_err(Failure::system("compute a formula"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        let why = message.lines().next().unwrap_or("it cannot be computed");
        return Err(wrong(
            experiment,
            plot,
            format!("`{}`: {}", shortened(formula, MAX_QUOTED), shortened(why, MAX_QUOTED)),
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(|line| line.parse().ok()).collect())
}

/// Reads all references, so that a mistake shows before the first run.
pub fn check(experiment: &Experiment) -> Result<(), Failure> {
    for plot in &experiment.plots {
        let has_names = matches!(&plot.kind, PlotKind::Metric { x, .. } if experiment.design.is_site(x) || experiment.levels(x).unit().is_none());
        for reference in &plot.references {
            match &reference.source {
                ReferenceSource::File(file) => drop(read_rows(experiment, plot, file)?),
                ReferenceSource::Formula(formula) => {
                    compute(experiment, plot, formula, std::iter::once((!has_names).then_some(1.0)))?;
                }
            }
        }
    }
    Ok(())
}

/// Names of the files that references read, relative to the experiment's folder.
pub fn files(plots: &[Plot]) -> impl Iterator<Item = &Path> {
    plots.iter().flat_map(|plot| &plot.references).filter_map(|reference| match &reference.source {
        ReferenceSource::File(file) => Some(Path::new(file)),
        ReferenceSource::Formula(_) => None,
    })
}
