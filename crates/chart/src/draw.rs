//! Lays out a chart: title, legend, panels, axes and lines.

use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::axis::Scale;
use crate::pdf::{PdfBackend, text_width};
use crate::pen::{Area, Drawn, Frame, Look, OPEN_MARKS, PARTS, TEXT, draw_lines, draw_path, draw_text, font};
use crate::{Chart, Line, Panel, Point, Source, Style, number};

/// Colours that people with colour blindness tell apart (Okabe and Ito).
const COLOURS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
    RGBColor(90, 90, 90),
];

/// Lengths of dashes and gaps in pixels. The first line has none.
const DASHES: [&[f64]; 5] = [&[], &[9.0, 4.0], &[3.0, 3.0], &[12.0, 4.0, 3.0, 4.0], &[18.0, 5.0]];

const GRID: RGBColor = RGBColor(228, 228, 228);
const FONT_SIZE: i32 = 14;
const LINE_HEIGHT: i32 = 20;

/// Name of the only own line in the legend, if it stands beside others.
const OWN_NAME: &str = "measured";

/// Draws charts below each other.
pub fn stacked_svg(charts: &[Chart]) -> String {
    let (mut body, mut width, mut height) = (String::new(), 0, 0);
    for chart in charts {
        body += &format!("<g transform=\"translate(0 {height})\">{}</g>\n", chart.svg());
        width = width.max(chart.size().0);
        height += chart.size().1;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\">\n{body}</svg>\n"
    )
}

impl Chart {
    /// Width and height in pixels.
    fn size(&self) -> (i32, i32) {
        let (columns, rows) = self.grid();
        let height = match (self.is_narrow, columns) {
            (true, _) => 230,
            (false, 1) => 380,
            (false, _) => 250,
        };
        (
            if self.is_narrow { 400 } else { 720 },
            height * rows + LINE_HEIGHT * (3 + self.legend_rows().len() as i32),
        )
    }

    /// Columns and rows of panels.
    fn grid(&self) -> (i32, i32) {
        let count = self.panels.len().max(1);
        let columns = count.min(if self.is_narrow { 2 } else { 3 });
        (columns as i32, count.div_ceil(columns) as i32)
    }

    pub fn svg(&self) -> String {
        let mut svg = String::new();
        let (width, height) = self.size();
        let size = [width, height].map(|length| (length * PARTS) as u32);
        self.draw(&SVGBackend::with_string(&mut svg, size.into()).into_drawing_area())
            .expect("drawing into memory does not fail");
        // The parts remain in the coordinates (`viewBox`).
        let drawn = format!("width=\"{}\" height=\"{}\"", size[0], size[1]);
        svg.replacen(&drawn, &format!("width=\"{width}\" height=\"{height}\""), 1)
    }

    pub fn pdf(&self) -> Vec<u8> {
        let mut pdf = Vec::new();
        let (width, height) = self.size();
        let size = [width, height].map(|length| (length * PARTS) as u32);
        self.draw(&PdfBackend::new(&mut pdf, size.into()).into_drawing_area())
            .expect("drawing into memory does not fail");
        pdf
    }

