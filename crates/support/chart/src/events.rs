//! Marks events, such as faults, on the x axis of a panel: a line where each starts, a shaded span while it lasts, and its name
//! above the frame, where it covers no data. Names that would overlap go into separate rows.

use crate::axis::Scale;
use crate::font::text_width;
use crate::frame::Frame;
use crate::picture::{Anchor, Colour, Paint, Picture, Shape, Stroke, TextStyle};
use crate::text::one_line;
use crate::{Event, Panel};

pub const NAME: TextStyle = TextStyle::new(11.0, Anchor::Start);

const LINE: Stroke = Stroke { colour: [90, 90, 90], width: 1.0, dashes: &[4.0, 3.0] };
const SHADE: Colour = [240, 240, 240];

/// More lines than this would hide the curves, so each event only gets a tick at the top of the frame.
const MOST_LINES: usize = 20;
const TICK_LENGTH: f64 = 7.0;

const MOST_ROWS: usize = 4;

/// Least space between two names, in pixels.
const GAP: f64 = 6.0;

/// The name of an event, in its place.
pub struct Name {
    pub text: String,
    /// Pixels from the left edge of the frame.
    pub left: f64,
    /// Row 0 is next to the frame.
    pub row: usize,
}

/// The events of a panel that are within its axis.
pub struct Events<'a> {
    pub shown: Vec<&'a Event>,
    pub names: Vec<Name>,
    /// The number of events whose names have no room.
    pub unnamed: usize,
}

impl<'a> Events<'a> {
    /// Places the names above an axis that is `width` pixels long.
    pub fn of(panel: &'a Panel, x: &Scale, width: f64) -> Events<'a> {
        let is_shown = |event: &&Event| {
            x.shows(event.x) || event.x < x.first && event.until.is_some_and(|end| end > x.first)
        };
        let shown = panel.events.iter().filter(is_shown).collect();
        let mut events = Events { shown, names: Vec::new(), unnamed: 0 };
        let is_dense = events.is_dense();
        for event in &events.shown {
            let text = one_line(&event.name);
            let length = text_width(&text, NAME.size);
            let centre = x.position(event.x).unwrap_or_default() * width;
            let left = (centre - length / 2.0).min(width - length).max(0.0);
            let overlaps = |other: &&Name| {
                left < other.left + text_width(&other.text, NAME.size) + GAP
                    && other.left < left + length + GAP
            };
            let is_repeated =
                events.names.iter().any(|other| other.text == text && (is_dense || overlaps(&other)));
            if is_repeated {
                continue;
            }
            let is_free = |row: &usize| events.names.iter().filter(overlaps).all(|other| other.row != *row);
            match (0..MOST_ROWS).find(is_free) {
                Some(row) => events.names.push(Name { text, left, row }),
                None => events.unnamed += 1,
            }
        }
        events
    }

    pub fn is_dense(&self) -> bool {
        self.shown.len() > MOST_LINES
    }

    pub fn rows(&self) -> usize {
        self.names.iter().map(|name| name.row + 1).max().unwrap_or(0)
    }

    /// Draws the spans, which lie behind everything else.
    pub fn draw_spans(&self, picture: &mut Picture, frame: &Frame) {
        if self.is_dense() {
            return;
        }
        for event in &self.shown {
            let Some(until) = event.until else { continue };
            let [from, to] = [event.x, until].map(|x| frame.pixel_x(x).clamp(frame.left, frame.right));
            let corners = vec![(from, frame.top), (to, frame.top), (to, frame.bottom), (from, frame.bottom)];
            picture.shapes.push(Shape::Polygon(corners, Paint::Fill(SHADE)));
        }
    }

    pub fn draw_lines(&self, picture: &mut Picture, frame: &Frame) {
        let (bottom, stroke) = if self.is_dense() {
            (frame.top + TICK_LENGTH, Stroke { dashes: &[], ..LINE })
        } else {
            (frame.bottom, LINE)
        };
        for event in self.shown.iter().filter(|event| frame.x.shows(event.x)) {
            let x = frame.pixel_x(event.x);
            picture.add_path(vec![(x, frame.top), (x, bottom)], stroke);
        }
        for Name { text, left, row } in &self.names {
            let corner = (frame.left + left, frame.top - NAME.height(row + 1));
            picture.add_text(std::slice::from_ref(text), corner, NAME);
        }
    }
}
