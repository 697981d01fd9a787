//! Writes report.html: the failures, the plots, the table and the commands of all runs.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use splay_chart::number;
use splay_common::failure::Failure;
use splay_common::shipped;
use splay_overlay_svg::svg::escape;
use splay_reporters::page::{Cells, report};

use super::failures::commands_html;
use super::{Report, verdicts};
use crate::file::engine::Engine;
use crate::file::table_spec::TableSpec;
use crate::report::comparison::Comparison;
use crate::report::table::Format;

impl Report<'_> {
    /// The tables of means in HTML: those for a paper, then the summary.
    pub fn html_tables(&self) -> Result<String, Failure> {
        let tables = self.experiment.tables.iter().map(|spec| self.paper_table(spec, Format::Markdown));
        tables.chain([self.summary(Format::Markdown)]).map(|table| Ok(table?.html())).collect()
    }

    fn links_to_tables(&self) -> String {
        let files = |spec: &TableSpec| ["csv", "tex"].map(|ending| format!("table-{}.{ending}", spec.name));
        let raw = ["runs.csv", "samples.csv.gz", "counters.csv.gz", "instances.csv.gz"].map(str::to_owned);
        format!("<p>Data: {}</p>\n", links(self.experiment.tables.iter().flat_map(files).chain(raw)))
    }

    pub(super) fn page(&self, pictures: &[String], comparisons: &[Comparison]) -> Result<String, Failure> {
        let name = self.experiment.title.clone().unwrap_or_else(|| self.store.name());
        let mut page = self.failures_html();
        let failed = self.records.iter().filter(|record| !record.succeeded()).count();
        // Writing into memory does not fail.
        let _ = writeln!(
            page,
            "<p>{} of {} runs, {failed} failed. Means over the {} with their 95 % confidence intervals.</p>",
            self.records.len(),
            self.planned.len(),
            self.experiment
                .design
                .repetitions
                .as_ref()
                .map_or("seeds".to_owned(), |factor| format!("levels of {}", escape(factor)))
        );
        if !self.warnings.is_empty() {
            let items: String =
                self.warnings.iter().map(|text| format!("<li>{}</li>\n", escape(text))).collect();
            let _ = writeln!(page, "<ul class=\"warnings\">\n{items}</ul>");
        }
        page += &verdicts::paragraphs(self.conclusions(comparisons));
        for (at, picture) in pictures.iter().enumerate() {
            let files = ["pdf", "svg", "tidy.csv"].map(|ending| format!("plot-{}.{ending}", at + 1));
            if failed < self.records.len() {
                let _ = writeln!(page, "<figure>{picture}<figcaption>{}</figcaption></figure>", links(files));
            }
            page += &self.comparison_html(&self.experiment.plots[at], &comparisons[at]);
        }
        page += &verdicts::paragraphs(self.notes());
        page += &verdicts::paragraphs(crate::report::departures::minor_notes(&self.records));
        page += &self.html_tables()?;
        page += &self.links_to_tables();
        page += &self.checks_html();
        page += "<h2>What ran</h2>\n<dl>\n";
        let versions: BTreeSet<&str> = self.records.iter().map(|record| record.version.as_str()).collect();
        let programs: BTreeSet<&str> = self.records.iter().map(|record| record.program.as_str()).collect();
        let seconds: f64 = self.records.iter().map(|record| record.real_seconds).sum();
        let mut facts = vec![
            (
                "program",
                self.experiment.apps().into_iter().map(shipped::argument_of).collect::<Vec<_>>().join(", "),
            ),
            (
                "SHA-256 of the Lua files that the runs loaded",
                programs.into_iter().collect::<Vec<_>>().join(", "),
            ),
            ("splay", versions.into_iter().collect::<Vec<_>>().join(", ")),
            ("time of all runs", format!("{} s", number(seconds))),
        ];
        for (engine, term) in Engine::ALL.into_iter().zip(["simulated on", "run on", "testbed"]) {
            let own = || self.records.iter().filter(|record| record.engine == engine);
            let hosts: BTreeSet<&str> = own().flat_map(|record| &record.hosts).map(String::as_str).collect();
            let hosts = Vec::from_iter(hosts).join("; ");
            let Some(first) = own().next() else { continue };
            facts.push(match &first.machines {
                Some(machines) if engine == Engine::Testbed => {
                    (term, format!("{machines}, with instances on {hosts}"))
                }
                _ if hosts.is_empty() => (term, "not recorded".to_owned()),
                _ => (term, hosts),
            });
        }
        let modes: BTreeSet<&str> = self.records.iter().filter_map(|record| record.mode.as_deref()).collect();
        if !modes.is_empty() {
            facts.push(("mode", Vec::from_iter(modes).join(", ")));
        }
        for (term, text) in facts {
            let _ = writeln!(page, "<dt>{term}</dt><dd>{}</dd>", escape(&text));
        }
        page += "</dl>\n";
        page += &commands_html("All runs", &Vec::from_iter(&self.records));
        Ok(report("experiment", &name, Cells::Numbers, &page))
    }
}

/// Links to files in the report's own folder.
fn links(files: impl IntoIterator<Item = String>) -> String {
    let link = |file: String| format!("<a href=\"{0}\">{0}</a>", escape(&file));
    files.into_iter().map(link).collect::<Vec<_>>().join(" · ")
}
