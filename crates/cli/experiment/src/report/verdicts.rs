//! Shows the comparisons with references: as tables, as sentences, and as JSON.

use std::fmt::Write;
use std::path::Path;

use serde_json::{Value, json};
use splay_chart::number;
use splay_common::failure::Failure;
use splay_common::program_files::read_file;
use splay_overlay_svg::svg::escape;

use super::Report;
use crate::file::origin::Origin;
use crate::file::plot::{Plot, PlotKind, Reference};
use crate::metrics::row::RunRecord;
use crate::report::comparison::{Compared, Comparison};
use crate::report::table::{Rows, Table};

/// The comparisons as JSON, in the folder of the results.
pub const FILE: &str = "comparison.json";

/// A row for each value of a reference, with the measured one. Columns without content are left out. Unless the file describes
/// its references, so are those after `measured`; `n` stays if a mean has fewer runs than there are `seeds`.
pub fn table(plot: &Plot, comparison: &Comparison, seeds: usize) -> Table {
    let (panel, line) = (plot.panels.as_deref().unwrap_or_default(), &*plot.by.join(", "));
    let x = if let PlotKind::Versus { .. } = plot.kind { "point" } else { plot.columns()[0] };
    let header =
        [panel, line, x, "reference", "measured", "margin", "n", "source", "verdict"].map(str::to_owned);
    let row = |one: &Compared| {
        let (point, reference) = (one.measured.as_ref(), &plot.references[one.source]);
        let mark = if one.verdict.is_failure() { " !" } else { "" };

        [
            one.panel.clone(),
            one.line.clone(),
            one.x.clone(),
            number(one.reference),
            point.map_or("-".to_owned(), |point| number(point.y)) + mark,
            point.and_then(|point| point.margin).map(number).unwrap_or_default(),
            point.and_then(|point| point.n).map(|n| n.to_string()).unwrap_or_default(),
            reference.label(),
            one.verdict.word().to_owned(),
        ]
    };
    let rows: Vec<_> = comparison.rows.iter().map(row).collect();
    let is_described = plot.references.iter().any(|reference| reference.origin.is_some());
    let lacks_runs = comparison.rows.iter().filter_map(|one| one.measured.as_ref()?.n).any(|n| n < seeds);
    let is_wanted =
        [true, true, true, true, true, is_described, is_described || lacks_runs, is_described, is_described];
    let is_used = |column: &usize| is_wanted[*column] && rows.iter().any(|cells| !cells[*column].is_empty());
    let columns: Vec<usize> = (0..header.len()).filter(is_used).collect();
    let kept = |cells: &[String; 9]| columns.iter().map(|&column| cells[column].clone()).collect();
    Table::from(std::iter::once(&header).chain(&rows).map(kept).collect::<Rows>())
}

