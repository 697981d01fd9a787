//! Gives each line its colour, dashes and mark, and draws the legend that explains them.

use crate::font::{widest, wrap};
use crate::picture::{Anchor, Colour, Paint, Picture, Pixel, Shape, Stroke, TextStyle};
use crate::{Chart, Line, Panel, Source, Style};

/// Colours that people with colour blindness tell apart (Okabe and Ito).
const COLOURS: [Colour; 7] = [
    [0, 114, 178],
    [213, 94, 0],
    [0, 158, 115],
    [204, 121, 167],
    [230, 159, 0],
    [86, 180, 233],
    [90, 90, 90],
];

/// Colour of a reference that belongs to no single line.
const BLACK: Colour = [0, 0, 0];

/// Lengths of dashes and gaps in pixels. The first line has none.
const DASHES: [&[f64]; 5] = [&[], &[9.0, 4.0], &[3.0, 3.0], &[12.0, 4.0, 3.0, 4.0], &[18.0, 5.0]];

/// The number of marks shares no divisor with those of colours and dashes, so that their combinations repeat late.
const MARKS: [Mark; 6] = [
    Mark { code: "o", corners: &[] },
    Mark { code: "s", corners: &[(-0.9, -0.9), (0.9, -0.9), (0.9, 0.9), (-0.9, 0.9)] },
    Mark { code: "^", corners: &[(0.0, -1.3), (1.2, 0.9), (-1.2, 0.9)] },
    Mark { code: "D", corners: &[(0.0, -1.3), (1.3, 0.0), (0.0, 1.3), (-1.3, 0.0)] },
    Mark { code: "v", corners: &[(0.0, 1.3), (1.2, -0.9), (-1.2, -0.9)] },
    Mark { code: ">", corners: &[(1.3, 0.0), (-0.9, 1.2), (-0.9, -1.2)] },
];

/// The part of a category that its bars fill.
const COLUMNS_WIDTH: f64 = 0.8;

/// Name of the only measured line, if it stands beside references.
const MEASURED: &str = "measured";

const TEXT: TextStyle = TextStyle::new(12.0, Anchor::Start);

/// Notes are smaller and lighter, so that they don't read as entries.
const NOTE: TextStyle = TextStyle { colour: [110, 110, 110], ..TextStyle::new(11.0, Anchor::End) };

/// Lengths in pixels: the piece of line before a name, and the space after it and between entries.
const SAMPLE_WIDTH: f64 = 30.0;
const SAMPLE_GAP: f64 = 5.0;
const ENTRY_GAP: f64 = 14.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Mark {
    /// Its name in matplotlib.
    pub code: &'static str,
    /// In units of the radius; none for a circle.
    corners: &'static [Pixel],
}

/// The appearance of a line.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Look {
    pub stroke: Stroke,
    pub is_connected: bool,
    pub mark: Option<Mark>,
    /// The mark is an outline, and large enough for a measured one to show within it.
    pub is_open: bool,
    /// Distance from the middle of a category, which has the width 1.
    pub shift: f64,
    /// The width of its bars, if it has [`Style::Columns`] or [`Style::Boxes`].
    pub column: Option<f64>,
}

impl Look {
    pub fn radius(&self) -> f64 {
        if self.is_open { 5.5 } else { 3.5 }
    }

    /// Fills the rectangle between two corners.
    pub fn draw_column(&self, picture: &mut Picture, one: Pixel, other: Pixel) {
        let corners = vec![one, (one.0, other.1), other, (other.0, one.1)];
        picture.shapes.push(Shape::Polygon(corners, Paint::Fill(self.stroke.colour)));
    }

    pub fn draw_mark(&self, picture: &mut Picture, (x, y): Pixel) {
        let Some(mark) = self.mark else { return };
        let (colour, radius) = (self.stroke.colour, self.radius());
        let paint =
            if self.is_open { Paint::Outline(Stroke::solid(colour, 1.25)) } else { Paint::Fill(colour) };
        let corners: Vec<Pixel> =
            mark.corners.iter().map(|(dx, dy)| (x + dx * radius, y + dy * radius)).collect();
        let is_circle = corners.is_empty();
        picture.shapes.push(if is_circle {
            Shape::Circle((x, y), radius, paint)
        } else {
            Shape::Polygon(corners, paint)
        });
    }
}

