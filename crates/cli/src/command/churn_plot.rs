//! Plots a trace: its population over time, and below it its joins and leaves.

use splay_chart::{Chart, Line, Point, Source, Style, number, stacked_svg};
use splay_model::churn::stats::{IntervalStats, population_steps};
use splay_model::churn::{ChurnStatistics, ChurnTrace};

pub fn plot(title: &str, trace: &ChurnTrace, stats: &ChurnStatistics) -> String {
    stacked_svg(&charts(title, trace, stats))
}

fn charts(title: &str, trace: &ChurnTrace, stats: &ChurnStatistics) -> [Chart; 2] {
    let until = stats.until_seconds;
    let (unit_seconds, unit) = time_unit(until);
    let point = |seconds: f64, y: f64| Point::new(seconds / unit_seconds, y);

    let steps =
        population_steps(trace.schedule().events()).into_iter().map(|(at, live)| (at.as_secs_f64(), live));
    let mut live: Vec<Point> =
        steps.take_while(|(at, _)| *at <= until).map(|(at, live)| point(at, live.into())).collect();
    live.push(point(until, live.last().map_or(0.0, |last| last.y)));
    let population = Chart { style: Style::Steps, ..Chart::curve(title, [unit, "live nodes"], live) };

    let width = stats.intervals.first().map_or(0.0, |row| row.to_seconds - row.from_seconds);
    let bars = |name: &str, count: fn(&IntervalStats) -> u64| {
        let points =
            stats.intervals.iter().map(|row| point(row.from_seconds + width / 2.0, count(row) as f64));
        Line::new(name.to_owned(), points.collect(), Source::Measured)
    };
    let mut turnover = Chart::curve("", [unit, &format!("per {} s", number(width))], Vec::new());
    turnover.style = Style::Bars(width / unit_seconds);
    turnover.panels[0].lines = vec![bars("joins", |row| row.joins), bars("leaves", |row| row.leaves)];

    let mut charts = [population, turnover];
    for chart in &mut charts {
        // A trace that ends at time 0 is drawn over one second.
        chart.x.range = Some((0.0, if until > 0.0 { until / unit_seconds } else { 1.0 }));
    }
    charts
}

/// The unit of a time axis of this length: its seconds and its name.
fn time_unit(seconds: f64) -> (f64, &'static str) {
    match seconds {
        ..=300.0 => (1.0, "seconds"),
        ..=10_800.0 => (60.0, "minutes"),
        ..=259_200.0 => (3600.0, "hours"),
        _ => (86_400.0, "days"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn population_joins_and_leaves_are_plotted() {
        let trace = ChurnTrace::parse("0 100 150 200\n50 120\n60\n").unwrap();
        let stats = ChurnStatistics::of(&trace, None, None);
        let [population, turnover] = charts("", &trace, &stats);
        let at = |seconds| {
            population.panels[0].lines[0].points.iter().rfind(|point| point.x <= seconds).unwrap().y
        };
        assert_eq!(
            [0.0, 50.0, 60.0, 100.0, 120.0, 150.0, 200.0].map(at),
            [1.0, 2.0, 3.0, 2.0, 1.0, 2.0, 1.0]
        );
        let sums = turnover.panels[0].lines.iter().map(|line| line.points.iter().map(|point| point.y).sum());
        assert_eq!(sums.collect::<Vec<f64>>(), [4.0, 3.0]);
        let svg = plot("a <b> & c", &trace, &stats);
        roxmltree::Document::parse(&svg).unwrap();
        for part in ["a &lt;b&gt; &amp; c", "seconds", "joins", "leaves", "live nodes"] {
            assert!(svg.contains(part), "{part}");
        }
    }

    #[test]
    fn traces_without_length_are_drawn() {
        let trace = ChurnTrace::parse("0\n0\n").unwrap();
        assert!(plot("", &trace, &ChurnStatistics::of(&trace, None, None)).contains("</svg>"));
    }
}