impl Report<'_> {
    /// The verdict of a plot, the causes of its differences, and what it leaves out.
    fn sentences(&self, comparison: &Comparison) -> Vec<String> {
        let causes = comparison.causes().into_iter().map(|cause| format!("differs: {cause}"));
        let unused = comparison.unused().filter(|_| self.experiment.is_complete()).map(|known| {
            let (reference, measured) = (number(known.reference), number(known.measured));
            format!("`differs` expects {measured} for the reference {reference}, but no such value differs")
        });
        let only_drawn = comparison
            .only_drawn
            .iter()
            .map(|name| format!("`{name}`: not compared, because the plot has a file as reference"));
        comparison.verdict().into_iter().chain(causes).chain(unused).chain(only_drawn).collect()
    }

    /// The sentences of all plots.
    pub fn verdicts(&self, comparisons: &[Comparison]) -> Vec<String> {
        let of_plot = |(at, comparison)| {
            self.sentences(comparison)
                .into_iter()
                .map(move |sentence| format!("{}: {sentence}", self.name_of(at)))
        };
        comparisons.iter().enumerate().flat_map(of_plot).collect()
    }

    /// The table and the sentences of a plot.
    pub(super) fn comparison_html(&self, plot: &Plot, comparison: &Comparison) -> String {
        let table =
            (!comparison.rows.is_empty()).then(|| table(plot, comparison, self.repetitions(plot)).html());
        table.unwrap_or_default() + &paragraphs(self.sentences(comparison))
    }

    /// Whether the report and the JSON in a folder have these comparisons.
    pub fn has_verdicts_in(&self, folder: &Path, comparisons: &[Comparison]) -> Result<bool, Failure> {
        let page = String::from_utf8_lossy(&read_file(&folder.join("report.html"))?).into_owned();
        let mut plots = self.experiment.plots.iter().zip(comparisons);
        Ok(read_file(&folder.join(FILE))? == self.comparison_json(comparisons)
            && plots.all(|(plot, comparison)| page.contains(&self.comparison_html(plot, comparison))))
    }

    /// The values of all plots that a reference has.
    pub fn compared_values(&self) -> Result<Vec<Compared>, Failure> {
        let mut values = Vec::new();
        for plot in self.experiment.plots.iter().filter(|plot| plot.tolerance.is_some()) {
            values.extend(self.picture(plot)?.1.rows);
        }
        Ok(values)
    }

    /// The references that the file describes, each once.
    fn origins(&self) -> Vec<(&Reference, &Origin)> {
        let mut origins: Vec<(&Reference, &Origin)> = Vec::new();
        for reference in self.experiment.plots.iter().flat_map(|plot| &plot.references) {
            if origins.iter().all(|(known, _)| known.name != reference.name) {
                origins.extend(reference.origin.as_ref().map(|origin| (reference, origin)));
            }
        }
        origins
    }

    /// The sources of the references, and the deviations from them.
    pub fn notes(&self) -> Vec<String> {
        let origins =
            self.origins().into_iter().map(|(reference, origin)| format!("{}: {origin}", reference.label()));
        origins.chain(self.experiment.deviations.iter().map(|text| format!("deviation: {text}"))).collect()
    }

    /// Whether all runs have succeeded, and the comparisons have the result that the file expects.
    pub fn is_as_expected(&self, comparisons: &[Comparison]) -> bool {
        let passes = match self.experiment.running_control() {
            Some(_) => comparisons.iter().flat_map(|all| &all.rows).any(|one| one.is_noticed(&self.protocol)),
            // A selection can leave a plot without any value to compare.
            None if self.experiment.is_partial && comparisons.iter().any(Comparison::has_verdicts) => {
                !comparisons.iter().any(|comparison| comparison.has_verdicts() && comparison.has_failed())
            }
            None => !comparisons.iter().any(Comparison::has_failed),
        };
        passes && self.records.iter().all(RunRecord::succeeded)
    }

    /// Sentences about a control and about a selection of runs.
    pub fn conclusions(&self, comparisons: &[Comparison]) -> Vec<String> {
        let result = if self.is_as_expected(comparisons) {
            "differs from the reference, as it should"
        } else if !self.records.iter().all(RunRecord::succeeded) {
            "has failed runs, so it's inconclusive"
        } else {
            "does not differ at any value where the protocol passes, so the verdicts do not show that this mechanism works"
        };
        let control = self.experiment.running_control().map(|name| format!("the control ({name}) {result}"));
        let selection = "the report, its plots and its tables cover only the selected runs; run `show` without a selection to include them all";
        control.into_iter().chain(self.experiment.is_partial.then(|| selection.to_owned())).collect()
    }

    /// Everything about the references, for programs.
    pub(super) fn comparison_json(&self, comparisons: &[Comparison]) -> Vec<u8> {
        let experiment = self.experiment;
        let reference = |(reference, origin): (&Reference, &Origin)| json!({ "name": reference.name, "kind": origin.kind(), "source": origin.to_string() });
        let all = json!({
            "title": experiment.title,
            "form": experiment.variant.names().collect::<Value>(),
        "partial": experiment.is_partial,
        "as_expected": self.is_as_expected(comparisons),
        "control": experiment.control,
            "deviations": experiment.deviations,
            "references": self.origins().into_iter().map(reference).collect::<Value>(),
            "plots": experiment.plots.iter().zip(comparisons).map(plot_json).collect::<Value>(),
        });
        format!("{all:#}\n").into_bytes()
    }
}

fn plot_json((plot, comparison): (&Plot, &Comparison)) -> Value {
    let row = |one: &Compared| {
        let point = one.measured.as_ref();
        json!({
            "source": plot.references[one.source].name,
            "panel": one.panel,
            "line": one.line,
            "x": one.x,
            "reference": one.reference,
            "measured": point.map(|point| point.y),
            "margin": point.and_then(|point| point.margin),
            "n": point.and_then(|point| point.n),
            "verdict": one.verdict.word(),
        })
    };
    let [x, y] = plot.columns();
    json!({
        "line": plot.line,
        "title": plot.title,
        "x": plot.x.label.as_deref().unwrap_or(x),
        "y": plot.y.label.as_deref().unwrap_or(y),
        "unit": plot.y.unit,
        "by": (!plot.by.is_empty()).then(|| plot.by.join(", ")),
        "tolerance": plot.tolerance.map(|tolerance| tolerance.to_string()),
    "verdict": comparison.verdict(),
        "causes": comparison.causes(),
        "values": comparison.rows.iter().map(row).collect::<Value>(),
    })
}

/// Each sentence as a paragraph of HTML.
pub fn paragraphs(sentences: impl IntoIterator<Item = String>) -> String {
    sentences.into_iter().fold(String::new(), |mut html, sentence| {
        // Writing into memory does not fail.
        let _ = writeln!(html, "<p>{}</p>", escape(&sentence));
        html
    })
}