    fn draw<B: DrawingBackend>(&self, root: &Area<B>) -> Drawn<B> {
        let (width, height) = self.size();
        root.fill(&WHITE)?;
        let centre = font(17).pos(Pos::new(HPos::Center, VPos::Top));
        draw_text(root, &self.title, (width / 2, 6), centre)?;
        self.draw_legend(root)?;
        let middle = |size| font(size).pos(Pos::new(HPos::Center, VPos::Top));
        draw_text(root, &self.x.label, (width / 2, height - LINE_HEIGHT), middle(15))?;
        let upwards = ("sans-serif", 15 * PARTS).into_font().transform(FontTransform::Rotate270).color(&TEXT);
        let upwards = upwards.pos(Pos::new(HPos::Center, VPos::Top));
        draw_text(root, &self.y.label, (4, height / 2), upwards)?;

        let (x, y) = self.scales();
        let (columns, rows) = self.grid();
        let top = LINE_HEIGHT * (1 + self.legend_rows().len() as i32) + 8;
        let labels = y.ticks(6).into_iter().map(|tick| text_width(&number(tick), FONT_SIZE as f32) as i32);
        let label_width = 8 + labels.max().unwrap_or_default();
        let (cell_width, cell_height) = ((width - 28) / columns, (height - top - LINE_HEIGHT) / rows);
        for (at, panel) in self.panels.iter().enumerate() {
            let (column, row) = (at as i32 % columns, at as i32 / columns);
            let (left, top) = (24 + column * cell_width, top + row * cell_height);
            let heading = if panel.name.is_empty() { 0 } else { LINE_HEIGHT };
            let frame = Frame {
                left: left + label_width,
                top: top + heading,
                right: left + cell_width - 12,
                bottom: top + cell_height - LINE_HEIGHT - 6,
                x,
                y,
            };
            let place = ((frame.left + frame.right) / 2, top);
            if heading > 0 {
                let name = format!("{} {}", self.panel_factor, panel.name);
                draw_text(root, name.trim(), place, middle(FONT_SIZE))?;
            }
            self.draw_panel(root, panel, &frame)?;
        }
        root.present()
    }

    /// The scales of all panels.
    fn scales(&self) -> (Scale, Scale) {
        let points = || self.panels.iter().flat_map(|panel| &panel.lines).flat_map(|line| &line.points);
        let x = match self.categories.len() {
            0 => {
                let half = if let Style::Bars(width) = self.style { width / 2.0 } else { 0.0 };
                let ends = points().flat_map(|point| [point.x - half, point.x + half]);
                Scale::new(ends, self.x.is_log, false, self.x.range)
            }
            places => Scale::new([0.0].into_iter(), false, false, Some((-0.4, places as f64 - 0.6))),
        };
        let ends = points().flat_map(|point| {
            let margin = point.margin.unwrap_or(0.0);
            [point.y, point.y - margin, point.y + margin]
        });
        (x, Scale::new(ends, self.y.is_log, true, self.y.range))
    }

    fn draw_panel<B: DrawingBackend>(&self, root: &Area<B>, panel: &Panel, frame: &Frame) -> Drawn<B> {
        let Frame { left, top, right, bottom, x, y } = *frame;
        for tick in y.ticks(6) {
            let at = frame.pixel_y(tick);
            draw_lines(root, &[(left, at), (right, at)], GRID)?;
            let style = font(FONT_SIZE).pos(Pos::new(HPos::Right, VPos::Center));
            draw_text(root, &number(tick), (left - 6, at), style)?;
        }
        let mut free = i32::MIN;
        for (tick, name) in self.x_ticks(&x, right - left) {
            let at = frame.pixel_x(tick);
            if self.categories.is_empty() {
                draw_lines(root, &[(at, top), (at, bottom)], GRID)?;
            }
            // A label that would cover the one before it is left out.
            let half = text_width(&name, FONT_SIZE as f32) as i32 / 2;
            if at - half > free {
                let style = font(FONT_SIZE).pos(Pos::new(HPos::Center, VPos::Top));
                draw_text(root, &name, (at, bottom + 5), style)?;
                free = at + half + 4;
            }
        }
        draw_lines(root, &[(left, top), (left, bottom), (right, bottom)], TEXT)?;
        if panel.lines.iter().all(|line| line.points.is_empty()) {
            let style = font(15).pos(Pos::new(HPos::Center, VPos::Center));
            let place = ((left + right) / 2, (top + bottom) / 2);
            return draw_text(root, "no data", place, style);
        }
        for line in &panel.lines {
            self.draw_line(root, line, frame)?;
        }
        Ok(())
    }

