//! Tests whole charts: their texts, shapes and data.

use crate::font::text_width;
use crate::legend::Legend;
use crate::picture::{Anchor, Shape, Text};
use crate::*;

fn line(name: &str, points: &[(f64, f64)], source: Source) -> Line {
    let is_mean = source == Source::Measured;
    let point = |&(x, y): &(f64, f64)| Point {
        margin: is_mean.then_some(0.5),
        n: is_mean.then_some(3),
        ..Point::new(x, y)
    };
    Line::new(name.into(), points.iter().map(point).collect(), source)
}

fn measured(name: &str, points: &[(f64, f64)]) -> Line {
    line(name, points, Source::Measured)
}

fn chart(lines: Vec<Line>) -> Chart {
    let panels = vec![Panel { lines, ..Panel::default() }];
    Chart { panels, style: Style::Points, ..Chart::curve("", ["size", "hops"], Vec::new()) }
}

fn named(names: &[&str]) -> Chart {
    let points: Vec<(f64, f64)> = (0..names.len()).map(|at| (at as f64, 1.0)).collect();
    let categories = names.iter().map(|name| (*name).to_owned()).collect();
    Chart { categories, is_narrow: true, ..chart(vec![measured("", &points)]) }
}

fn texts(chart: &Chart) -> Vec<String> {
    chart.draw().texts.into_iter().map(|text| text.text).collect()
}

fn csv(chart: &Chart) -> String {
    String::from_utf8(chart.tidy_csv()).unwrap()
}

/// Left, top, right and bottom of the capitals of a text.
fn bounds(Text { text, at: (x, y), style }: &Text) -> [f64; 4] {
    let (length, height) = (text_width(text, style.size), 0.75 * style.size);
    let before = match style.anchor {
        Anchor::Start => 0.0,
        Anchor::Middle => length / 2.0,
        Anchor::End => length,
    };
    if style.is_vertical {
        [x - height, y + before - length, *x, y + before]
    } else {
        [x - before, y - height, x - before + length, *y]
    }
}

