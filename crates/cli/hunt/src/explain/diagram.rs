//! Draws an explanation as a space-time diagram: a vertical line for each node that has a part in it, time running down, and
//! a row for each line of the explanation. Pure: lines go in, SVG comes out.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_overlay_svg::svg::{
    BLUE, FAINT, Frame, INK, MUTED, PALETTE, RED, Symbol, circle, cross, label, number, shape, text_width,
};
use splay_viewer::explanation::{Explanation, ExplanationLine, LineKind};

use super::trace::{Message, Trace};
use crate::monitor::FoundViolation;

/// Distance between two nodes, in pixels like all lengths here.
const COLUMN_WIDTH: f64 = 70.0;
/// Space for times, left of the first node.
const TIME_WIDTH: f64 = 116.0;
/// Space between the last node and the text of a row.
const TEXT_GAP: f64 = 30.0;
const HEADER_HEIGHT: f64 = 56.0;
const ROW_HEIGHT: f64 = 36.0;
const FONT_SIZE: f64 = 12.0;
const ARROW_HEAD: f64 = 8.0;
const BEND: f64 = 28.0;

/// A lost message ends after this fraction of its way.
const LOST_FRACTION: f64 = 0.6;

const FAULT: &str = PALETTE[1];

struct Grid {
    nodes: Vec<u32>,
    /// The time of each row.
    times: Vec<Duration>,
}

impl Grid {
    fn x(&self, node: u32) -> f64 {
        TIME_WIDTH + self.nodes.partition_point(|other| *other < node) as f64 * COLUMN_WIDTH
    }

    fn right(&self) -> f64 {
        self.nodes.last().map_or(TIME_WIDTH, |&last| self.x(last))
    }

    /// The height at which a message of a row leaves: in the row of that instant, or else just before the next row.
    fn departure(&self, sent: Duration, row: usize) -> f64 {
        let same = self.times[..row].iter().rposition(|time| time.as_micros() == sent.as_micros());
        same.map_or_else(|| y(self.times.partition_point(|time| *time < sent).min(row)) - ROW_HEIGHT / 2.0, y)
    }
}

fn y(row: usize) -> f64 {
    HEADER_HEIGHT + row as f64 * ROW_HEIGHT
}

pub fn draw(name: &str, found: &FoundViolation, explanation: &Explanation, trace: &Trace) -> String {
    let lines = &explanation.lines;
    let messages_of =
        |line: &ExplanationLine| line.packets.iter().map(|&packet| trace.message(packet)).collect::<Vec<_>>();
    let ends = lines.iter().flat_map(messages_of).flat_map(|message| [message.from, message.to]);
    let nodes: BTreeSet<u32> = ends.chain(lines.iter().flat_map(|line| line.nodes.clone())).collect();
    let grid = Grid { nodes: nodes.into_iter().collect(), times: lines.iter().map(|line| line.at).collect() };
    let (mut body, bottom, text_x) = (String::new(), y(lines.len()), grid.right() + TEXT_GAP);
    for &node in &grid.nodes {
        let look = format!("text-anchor=\"middle\" font-weight=\"600\" fill=\"{INK}\"");
        label(&mut body, grid.x(node), 12.0, &node.to_string(), 14.0, &look);
        let mut pairs = trace.faults.iter().flat_map(|fault| &fault.twins);
        if let Some((original, _)) = pairs.find(|(_, twin)| *twin == node) {
            let look = format!("text-anchor=\"middle\" fill=\"{FAULT}\"");
            label(&mut body, grid.x(node), -4.0, &format!("twin of {original}"), FONT_SIZE - 1.0, &look);
        }
        let path = format!("M{} 20V{}", number(grid.x(node)), number(bottom));
        shape(&mut body, &path, &format!("stroke=\"{MUTED}\" stroke-width=\"1.5\""), None);
    }
    for (row, line) in lines.iter().enumerate() {
        let colour = match line.kind {
            LineKind::Fault => FAULT,
            LineKind::Lost => RED,
            _ => INK,
        };
        draw_row(&mut body, &grid, (row, line.at), &line.text, colour);
        label(
            &mut body,
            text_x,
            y(row) + 18.0,
            &line.changes.join(", "),
            FONT_SIZE - 1.0,
            &format!("fill=\"{MUTED}\""),
        );
        messages_of(line).into_iter().for_each(|message| draw_message(&mut body, &grid, row, message));
        for &node in line.nodes.iter().filter(|_| line.packets.is_empty()) {
            circle(&mut body, grid.x(node), y(row), 5.0, &format!("fill=\"{colour}\""), None);
        }
    }
    draw_row(&mut body, &grid, (lines.len(), found.at), &format!("violated: {}", found.name), RED);
    let texts = lines
        .iter()
        .flat_map(|line| [line.text.clone(), line.changes.join(", ")])
        .chain([found.name.clone()]);
    let text_width = texts.map(|text| text_width(&text, FONT_SIZE)).fold(0.0, f64::max);
    let legend = [
        (Symbol::Line(BLUE, 1.5, false), "message"),
        (Symbol::Line(RED, 1.5, true), "lost message"),
        (Symbol::Dot(INK, INK), "timer, start or failed call"),
        (Symbol::Dot(FAULT, FAULT), "fault"),
    ];
    let frame = Frame {
        title: format!("{name} violates “{}”", found.name),
        subtitle: found.message.clone(),
        legend: legend.into_iter().map(|(symbol, words)| (symbol, words.to_owned())).collect(),
        width: text_x + text_width + 2.0 * TEXT_GAP,
        height: bottom + 12.0,
        body,
    };
    frame.finish()
}