    /// Values of x with their labels.
    fn x_ticks(&self, x: &Scale, width: i32) -> Vec<(f64, String)> {
        if !self.categories.is_empty() {
            return (0_u32..).map(f64::from).zip(self.categories.iter().cloned()).collect();
        }
        // The places of a few measurements say more than round numbers.
        let own =
            self.panels.iter().flat_map(|panel| &panel.lines).filter(|line| line.source == Source::Measured);
        let mut places: Vec<f64> = own.flat_map(|line| &line.points).map(|point| point.x).collect();
        places.sort_by(f64::total_cmp);
        places.dedup();
        places.retain(|place| x.shows(*place));
        let few = self.style == Style::Points && (2..=8).contains(&places.len());
        let ticks = if few { places } else { x.ticks((width / 70).max(2) as usize) };
        ticks.into_iter().map(|tick| (tick, number(tick))).collect()
    }

    fn draw_line<B: DrawingBackend>(&self, root: &Area<B>, line: &Line, frame: &Frame) -> Drawn<B> {
        let look = self.look(line);
        let points = &line.points;
        let corners: Vec<(f64, f64)> = match (line.source, self.style) {
            (Source::Values, _) => Vec::new(),
            (Source::Measured, Style::Steps) => steps(points),
            (Source::Measured, Style::Bars(width)) => bars(points, width),
            _ => points.iter().map(|point| (point.x, point.y)).collect(),
        };
        look.draw_path(root, &corners, frame)?;
        let has_marks =
            line.source == Source::Values || line.source == Source::Measured && self.style == Style::Points;
        for point in points.iter().filter(|_| has_marks) {
            let Some(at) = frame.pixel(point.x, point.y).filter(|at| frame.contains(*at)) else { continue };
            if let Some(margin) = point.margin {
                let ends = [point.y - margin, point.y + margin].map(|y| frame.pixel(point.x, y));
                let end = |end: Option<(f64, f64)>, edge: i32| end.map_or(f64::from(edge), |(_, y)| y);
                let (low, high) = ((at.0, end(ends[0], frame.bottom)), (at.0, end(ends[1], frame.top)));
                if let Some((low, high)) = frame.clip(low, high) {
                    draw_path(root, &[low, high], look.colour, 1)?;
                }
            }
            look.draw_mark(root, at)?;
        }
        Ok(())
    }

    /// The look of a line: the same in all panels and in the legend.
    fn look(&self, line: &Line) -> Look {
        let all = self.lines();
        let number = |source: Source| {
            let same =
                all.iter().filter(|other| (other.source == Source::Measured) == (source == Source::Measured));
            same.clone().position(|other| other.name == line.name).unwrap_or_default()
        };
        let number = number(line.source);
        match line.source {
            Source::Measured => {
                let dashes =
                    if self.lines_of(Source::Measured) > 1 { DASHES[number % DASHES.len()] } else { &[] };
                Look { colour: COLOURS[number % COLOURS.len()], dashes, mark: number, width: 2 }
            }
            Source::Values => Look { colour: BLACK, dashes: &[], mark: OPEN_MARKS + number, width: 1 },
            Source::Formula => Look { colour: BLACK, dashes: DASHES[1 + number % 4], mark: 0, width: 1 },
        }
    }

    fn lines_of(&self, source: Source) -> usize {
        self.lines().iter().filter(|line| line.source == source).count()
    }

    /// One line of each name and source.
    fn lines(&self) -> Vec<&Line> {
        let mut lines: Vec<&Line> = Vec::new();
        for line in self.panels.iter().flat_map(|panel| &panel.lines) {
            if !lines.iter().any(|known| known.name == line.name && known.source == line.source) {
                lines.push(line);
            }
        }
        lines
    }