/// All texts are within the picture, and none covers another.
fn assert_legible(chart: &Chart) {
    let picture = chart.draw();
    for (at, text) in picture.texts.iter().enumerate() {
        let [left, top, right, bottom] = bounds(text);
        let is_inside = left >= 0.0 && top >= 0.0 && right <= picture.width && bottom <= picture.height;
        assert!(is_inside, "{text:?} is cut");
        for other in &picture.texts[..at] {
            let [other_left, other_top, other_right, other_bottom] = bounds(other);
            let is_apart =
                right <= other_left || other_right <= left || bottom <= other_top || other_bottom <= top;
            assert!(is_apart, "{text:?} covers {other:?}");
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn long_texts_are_whole() {
    let long = |letter: &str| format!("{} {}", letter.repeat(70), format!("{letter} ").repeat(40));
    for (is_narrow, panels) in [(true, 1), (true, 3), (false, 1), (false, 4)] {
        let mut chart =
            Chart { is_narrow, title: long("T"), legend: long("F"), ..named(&[&long("A"), "b", &long("C")]) };
        (chart.x.label, chart.y.label) = (long("X"), long("Y"));
        chart.panels[0].lines[0].name = long("L");
        chart.panels = vec![Panel { name: long("P"), ..chart.panels[0].clone() }; panels];
        assert_legible(&chart);
        let all = texts(&chart).concat();
        for (letters, times) in [("TFXYL", 1), ("ACP", panels)] {
            for letter in letters.chars() {
                assert_eq!(all.matches(letter).count(), 110 * times, "{letter}");
            }
        }
    }
}

#[test]
fn every_name_is_on_the_axis_or_a_warning_says_so() {
    let names = ["push-pull gossip", "rumor mongering", "anti-entropy", "tree with repair", "flooding"];
    assert_legible(&named(&names));
    let all = texts(&named(&names)).join(" ");
    assert!(names.iter().all(|name| all.contains(name)), "{all}");
    for (count, is_whole) in [(10, true), (40, true), (200, false)] {
        let names: Vec<String> = (0..count).map(|at| format!("key{at}")).collect();
        let chart = named(&names.iter().map(String::as_str).collect::<Vec<_>>());
        assert_legible(&chart);
        let shown = texts(&chart);
        assert_eq!(names.iter().all(|name| shown.contains(name)), is_whole);
        assert_eq!(chart.draw().warnings().is_empty(), is_whole);
    }
}

#[test]
fn ticks_differ_and_keep_apart() {
    for (first, last) in [(0.9999, 1.0), (1e9, 1e9 + 0.01), (1e-14, 3e-14), (-1e18, 1e18), (1.0, 1000.0)] {
        let mut chart = chart(vec![measured(
            "",
            &[(first, first), (first + (last - first) / 999.0, last), (last, last)],
        )]);
        chart.is_narrow = true;
        chart.y.range = Some((first, last));
        assert_legible(&chart);
        let picture = chart.draw();
        let mut ticks: Vec<&Text> =
            picture.texts.iter().filter(|text| matches!(text.style.anchor, Anchor::End)).collect();
        let count = ticks.len();
        ticks.dedup_by_key(|tick| &tick.text);
        assert!(count > 2 && ticks.len() == count, "{ticks:?}");
    }
}

#[test]
fn the_steps_of_a_count_have_whole_ticks() {
    let mut chart = chart(vec![measured("", &[(1.0, 100.0), (2.0, 900.0)])]);
    chart.style = Style::Steps;
    let texts = Vec::from_iter(chart.draw().texts.into_iter().map(|text| text.text));
    assert!(texts.contains(&"2".to_owned()) && !texts.iter().any(|text| text.starts_with("1.")), "{texts:?}");
}

#[test]
fn names_stay_text() {
    let mut chart = Chart { title: "a <b> & \"c\"".into(), ..named(&["=2+2", "id\u{1}\u{1b}"]) };
    chart.panels[0].lines[0].name = "@one".into();
    let svg = chart.draw().svg();
    let document = roxmltree::Document::parse(&svg).unwrap();
    let shown: Vec<&str> = document.descendants().filter_map(|node| node.text()).collect();
    assert!(["a <b> & \"c\"", "=2+2", "id\\x01\\x1b"].iter().all(|text| shown.contains(text)), "{svg}");
    assert!(csv(&chart).starts_with("line,size,hops,margin,n,source\n'@one,'=2+2,1,0.5,3,measured\n"));
}

#[test]
fn characters_that_the_pdf_lacks_are_named() {
    let warnings = |title: &str| Chart { title: title.into(), ..named(&["a"]) }.draw().warnings().concat();
    assert_eq!(warnings("α ≤ ½ µs, Größe, задержка"), "");
    assert!(warnings("delay 平均").contains("characters 均平,"));
}

#[test]
fn a_chart_without_data_says_so() {
    for lines in [Vec::new(), vec![measured("push", &[])]] {
        assert!(texts(&chart(lines.clone())).contains(&"no data".to_owned()));
        assert!(chart(lines).draw().pdf().starts_with(b"%PDF-"));
    }
}

#[test]
fn a_reference_has_the_colour_of_its_curve() {
    let of = |name: &str, follows| Line { follows, ..line(name, &[(0.0, 2.0)], Source::Values) };
    let curves = ["push", "pull"].map(|name| measured(name, &[(0.0, 1.0)]));
    let references = [of("paper", Some(1)), of("thesis", Some(1)), of("paper", Some(0)), of("bound", None)];
    let chart = chart([&curves[..], &references].concat());
    let (legend, panel) = (Legend::of(&chart), &chart.panels[0]);
    let looks: Vec<_> = panel.lines.iter().map(|line| legend.look(panel, line)).collect();
    let colours: Vec<_> = looks.iter().map(|look| look.stroke.colour).collect();
    assert_eq!(colours[2..], [colours[1], colours[1], colours[0], [0, 0, 0]]);
    assert!(
        ["paper pull", "paper push", "thesis"].iter().all(|name| texts(&chart).contains(&(*name).to_owned()))
    );
    // Lines also differ in grey.
    assert!(looks[0].stroke.dashes != looks[1].stroke.dashes && looks[0].mark != looks[1].mark);
    assert_ne!(looks[2].mark, looks[3].mark);
}

#[test]
fn a_single_line_has_a_name_beside_a_reference() {
    let has_name = |lines| texts(&chart(lines)).contains(&"measured".to_owned());
    let (curve, paper) = (measured("", &[(0.0, 1.0)]), line("paper", &[(0.0, 2.0)], Source::Values));
    assert!(!has_name(vec![curve.clone()]));
    assert!(has_name(vec![curve, paper]));
}

#[test]
fn columns_of_the_data_differ() {
    let mut chart = chart(vec![line("push", &[(0.0, 2.0)], Source::Values)]);
    chart.x.name = "n".into();
    chart.panels =
        ["calm", "storm"].map(|name| Panel { name: name.into(), ..chart.panels[0].clone() }).into();
    assert_eq!(
        csv(&chart),
        "panel,line,n,hops,margin,n_,source\ncalm,push,0,2,,,reference\nstorm,push,0,2,,,reference\n"
    );
}

/// The paths in the colour of the first line.
fn first_paths(chart: &Chart) -> Vec<Vec<(f64, f64)>> {
    let path = |shape| match shape {
        Shape::Path(path, stroke) if stroke.colour == [0, 114, 178] => Some(path),
        _ => None,
    };
    chart.draw().shapes.into_iter().filter_map(path).collect()
}

#[test]
fn no_line_crosses_a_gap() {
    let point = |x: f64| Point { follows_gap: x == 5.0, ..Point::new(x, x) };
    let chart = Chart::curve("", ["seconds", "delay"], [1.0, 2.0, 5.0, 6.0].map(point).into());
    assert_eq!(first_paths(&chart).iter().map(Vec::len).collect::<Vec<_>>(), [2, 2]);
    assert!(chart.matplotlib().contains("\"gaps\": [2]"));
}

#[test]
fn bars_stand_on_a_logarithmic_axis() {
    let points = vec![Point::new(10.0, 0.9), Point::new(20.0, 0.09), Point::new(40.0, 0.01)];
    let mut chart = Chart { style: Style::Bars(1.0), ..Chart::curve("", ["degree", "share"], points) };
    chart.y.is_log = true;
    let outline = first_paths(&chart).concat();
    let sides =
        outline.windows(2).filter(|pair| pair[0].0 == pair[1].0 && (pair[0].1 - pair[1].1).abs() > 20.0);
    assert_eq!(sides.count(), 6);
}

#[test]
fn a_box_stays_open_where_its_axis_ends() {
    // The number of horizontal lines in the box's colour: the whiskers' ends, the edges and the median.
    let bars = |percentiles, is_log, range| {
        let point = Point { percentiles: Some(percentiles), ..Point::new(0.0, 100.0) };
        let mut chart = Chart { style: Style::Boxes, ..named(&["a"]) };
        chart.panels[0].lines[0].points = vec![point];
        (chart.y.is_log, chart.y.range) = (is_log, range);
        let is_bar = |shape: &&Shape| match shape {
            Shape::Path(ends, stroke) if stroke.width > 1.0 => {
                matches!(ends[..], [left, right] if left.1 == right.1 && left.0 < right.0)
            }
            _ => false,
        };
        chart.draw().shapes.iter().filter(is_bar).count()
    };
    let whole = [10.0, 74.0, 229.0, 300.0];
    assert_eq!(bars(whole, false, None), 5);
    assert_eq!(bars(whole, false, Some((0.0, 150.0))), 3);
    assert_eq!(bars(whole, false, Some((0.0, 50.0))), 1);
    assert_eq!(bars([0.0, 0.0, 229.0, 300.0], true, None), 3);
}

#[test]
fn one_metric_against_another_has_two_margins_and_labels() {
    let mut curve = measured("", &[(100.0, 2.0), (300.0, 4.0), (290.0, 9.0)]);
    for (point, level) in curve.points.iter_mut().zip(["c1", "c8", "c64"]) {
        (point.x_margin, point.label) = (Some(20.0), Some(level.to_owned()));
    }
    curve.points[2].n = Some(2);
    let chart = Chart { along: "clients".into(), ..chart(vec![curve]) };
    assert_legible(&chart);
    let shown = texts(&chart);
    for text in ["c1", "c8", "c64, 2 seeds", "labels: clients; 2 to 3 seeds"] {
        assert!(shown.contains(&text.to_owned()), "{text}: {shown:?}");
    }
    let paths = first_paths(&chart);
    assert!(paths[0][2].0 < paths[0][1].0, "the curve follows its factor, not x");
    assert_eq!(paths.iter().filter(|path| path[0].0 == path[1].0).count(), 3);
    assert_eq!(paths.iter().filter(|path| path[0].1 == path[1].1).count(), 3);
    assert!(
        csv(&chart)
            .starts_with("line,size,hops,margin,n,source,x_margin,clients\n,100,2,0.5,3,measured,20,c1\n")
    );
}

#[test]
fn the_interval_of_a_rate_stops_at_zero() {
    let point = |is_non_negative| Point { margin: Some(3.0), is_non_negative, ..Point::new(1.0, 1.0) };
    assert_eq!([true, false].map(|flag| point(flag).interval()), [Some([0.0, 4.0]), Some([-2.0, 4.0])]);
}

#[test]
fn bytes_have_prefixes_in_pictures_but_not_in_the_data() {
    let mut chart = chart(vec![measured("", &[(5e5, 2.5e8), (1e6, 6e8)])]);
    assert!(chart.matplotlib().contains("\"ticks\": {}}"));
    (chart.x.unit, chart.y.unit, chart.is_narrow) = (Some("B"), Some("bit/s"), true);
    assert_legible(&chart);
    for label in ["500 kB", "1 MB", "600 Mbit/s"] {
        assert!(texts(&chart).contains(&label.to_owned()), "{label}: {:?}", texts(&chart));
        assert!(chart.matplotlib().contains(&format!(".0: \"{label}\"")), "{label}");
    }
    assert!(csv(&chart).ends_with(",1000000,600000000,0.5,3,measured\n"));
}
