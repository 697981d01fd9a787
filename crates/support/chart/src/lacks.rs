//! Shows where runs have produced no value.
//!
//! A picture ends up in a paper without the report's warnings, and a missing point looks like a level that nobody tried. So each such
//! place gets a cross on the x axis, and a note beside the legend says what's wrong there.

use crate::frame::Frame;
use crate::legend::Look;
use crate::number::number;
use crate::picture::{Picture, Stroke, TEXT_COLOUR};
use crate::{Chart, Line, Panel};

/// The note names this many places, and counts the others. The CSV has all.
const MOST_NAMED: usize = 4;

/// Half the size of a cross, in pixels.
const CROSS_RADIUS: f64 = 4.0;

/// A place of a line at which not all runs have a value. Without `x` and `level`, it's the whole line.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Lack {
    pub x: Option<f64>,
    /// A level of the factor [`Chart::along`].
    pub level: Option<String>,
    /// Such as `5 of 10 failed`.
    pub text: String,
    /// The number of runs that do have a value.
    pub n: usize,
}

impl Lack {
    pub(crate) fn is_of_whole_line(&self) -> bool {
        self.x.is_none() && self.level.is_none()
    }
}

impl Chart {
    pub(crate) fn lacks(&self) -> impl Iterator<Item = &Lack> {
        self.lines().flat_map(|line| &line.lacks)
    }

    pub(crate) fn notes_on_lacks(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for panel in &self.panels {
            for line in &panel.lines {
                let room = MOST_NAMED - notes.len();
                notes.extend(line.lacks.iter().take(room).map(|lack| self.describe(panel, line, lack)));
            }
        }
        let others = self.lacks().count() - notes.len();
        if others > 0 {
            notes.push(format!("and {others} more with missing values"));
        }
        notes
    }

    fn describe(&self, panel: &Panel, line: &Line, lack: &Lack) -> String {
        let mut place = vec![self.heading(panel)];
        if !line.name.is_empty() {
            place.push(format!("{} {}", self.legend, self.label(&line.name)).trim().to_owned());
        }
        if let Some(level) = &lack.level {
            place.push(format!("{} {}", self.label(&self.along), self.label(level)));
        }
        if let Some(x) = lack.x {
            let category = self.categories.get(x as usize).map(|name| self.label(name).to_owned());
            place.push(format!("{} {}", self.x.label, category.unwrap_or_else(|| number(x))));
        }
        place.retain(|part| !part.is_empty());
        let cross = if lack.x.is_some() { "× " } else { "" };
        let subject = if place.is_empty() { "runs".to_owned() } else { place.join(", ") };
        format!("{cross}{subject}: {}", lack.text)
    }
}

/// Within the frame, or in the colour of its line, a cross would pass for a low value.
pub fn draw_crosses(picture: &mut Picture, line: &Line, look: &Look, frame: &Frame) {
    let y = frame.bottom;
    for x in line.lacks.iter().filter_map(|lack| lack.x) {
        let x = frame.pixel_x(x + look.shift);
        if !(frame.left..=frame.right).contains(&x) {
            continue;
        }
        for side in [-CROSS_RADIUS, CROSS_RADIUS] {
            let ends = vec![(x - CROSS_RADIUS, y - side), (x + CROSS_RADIUS, y + side)];
            picture.add_path(ends, Stroke::solid(TEXT_COLOUR, 1.5));
        }
    }
}