    /// Entries of the legend in rows: the place of each, and its line. The name of the factor has none.
    fn legend_rows(&self) -> Vec<Vec<(i32, String, Option<&Line>)>> {
        let all = self.lines();
        let name_of = |line: &Line| match line.name.as_str() {
            // A single line needs no name, unless there is a reference.
            "" => (all.len() > 1).then(|| OWN_NAME.to_owned()),
            name => Some(name.to_owned()),
        };
        let mut rows: Vec<Vec<(i32, String, Option<&Line>)>> = Vec::new();
        let width = if self.is_narrow { 400 } else { 720 };
        let heading = (!self.legend.is_empty()).then(|| (format!("{}:", self.legend), None));
        let named = all.iter().filter_map(|&line| Some((name_of(line)?, Some(line))));
        let entries = heading.into_iter().chain(named);
        let mut right = i32::MAX;
        for (name, line) in entries {
            let sample = if line.is_some() { 36 } else { 0 };
            let own = text_width(&name, FONT_SIZE as f32) as i32 + sample + 14;
            if right.saturating_add(own) > width - 10 {
                rows.push(Vec::new());
                right = 30;
            }
            if let Some(row) = rows.last_mut() {
                row.push((right, name, line));
            }
            right += own;
        }
        rows
    }

    fn draw_legend<B: DrawingBackend>(&self, root: &Area<B>) -> Drawn<B> {
        for (row, entries) in (0..).zip(self.legend_rows()) {
            let y = LINE_HEIGHT * (row + 1) + 14;
            for (x, name, line) in entries {
                let mut text_x = x;
                if let Some(line) = line {
                    let look = self.look(line);
                    if line.source != Source::Values {
                        look.draw_dashes(
                            root,
                            &[(f64::from(x), f64::from(y)), (f64::from(x + 30), f64::from(y))],
                        )?;
                    }
                    let has_mark = line.source == Source::Values
                        || line.source == Source::Measured && self.style == Style::Points;
                    if has_mark {
                        look.draw_mark(root, (f64::from(x + 15), f64::from(y)))?;
                    }
                    text_x += 36;
                }
                let style = font(FONT_SIZE).pos(Pos::new(HPos::Left, VPos::Center));
                draw_text(root, &name, (text_x, y), style)?;
            }
        }
        Ok(())
    }
}

/// The corners of steps that rise at each point, from 0.
fn steps(points: &[Point]) -> Vec<(f64, f64)> {
    let before = std::iter::once(0.0).chain(points.iter().map(|point| point.y));
    points.iter().zip(before).flat_map(|(point, before)| [(point.x, before), (point.x, point.y)]).collect()
}

