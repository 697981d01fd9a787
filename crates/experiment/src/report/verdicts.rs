//! Shows the comparisons with references: as tables, as sentences, and as JSON.

use std::fmt::Write;

use serde_json::{Value, json};
use splay_chart::number;
use splay_plot::svg::escape;

use super::Report;
use crate::comparison::{Compared, Comparison, Verdict};
use crate::origin::Origin;
use crate::plot::{Plot, PlotKind, Reference};
use crate::table::{Rows, Table};

/// A row for each value of a reference, with the measured one. Columns without content are left out. Unless the file describes
/// its references, so are those after `measured`; `n` stays if a mean has fewer runs than there are `seeds`.
pub fn table(plot: &Plot, comparison: &Comparison, seeds: usize) -> Table {
    let [panel, line] = [&plot.panels, &plot.by].map(|factor| factor.as_deref().unwrap_or_default());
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

/// The verdict of a plot, and the causes of its differences.
pub fn sentences(comparison: &Comparison) -> Vec<String> {
    let causes = comparison.causes().into_iter().map(|cause| format!("differs: {cause}"));
    comparison.verdict().into_iter().chain(causes).collect()
}

impl Report<'_> {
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

    /// Whether the comparisons have the result that the file expects. For a control, also a sentence about it.
    pub fn outcome(&self, comparisons: &[Comparison]) -> (bool, Option<String>) {
        let Some(name) = self.experiment.control.as_ref().filter(|_| self.experiment.variant.control) else {
            return (!comparisons.iter().any(Comparison::has_failed), None);
        };
        let differs = comparisons.iter().any(|comparison| comparison.count(&Verdict::Differs) > 0);
        let result = if differs {
            "differs from the reference, as it should"
        } else {
            "does not differ from the reference, so the verdicts do not show that this mechanism works"
        };
        (differs, Some(format!("the control ({name}) {result}")))
    }

    /// Everything about the references, for programs.
    pub(super) fn comparison_json(&self, comparisons: &[Comparison]) -> Vec<u8> {
        let experiment = self.experiment;
        let reference = |(reference, origin): (&Reference, &Origin)| json!({ "name": reference.name, "kind": origin.kind(), "source": origin.to_string() });
        let all = json!({
            "title": experiment.title,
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
        "by": plot.by,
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
