//! Writes coverage.html: what the runs of a hunt have reached, and when they last reached something new.

use std::fmt::Write;

use splay_chart::{Chart, Point, Style};
use splay_model::quantity::counted;
use splay_overlay_svg::svg::escape;
use splay_reporters::page::{Cells, report};

use super::search::SearchStats;

pub const FILE: &str = "coverage.html";

/// Says in one sentence what the runs had in them.
pub fn summary(stats: &SearchStats) -> String {
    let (fewest, most) = (stats.sizes.first().unwrap_or(&0), stats.sizes.last().unwrap_or(&0));
    let sizes = if fewest == most { most.to_string() } else { format!("{fewest} to {most}") };
    let faults: Vec<String> = stats.faults.iter().map(|(kind, runs)| format!("{kind} {runs}")).collect();
    let faults =
        if faults.is_empty() { "no faults".to_owned() } else { format!("runs with {}", faults.join(", ")) };
    let last = stats.growth.last().map_or(0, |(run, _)| *run);
    let growth = if last > 0 { format!("; coverage last grew in run {last}") } else { String::new() };
    format!("{}; {faults}{growth}", counted(sizes, "instance"))
}

/// The page of a finished search. `untried` lists the faults that no run had.
pub fn page(name: &str, stats: &SearchStats, untried: &str) -> String {
    let flat_end =
        stats.growth.last().filter(|(run, _)| *run < stats.runs).map(|&(_, states)| (stats.runs, states));
    let points = stats
        .growth
        .iter()
        .copied()
        .chain(flat_end)
        .map(|(run, states)| Point::new(run as f64, states as f64));
    let mut chart = Chart::curve("Kinds of injection point reached", ["runs", "kinds"], points.collect());
    chart.style = Style::Steps;
    let mut text = format!(
        "<p>An injection point is a place between two of a node's steps where a fault can strike, such as after a message \
         and before a write. If the last runs still reached new kinds, more runs may find more.</p>\n<figure>{}</figure>\n",
        chart.draw().svg()
    );
    let mut table = |title: &str, rows: Vec<(String, String)>| {
        if rows.is_empty() {
            return;
        }
        // Writing into memory cannot fail.
        let _ = writeln!(text, "<h2>{title}</h2>\n<table>");
        for (what, when) in rows {
            let _ = writeln!(text, "<tr><td>{}</td><td>{}</td></tr>", escape(&what), escape(&when));
        }
        text.push_str("</table>\n");
    };
    let tried =
        stats.faults.iter().map(|(kind, runs)| (kind.clone(), format!("in {}", counted(*runs, "run"))));
    table("Faults", tried.chain([("not tried".to_owned(), untried.to_owned())]).collect());
    table("Checks", stats.checks.iter().map(|check| (check.name.clone(), check.outcome())).collect());
    for (kind, title) in [
        ("call", "Messages and remote calls"),
        ("lost", "Messages and remote calls that were lost"),
        ("line", "Lines that instances wrote"),
        ("died", "Errors that ended threads"),
        ("end", "How instances ended"),
    ] {
        let of_kind = stats
            .seen
            .iter()
            .filter_map(|(label, run)| Some((label.strip_prefix(kind)?.strip_prefix(' ')?, run)));
        table(title, of_kind.map(|(what, run)| (what.to_owned(), format!("first in run {run}"))).collect());
    }
    report(
        "coverage of a hunt",
        &format!("What {} of {name} reached", counted(stats.runs, "run")),
        Cells::Text,
        &text,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_continues_to_the_last_run() {
        let stats = SearchStats { runs: 900, growth: vec![(1, 3), (7, 5)], ..SearchStats::default() };
        assert!(page("app", &stats, "").contains(">800</text>"));
    }

    #[test]
    fn the_page_lists_the_faults_that_were_tried_and_left_out() {
        let stats =
            SearchStats { runs: 9, faults: [("crash".to_owned(), 4)].into(), ..SearchStats::default() };
        let page = page("app", &stats, "skew (--kinds)");
        for row in ["<td>crash</td><td>in 4 runs</td>", "<td>not tried</td><td>skew (--kinds)</td>"] {
            assert!(page.contains(row), "{page}");
        }
    }
}