/// The outline of bars of this width. Where no point is, it is at 0.
fn bars(points: &[Point], width: f64) -> Vec<(f64, f64)> {
    let (mut corners, half) = (Vec::new(), width / 2.0);
    for (at, point) in points.iter().enumerate() {
        let is_near =
            |other: Option<&Point>| other.is_some_and(|other| (other.x - point.x).abs() < width * 1.5);
        let (left, right) = (point.x - half, point.x + half);
        if !is_near(at.checked_sub(1).and_then(|before| points.get(before))) {
            corners.push((left, 0.0));
        }
        corners.extend([(left, point.y), (right, point.y)]);
        if !is_near(points.get(at + 1)) {
            corners.push((right, 0.0));
        }
    }
    corners
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ChartAxis;

    fn line(name: &str, points: &[(f64, f64)], source: Source) -> Line {
        let point = |&(x, y): &(f64, f64)| Point {
            x,
            y,
            margin: (source == Source::Measured).then_some(0.5),
            ..Point::default()
        };
        Line { name: name.into(), points: points.iter().map(point).collect(), source, follows: None }
    }

    fn chart(lines: Vec<Line>) -> Chart {
        let axis = |name: &str| ChartAxis { name: name.into(), label: name.into(), ..ChartAxis::default() };
        Chart {
            title: "a <b>".into(),
            x: axis("protocol"),
            y: axis("hops"),
            categories: vec!["push".into(), "pull".into()],
            along: String::new(),
            legend: "fanout".into(),
            panel_factor: String::new(),
            panels: vec![Panel { name: String::new(), lines }],
            style: Style::Points,
            is_narrow: false,
        }
    }

    #[test]
    fn charts_show_names_as_text() {
        let own = |name, points: &[(f64, f64)]| line(name, points, Source::Measured);
        let chart = chart(vec![own("one & two", &[(0.0, 2.0), (1.0, 3.0)]), own("x", &[(0.0, 1.0)])]);
        let svg = chart.svg();
        for part in ["a &lt;b&gt;", "one &amp; two", "push", "pull", "hops", "fanout:"] {
            assert!(svg.contains(part), "{part}: {svg}");
        }
        let pdf = chart.pdf();
        assert!(
            pdf.starts_with(b"%PDF-") && pdf.len() > 10_000,
            "the letters are there: {} bytes",
            pdf.len()
        );
        let csv = String::from_utf8(chart.csv()).unwrap();
        assert_eq!(
            csv,
            "line,protocol,hops,margin\none & two,push,2,0.5\none & two,pull,3,0.5\nx,push,1,0.5\n"
        );
    }

    #[test]
    fn a_chart_without_data_says_so() {
        for lines in [Vec::new(), vec![line("push", &[], Source::Measured)]] {
            let chart = Chart { categories: Vec::new(), ..chart(lines) };
            assert!(chart.svg().contains("no data"));
            assert!(chart.pdf().starts_with(b"%PDF-"));
        }
    }

    #[test]
    fn lines_differ_without_colour() {
        let lines: Vec<Line> =
            ["a", "b"].map(|name| line(name, &[(0.0, 1.0), (1.0, 1.0)], Source::Measured)).into();
        let one = chart(vec![lines[0].clone()]);
        let two = chart(lines);
        let looks = two.lines().into_iter().map(|line| two.look(line)).map(|look| (look.dashes, look.mark));
        let looks: Vec<_> = looks.collect();
        assert_ne!(looks[0].0, looks[1].0);
        assert_ne!(looks[0].1, looks[1].1);
        assert!(two.svg().matches("<polyline").count() > one.svg().matches("<polyline").count() + 5);
    }

    #[test]
    fn panels_have_a_column_in_the_data() {
        let mut chart = chart(vec![line("push", &[(0.0, 2.0)], Source::Values)]);
        chart.panels.push(Panel { name: "storm".into(), ..chart.panels[0].clone() });
        chart.panels[0].name = "calm".into();
        let csv = String::from_utf8(chart.csv()).unwrap();
        assert_eq!(csv, "panel,line,protocol,hops,margin\ncalm,push,push,2,\nstorm,push,push,2,\n");
        assert!(["calm", "storm"].iter().all(|name| chart.svg().contains(name)));
    }

    #[test]
    fn a_single_line_has_a_name_beside_a_reference() {
        let own = line("", &[(0.0, 1.0)], Source::Measured);
        let paper = line("paper", &[(0.0, 2.0)], Source::Values);
        let legend = |lines| Chart { legend: String::new(), ..chart(lines) }.svg().contains(OWN_NAME);
        assert!(!legend(vec![own.clone()]));
        assert!(legend(vec![own, paper]));
    }

    #[test]
    fn lines_end_at_the_frame() {
        let scale = || Scale::new([0.0].into_iter(), false, false, Some((0.0, 10.0)));
        let frame = Frame { left: 0, top: 0, right: 100, bottom: 100, x: scale(), y: scale() };
        let (from, to) = frame.clip((50.0, 50.0), (250.0, 50.0)).unwrap();
        assert_eq!((from, to.1), ((50.0, 50.0), 50.0));
        assert!((100.0..101.0).contains(&to.0));
        assert_eq!(frame.clip((150.0, 0.0), (150.0, 100.0)), None);
    }

    #[test]
    fn distributions_are_steps_and_histograms_bars() {
        let points = line("", &[(1.0, 0.25), (2.0, 1.0)], Source::Measured).points;
        assert_eq!(steps(&points), [(1.0, 0.0), (1.0, 0.25), (2.0, 0.25), (2.0, 1.0)]);
        let outline = [(0.5, 0.0), (0.5, 0.25), (1.5, 0.25), (1.5, 1.0), (2.5, 1.0), (2.5, 0.0)];
        assert_eq!(bars(&points, 1.0), outline);
        assert_eq!(bars(&line("", &[(1.0, 0.5), (4.0, 0.5)], Source::Measured).points, 1.0).len(), 8);
    }
}
