//! Chooses the ticks of the x axis, and fits their labels below it.

use crate::axis::Scale;
use crate::font::{text_width, widest, widest_word, wrap};
use crate::frame::Frame;
use crate::number::tick_labels;
use crate::picture::{Anchor, LINE_SPACING, Picture, TextStyle};
use crate::text::one_line;
use crate::{Chart, Source, Style};

/// Font size of the labels of both axes, in pixels.
pub const TICK_SIZE: f64 = 12.0;

/// The smallest font that a printed page shows, in pixels.
const SMALLEST_SIZE: f64 = 7.0;

/// Least space between two labels, in pixels.
const GAP: f64 = 5.0;

/// Pixels by which a label can pass the ends of the axis.
const OVERHANG: f64 = 20.0;

/// Pixels of the axis for each round number.
const TICK_DISTANCE: f64 = 50.0;

/// Up to this number, the x values of the measurements say more than round numbers.
const MOST_MEASURED_TICKS: usize = 8;

/// Names stay horizontal if they have at most this many lines.
const MOST_HORIZONTAL_LINES: usize = 3;

/// Length in pixels above which a vertical name is broken, if it has room for several lines.
const VERTICAL_LENGTH: f64 = 90.0;

/// Values of x with the lines of their labels.
pub struct Ticks {
    pub labels: Vec<(f64, Vec<String>)>,
    style: TextStyle,
}

impl Ticks {
    /// The ticks of an axis that is `width` pixels long.
    pub fn of(chart: &Chart, scale: &Scale, width: f64) -> Ticks {
        if !chart.categories.is_empty() {
            return Ticks::of_names(&chart.category_labels(), width);
        }
        let measured = chart.lines().filter(|line| line.source == Source::Measured);
        let has_levels = chart.style.has_marks() && chart.along.is_empty();
        let points = measured.filter(|_| has_levels).flat_map(|line| &line.points);
        let mut levels: Vec<f64> = points.map(|point| point.x).filter(|x| scale.shows(*x)).collect();
        levels.sort_by(f64::total_cmp);
        levels.dedup();
        let levels = (2..=MOST_MEASURED_TICKS).contains(&levels.len()).then_some(levels);
        // Nothing lies between the steps of a count.
        let is_count = chart.style == Style::Steps
            && chart.lines().flat_map(|line| &line.points).all(|point| point.x.fract() == 0.0);
        let round = (2..=((width / TICK_DISTANCE) as usize).max(2)).rev().map(|most| {
            let mut ticks = scale.ticks(most);
            if is_count && ticks.iter().any(|tick| tick.fract() == 0.0) {
                ticks.retain(|tick| tick.fract() == 0.0);
            }
            ticks
        });
        let fits = |values: &Vec<f64>| {
            let labels = tick_labels(values, chart.x.unit);
            let edge = |at: usize, side: f64| {
                let length = text_width(&labels[at], TICK_SIZE);
                let tick = scale.position(values[at]).unwrap_or_default() * width;
                centre(tick, length, (0.0, width)) + side * (length + GAP) / 2.0
            };
            (1..values.len()).all(|at| edge(at - 1, 1.0) <= edge(at, -1.0))
        };
        let values = levels.into_iter().chain(round).find(fits);
        let values = values.unwrap_or_else(|| scale.ticks(2).into_iter().take(1).collect());
        let labels =
            values.iter().zip(tick_labels(&values, chart.x.unit)).map(|(value, label)| (*value, vec![label]));
        Ticks { labels: labels.collect(), style: TextStyle::new(TICK_SIZE, Anchor::Middle) }
    }

    /// Names are broken into lines, then turned, then made smaller. Only then are some left out.
    fn of_names(names: &[String], width: f64) -> Ticks {
        let slot = width / names.len() as f64;
        let numbered = || (0_u32..).map(f64::from).zip(names);
        let is_narrow = |name: &String| {
            widest_word(name, TICK_SIZE) <= slot - GAP
                && wrap(name, TICK_SIZE, slot - GAP).len() <= MOST_HORIZONTAL_LINES
        };
        if names.iter().all(is_narrow) {
            let labels = numbered().map(|(x, name)| (x, wrap(name, TICK_SIZE, slot - GAP)));
            return Ticks { labels: labels.collect(), style: TextStyle::new(TICK_SIZE, Anchor::Middle) };
        }
        let size = slot.clamp(SMALLEST_SIZE, TICK_SIZE);
        let most_lines = ((slot - GAP) / (size * LINE_SPACING)).max(1.0) as usize;
        let broken = |name: &str| {
            let name = one_line(name);
            let shortest = VERTICAL_LENGTH.max(widest_word(&name, size));
            let lengths = std::iter::successors(Some(shortest), |length| Some(length * 1.2));
            let mut attempts = lengths.map(|length| wrap(&name, size, length));
            attempts.find(|lines| lines.len() <= most_lines).expect("a long line holds all of it")
        };
        let labels = numbered().step_by((size / slot).ceil() as usize).map(|(x, name)| (x, broken(name)));
        Ticks { labels: labels.collect(), style: TextStyle::new(size, Anchor::End).vertical() }
    }

    pub fn is_vertical(&self) -> bool {
        self.style.is_vertical
    }

    /// Height of the labels in pixels.
    pub fn height(&self) -> f64 {
        let height = |(_, lines): &(f64, Vec<String>)| {
            if self.style.is_vertical {
                widest(lines, self.style.size)
            } else {
                self.style.height(lines.len())
            }
        };
        self.labels.iter().map(height).fold(0.0, f64::max)
    }

    /// Draws a label below a column of the frame.
    pub fn draw_label(&self, picture: &mut Picture, lines: &[String], x: f64, frame: &Frame) {
        let x = if self.style.is_vertical {
            x - self.style.height(lines.len()) / 2.0
        } else {
            centre(x, widest(lines, self.style.size), (frame.left, frame.right))
        };
        picture.add_text(lines, (x, frame.bottom + GAP), self.style);
    }
}

/// The centre of a label: its tick, or as near to it as the ends of the axis allow.
fn centre(tick: f64, length: f64, (left, right): (f64, f64)) -> f64 {
    tick.min(right + OVERHANG - length / 2.0).max(left - OVERHANG + length / 2.0)
}