/// Draws the time of a row, its text, and a faint line between them.
fn draw_row(out: &mut String, grid: &Grid, (row, at): (usize, Duration), text: &str, colour: &str) {
    let (y, end) = (y(row), grid.right() + TEXT_GAP);
    shape(
        out,
        &format!("M{} {}H{}", number(TIME_WIDTH - 14.0), number(y), number(end - 6.0)),
        &format!("stroke=\"{FAINT}\""),
        None,
    );
    let time = format!("{:.6} s", at.as_secs_f64());
    label(
        out,
        TIME_WIDTH - 20.0,
        y + 4.0,
        &time,
        FONT_SIZE - 1.0,
        &format!("text-anchor=\"end\" fill=\"{MUTED}\""),
    );
    label(out, end, y + 4.0, text, FONT_SIZE, &format!("fill=\"{colour}\""));
}

fn draw_message(out: &mut String, grid: &Grid, row: usize, message: &Message) {
    let (x1, y1, y2) = (grid.x(message.from), grid.departure(message.sent, row), y(row));
    let (x2, hint) = (grid.x(message.to), message.content.to_string());
    let line_to = |x2| format!("M{} {}L{} {}", number(x1), number(y1), number(x2), number(y2));
    if message.arrives.is_none() {
        let end = x1 + (x2 - x1) * LOST_FRACTION;
        shape(
            out,
            &line_to(end),
            &format!("stroke=\"{RED}\" stroke-width=\"1.5\" stroke-dasharray=\"5 3\""),
            Some(&hint),
        );
        return cross(out, end, y2, 4.0, None);
    }
    // A message to its own sender bends away from the line of the node.
    let (x0, y0) = if x1 == x2 { (x1 + BEND, y1.midpoint(y2)) } else { (x1, y1) };
    let length = (x2 - x0).hypot(y2 - y0).max(1.0);
    let (dx, dy) = ((x2 - x0) / length * ARROW_HEAD, (y2 - y0) / length * ARROW_HEAD);
    let barb = |side: f64| {
        format!(
            "M{} {}l{} {}",
            number(x2),
            number(y2),
            number(-dx - side * dy / 2.0),
            number(-dy + side * dx / 2.0)
        )
    };
    let way =
        format!("M{} {}Q{} {} {} {}", number(x1), number(y1), number(x0), number(y0), number(x2), number(y2));
    let path = [way, barb(1.0), barb(-1.0)].concat();
    shape(out, &path, &format!("stroke=\"{BLUE}\" stroke-width=\"1.5\""), Some(&hint));
}