/// The identity of a line across panels.
#[derive(Clone, Copy, PartialEq)]
struct Entry<'a> {
    name: &'a str,
    source: Source,
    /// Name of the measured line to which a reference belongs.
    follows: Option<&'a str>,
}

impl<'a> Entry<'a> {
    fn of(panel: &'a Panel, line: &'a Line) -> Entry<'a> {
        let follows = line.follows.and_then(|at| panel.lines.get(at)).map(|measured| measured.name.as_str());
        Entry { name: &line.name, source: line.source, follows }
    }
}

/// The different lines of a chart. A line looks the same in all panels.
pub struct Legend<'a> {
    chart: &'a Chart,
    entries: Vec<Entry<'a>>,
}

impl<'a> Legend<'a> {
    pub fn of(chart: &'a Chart) -> Legend<'a> {
        let mut entries = Vec::new();
        for panel in &chart.panels {
            for entry in panel.lines.iter().map(|line| Entry::of(panel, line)) {
                if !entries.contains(&entry) {
                    entries.push(entry);
                }
            }
        }
        entries.sort_by_key(|entry| entry.source != Source::Measured);
        Legend { chart, entries }
    }

    pub fn look(&self, panel: &Panel, line: &Line) -> Look {
        self.look_of(Entry::of(panel, line))
    }

    /// The text of a line. A single line needs none.
    pub fn label(&self, panel: &Panel, line: &Line) -> Option<String> {
        self.label_of(Entry::of(panel, line))
    }

    fn label_of(&self, entry: Entry<'_>) -> Option<String> {
        let is_ambiguous = self.entries.iter().any(|other| other.name == entry.name && *other != entry);
        match (self.chart.label(entry.name), entry.follows.map(|name| self.chart.label(name))) {
            ("", _) if self.chart.legend.is_empty() => (self.entries.len() > 1).then(|| MEASURED.to_owned()),
            ("", _) => Some("\"\"".to_owned()),
            (name, Some(measured)) if is_ambiguous => Some(format!("{name} {measured}")),
            (name, _) => Some(name.to_owned()),
        }
    }

    fn look_of(&self, entry: Entry<'_>) -> Look {
        let measured = || self.entries.iter().filter(|other| other.source == Source::Measured);
        let number_of = |name: &str| measured().position(|other| other.name == name);
        let column = matches!(self.chart.style, Style::Columns | Style::Boxes)
            .then(|| COLUMNS_WIDTH / measured().count() as f64);
        let shift =
            |number: usize| column.map_or(0.0, |width| (number as f64 + 0.5) * width - COLUMNS_WIDTH / 2.0);
        if entry.source == Source::Measured {
            let number = number_of(entry.name).unwrap_or_default();
            let together = self.chart.lines_per_colour;
            let (level, variant) = (number / together, number % together);
            let dashes = DASHES[if together > 1 { variant } else { level } % DASHES.len()];
            // Bars have no dashes, so they get lighter.
            let lighter = if column.is_some() { variant + level / COLOURS.len() * together } else { 0 };
            let colour = COLOURS[level % COLOURS.len()]
                .map(|part| 255 - (f64::from(255 - part) * 0.55_f64.powi(lighter as i32)) as u8);
            return Look {
                stroke: Stroke { colour, width: 2.0, dashes },
                is_connected: column.is_none() && self.chart.style != Style::Marks,
                mark: self.chart.style.has_marks().then_some(MARKS[level % MARKS.len()]),
                is_open: false,
                shift: shift(number),
                column,
            };
        }
        let followed = entry.follows.and_then(number_of);
        let colour =
            followed.filter(|_| column.is_none()).map_or(BLACK, |number| COLOURS[number % COLOURS.len()]);
        // The first reference of a line has the outline of its mark. Others of the same colour differ from it.
        let siblings = self.entries.iter().filter(|other| other.source == entry.source);
        let earlier =
            siblings.take_while(|other| **other != entry).filter(|other| other.follows == entry.follows);
        let number = followed.unwrap_or_default() + earlier.count();
        let is_formula = entry.source == Source::Formula;
        Look {
            stroke: Stroke { colour, width: 1.0, dashes: DASHES[1 + number % (DASHES.len() - 1)] },
            is_connected: is_formula,
            mark: (!is_formula).then_some(MARKS[number % MARKS.len()]),
            is_open: true,
            shift: followed.map_or(0.0, shift),
            column: None,
        }
    }

    /// Texts after the lines: the meaning of the points' labels, and the number of runs behind the means.
    pub fn notes(&self) -> Vec<String> {
        let along = &self.chart.along;
        let labels = (!along.is_empty() && self.chart.style.has_marks())
            .then(|| format!("labels: {}", self.chart.label(along)));
        let runs = || self.chart.points().filter_map(|point| point.n);
        let n = runs().min().zip(runs().max()).map(|(least, most)| {
            if least == most {
                self.chart.counted(most)
            } else {
                format!("{least} to {}", self.chart.counted(most))
            }
        });
        let repetition = if self.chart.repetitions.is_empty() { "seed" } else { "level" };
        let band = self.chart.has_spread().then(|| format!("band: lowest to highest {repetition}"));
        let boxes = (self.chart.style == Style::Boxes)
            .then(|| "boxes: quartiles; whiskers: 5th to 95th percentile".to_owned());
        labels.into_iter().chain(n).chain(band).chain(boxes).chain(self.chart.notes_on_lacks()).collect()
    }

    /// Draws the entries in rows between two columns, below `top`. Returns their lower edge.
    pub fn draw(&self, picture: &mut Picture, (left, right): (f64, f64), top: f64) -> f64 {
        let factor = &self.chart.legend;
        let heading = (!factor.is_empty()).then(|| (format!("{factor}:"), None));
        let lines =
            self.entries.iter().filter_map(|&entry| Some((self.label_of(entry)?, Some(self.look_of(entry)))));
        let (mut x, mut y, mut bottom) = (left, top, top);
        for (label, look) in heading.into_iter().chain(lines) {
            let indent = if look.is_some() { SAMPLE_WIDTH + SAMPLE_GAP } else { 0.0 };
            let text = wrap(&label, TEXT.size, right - left - indent);
            let width = indent + widest(&text, TEXT.size);
            if x > left && x + width > right {
                (x, y) = (left, bottom);
            }
            if let Some(look) = look {
                let middle = y + TEXT.height(1) / 2.0;
                if look.is_connected {
                    picture.add_path(vec![(x, middle), (x + SAMPLE_WIDTH, middle)], look.stroke);
                }
                if look.column.is_some() {
                    look.draw_column(
                        picture,
                        (x, middle - SAMPLE_GAP),
                        (x + SAMPLE_WIDTH, middle + SAMPLE_GAP),
                    );
                }
                look.draw_mark(picture, (x + SAMPLE_WIDTH / 2.0, middle));
            }
            picture.add_text(&text, (x + indent, y), TEXT);
            x += width + ENTRY_GAP;
            bottom = bottom.max(y + TEXT.height(text.len().max(1)) + 2.0);
        }
        let notes = wrap(&self.notes().join("; "), NOTE.size, right - left);
        if notes.is_empty() {
            return bottom;
        }
        let fits_beside = x + 2.0 * ENTRY_GAP + widest(&notes, NOTE.size) <= right;
        let y = if fits_beside { y } else { bottom };
        picture.add_text(&notes, (right, y + (TEXT.height(1) - NOTE.height(1)) / 2.0), NOTE);
        bottom.max(y + TEXT.height(notes.len()) + 2.0)
    }
}
