//! Draws the ring as SVG.

use std::f64::consts::TAU;
use std::fmt::Write;

use super::places::short;
use super::{Chord, Ring};
use crate::labels::{spread, spread_around};
use crate::overlay::{Overlay, count};
use crate::svg::{
    BLUE, Entry, FAINT, Frame, INK, MUTED, PALETTE, RED, Symbol, circle, cross, label, label_with_note,
    number, shape, shortened, text_width,
};

/// Up to this many nodes, labels are horizontal, in two columns that follow the circle; with more, they are
/// radial.
const MAX_HORIZONTAL_LABELS: usize = 40;
/// Least and greatest radius. The radius grows with the number of nodes.
const RADIUS: (f64, f64) = (190.0, 520.0);
/// Distance between circle and labels.
const LABEL_DISTANCE: f64 = 24.0;

/// Sizes that depend on the number of nodes.
pub struct Picture<'a> {
    ring: &'a Ring<'a>,
    overlay: &'a Overlay,
    radius: f64,
    node_radius: f64,
    font: f64,
    /// Distance between two labels.
    gap: f64,
    /// Space for labels around the circle.
    margin: f64,
}

impl<'a> Picture<'a> {
    pub fn new(ring: &'a Ring<'a>, overlay: &'a Overlay) -> Picture<'a> {
        let n = ring.positions.len().max(1) as f64;
        let font = if n <= 40.0 { 13.0 } else { f64::clamp(12.5 - n / 50.0, 8.5, 12.0) };
        let gap = font * 1.25;
        let radius =
            f64::clamp((n * gap * 1.1 / TAU - LABEL_DISTANCE).max(150.0 + n * 2.6), RADIUS.0, RADIUS.1);
        let node_radius = f64::clamp(radius * TAU / n * 0.22, 2.4, 8.0);
        let mut picture = Picture { ring, overlay, radius, node_radius, font, gap, margin: 0.0 };
        let widest =
            (0..ring.positions.len()).map(|position| picture.label_width(position)).fold(0.0, f64::max);
        picture.margin = LABEL_DISTANCE + widest + 10.0;
        picture
    }

    pub fn draw(&self) -> String {
        let side = 2.0 * (self.radius + self.margin);
        let mut body = String::new();
        let _ = writeln!(body, "<g transform=\"translate({c} {c})\">", c = number(side / 2.0));
        circle(
            &mut body,
            0.0,
            0.0,
            self.radius,
            &format!("fill=\"none\" stroke=\"{FAINT}\" stroke-width=\"3\""),
            None,
        );
        self.top_mark(&mut body);
        self.draw_chords(&mut body);
        self.draw_arcs(&mut body);
        self.draw_spots(&mut body);
        self.draw_labels(&mut body);
        body.push_str("</g>\n");
        let frame = Frame {
            title: format!(
                "{}: ring of {}",
                self.overlay.app,
                count(self.ring.living, "instance", "instances")
            ),
            subtitle: self.figures(),
            legend: self.legend(),
            width: side,
            height: side,
            body,
        };
        frame.finish()
    }

    /// The point at a fraction of the circle, clockwise from the top.
    fn point(&self, at: f64, radius: f64) -> (f64, f64) {
        let angle = at * TAU;
        (radius * angle.sin(), -radius * angle.cos())
    }

    /// Marks the position of identifier 0.
    fn top_mark(&self, out: &mut String) {
        let r = self.radius;
        let look = format!("stroke=\"{MUTED}\" stroke-width=\"1.5\"");
        shape(out, &format!("M0 {}v10", number(-r + 8.0)), &look, None);
        let anchor = format!("text-anchor=\"middle\" fill=\"{MUTED}\"");
        label(out, 0.0, -r + 31.0, "0", 11.0, &anchor);
    }

    fn draw_arcs(&self, out: &mut String) {
        let n = self.ring.living;
        if n < 2 {
            return;
        }
        let width = f64::clamp(self.node_radius * 0.55, 2.0, 3.5);
        out.push_str("<g class=\"arcs\" stroke-linecap=\"round\">\n");
        for from in 0..n {
            let to = (from + 1) % n;
            let (a, b) = (self.ring.positions[from].at, self.ring.positions[to].at);
            let kept = self.ring.forward[from];
            let look = if kept {
                format!("class=\"next\" stroke=\"{BLUE}\" stroke-width=\"{width}\"")
            } else {
                format!(
                    "class=\"missing\" stroke=\"{RED}\" stroke-width=\"{width}\" stroke-dasharray=\"2 5\""
                )
            };
            let verb = if kept { "knows" } else { "does not know" };
            let hint = format!("{} {verb} the next, {}", self.ring.name(from), self.ring.name(to));
            shape(out, &self.arc(a, b, self.radius), &look, Some(&hint));
            if self.ring.backward[to] {
                let look = format!(
                    "class=\"previous\" stroke=\"{BLUE}\" stroke-opacity=\"0.4\" stroke-width=\"{}\"",
                    number(width * 0.5)
                );
                let inner = self.radius - self.node_radius - width * 0.5 - 1.0;
                shape(out, &self.arc(a, b, inner), &look, None);
            }
        }
        out.push_str("</g>\n");
    }

    /// An arc, clockwise between two fractions of the circle.
    fn arc(&self, from: f64, to: f64, radius: f64) -> String {
        let ((x, y), (u, v)) = (self.point(from, radius), self.point(to, radius));
        let long = u8::from((to - from).rem_euclid(1.0) > 0.5);
        let r = number(radius);
        format!("M{} {}A{r} {r} 0 {long} 1 {} {}", number(x), number(y), number(u), number(v))
    }

    fn draw_chords(&self, out: &mut String) {
        let count = self.ring.chords.len().max(1) as f64;
        let faint = f64::clamp(70.0 / count, 0.13, 0.6);
        out.push_str("<g class=\"chords\">\n");
        // Wrong links are on top.
        for bad in [false, true] {
            for chord in self.ring.chords.iter().filter(|chord| self.is_bad(chord) == bad) {
                let (a, b) = (&self.ring.positions[chord.from], &self.ring.positions[chord.to]);
                let look = if bad {
                    format!(
                        "class=\"bad\" stroke=\"{RED}\" stroke-width=\"1.3\" stroke-dasharray=\"5 3\" stroke-opacity=\"0.85\""
                    )
                } else {
                    format!(
                        "stroke=\"{}\" stroke-width=\"1.2\" stroke-opacity=\"{}\"",
                        self.colour(chord.kind),
                        number(faint)
                    )
                };
                let kind = chord.kind.map_or(String::new(), |kind| format!("{} ", self.ring.kinds[kind]));
                let words = chord.label.as_ref().map_or(String::new(), |words| format!(": {words}"));
                let hint =
                    format!("{kind}{} to {}{words}", self.ring.name(chord.from), self.ring.name(chord.to));
                shape(out, &self.chord(a.at, b.at), &look, Some(&hint));
            }
        }
        for (from, to) in &self.ring.lost {
            let at = self.ring.positions[*from].at;
            let ((x, y), (u, v)) = (self.point(at, self.radius), self.point(at, self.radius - 26.0));
            let path = format!("M{} {}L{} {}", number(x), number(y), number(u), number(v));
            let look =
                format!("class=\"bad\" stroke=\"{RED}\" stroke-width=\"1.3\" stroke-dasharray=\"5 3\"");
            shape(out, &path, &look, None);
            cross(out, u, v, 4.0, Some(&format!("{} knows {to}, which is dead", self.ring.name(*from))));
        }
        out.push_str("</g>\n");
    }

    fn colour(&self, kind: Option<usize>) -> &'static str {
        let unnamed = if self.ring.kinds.is_empty() { 0 } else { PALETTE.len() - 1 };
        PALETTE[kind.map_or(unnamed, |kind| kind % (PALETTE.len() - 1))]
    }

    fn is_bad(&self, chord: &Chord) -> bool {
        chord.wrong || self.ring.positions[chord.to].dead
    }

    /// A curve across the circle. Between near nodes it stays near the rim.
    fn chord(&self, from: f64, to: f64) -> String {
        let ((x, y), (u, v)) = (self.point(from, self.radius), self.point(to, self.radius));
        let apart = (to - from).rem_euclid(1.0);
        let apart = apart.min(1.0 - apart) * 2.0;
        let pull = 0.75 - 0.6 * apart;
        let (cx, cy) = ((x + u) / 2.0 * pull, (y + v) / 2.0 * pull);
        format!("M{} {}Q{} {} {} {}", number(x), number(y), number(cx), number(cy), number(u), number(v))
    }

    fn draw_spots(&self, out: &mut String) {
        out.push_str("<g class=\"nodes\">\n");
        for (index, position) in self.ring.positions.iter().enumerate() {
            let (x, y) = self.point(position.at, self.radius);
            let mut hint = self.ring.name(index);
            if let Some(node) = position.node {
                if let Some(id) = &node.view.id {
                    let _ = write!(hint, ", id {}", full(id));
                }
                if let Some(words) = node.label() {
                    let _ = write!(hint, ": {words}");
                }
            }
            if position.dead {
                cross(out, x, y, self.node_radius.max(4.5), Some(&format!("{hint} (dead)")));
                continue;
            }
            let fill = if self.is_broken(index) { RED } else { BLUE };
            let edge = f64::clamp(self.node_radius * 0.25, 0.6, 1.5);
            let look =
                format!("class=\"node\" fill=\"{fill}\" stroke=\"#fff\" stroke-width=\"{}\"", number(edge));
            circle(out, x, y, self.node_radius, &look, Some(&hint));
        }
        out.push_str("</g>\n");
    }

    fn is_broken(&self, position: usize) -> bool {
        position < self.ring.living && self.ring.living > 1 && !self.ring.forward[position]
    }

    /// The label of a node, and its less important part.
    fn words(&self, position: usize) -> (String, String) {
        let position = &self.ring.positions[position];
        let (few, room) = (
            self.ring.positions.len() <= MAX_HORIZONTAL_LABELS,
            if self.ring.positions.len() <= 120 { 26 } else { 14 },
        );
        match position.node {
            None => (position.address.clone(), String::new()),
            Some(node) => {
                let note = match (node.label(), &node.view.id) {
                    (Some(label), _) => shortened(label, room),
                    (None, Some(id)) if few => short(id),
                    _ => String::new(),
                };
                (node.instance.to_string(), note)
            }
        }
    }

    fn label_width(&self, position: usize) -> f64 {
        let (words, note) = self.words(position);
        let note = if note.is_empty() { 0.0 } else { 4.0 + text_width(&note, self.font) };
        text_width(&words, self.font) * 1.08 + note
    }

    fn draw_labels(&self, out: &mut String) {
        out.push_str("<g class=\"labels\">\n");
        if self.ring.positions.len() <= MAX_HORIZONTAL_LABELS {
            self.draw_horizontal_labels(out)
        } else {
            self.draw_radial_labels(out)
        }
        out.push_str("</g>\n");
    }

    fn draw_horizontal_labels(&self, out: &mut String) {
        let reach = self.radius + LABEL_DISTANCE;
        for side in [1.0, -1.0] {
            let mut column: Vec<usize> = (0..self.ring.positions.len())
                .filter(|&position| (self.ring.positions[position].at < 0.5) == (side > 0.0))
                .collect();
            let y_of = |position: usize| self.point(self.ring.positions[position].at, reach).1;
            column.sort_by(|&a, &b| y_of(a).total_cmp(&y_of(b)));
            let wanted: Vec<f64> = column.iter().map(|&position| y_of(position)).collect();
            for (&position, y) in column.iter().zip(spread(&wanted, self.gap)) {
                let x = side * f64::max(8.0, (reach * reach - y * y).max(0.0).sqrt());
                let at = self.ring.positions[position].at;
                let (from, to) = (self.point(at, self.radius + self.node_radius), (x - side * 4.0, y));
                self.leader(out, from, to);
                let anchor = if side > 0.0 { "start" } else { "end" };
                let place = format!(
                    "x=\"{}\" y=\"{}\" text-anchor=\"{anchor}\"",
                    number(x),
                    number(y + self.font * 0.35)
                );
                self.write(out, position, &place);
            }
        }
    }

    fn draw_radial_labels(&self, out: &mut String) {
        let reach = self.radius + LABEL_DISTANCE;
        let around = reach * TAU;
        let room = (around / self.gap) as usize;
        let mut all: Vec<usize> = (0..self.ring.positions.len()).collect();
        all.sort_by(|&a, &b| self.ring.positions[a].at.total_cmp(&self.ring.positions[b].at));
        // Omit labels evenly, but keep those of broken and dead nodes as long as there is room.
        let special = |position: usize| self.ring.positions[position].dead || self.is_broken(position);
        let important = all.iter().filter(|&&position| special(position)).count();
        let others = (all.len() - important).max(1);
        let left = room.saturating_sub(important);
        let every = if left == 0 { usize::MAX } else { others.div_ceil(left) };
        let (mut ordinary, mut named) = (0, 0);
        all.retain(|&position| {
            if special(position) {
                named += 1;
                return named <= room;
            }
            ordinary += 1;
            (ordinary - 1) % every == 0 && left > 0
        });
        let wanted: Vec<f64> =
            all.iter().map(|&position| self.ring.positions[position].at * around).collect();
        for (&position, place) in all.iter().zip(spread_around(&wanted, self.gap, around)) {
            let at = (place / around).rem_euclid(1.0);
            let from = self.point(self.ring.positions[position].at, self.radius + self.node_radius);
            self.leader(out, from, self.point(at, reach - 4.0));
            let (x, y) = self.point(at, reach);
            let degrees = at * 360.0 - 90.0;
            let (anchor, turn) = if at < 0.5 { ("start", degrees) } else { ("end", degrees + 180.0) };
            let place = format!(
                "transform=\"translate({} {}) rotate({})\" dy=\"0.35em\" text-anchor=\"{anchor}\"",
                number(x),
                number(y),
                number(turn)
            );
            self.write(out, position, &place);
        }
    }

    fn leader(&self, out: &mut String, (x, y): (f64, f64), (u, v): (f64, f64)) {
        let path = format!("M{} {}L{} {}", number(x), number(y), number(u), number(v));
        shape(out, &path, "stroke=\"#cbd5e1\" stroke-width=\"0.8\"", None);
    }

    fn write(&self, out: &mut String, position: usize, place: &str) {
        let (words, note) = self.words(position);
        let fill = if self.ring.positions[position].dead || self.is_broken(position) { RED } else { INK };
        let look = format!("font-weight=\"600\" fill=\"{fill}\"");
        label_with_note(out, place, &words, &note, self.font, &look);
    }

    fn figures(&self) -> String {
        let ring = self.ring;
        let mut parts = Vec::new();
        if ring.living > 1 {
            let right = ring.living - ring.broken();
            parts.push(format!("{right} of {} know the next on the ring", ring.living));
        }
        let good = ring.chords.iter().filter(|chord| !self.is_bad(chord)).count();
        if good > 0 {
            parts.push(count(good, "other link", "other links"));
        }
        parts.extend(self.overlay.absent());
        if ring.unplaced > 0 {
            parts.push(format!("{} without an identifier", ring.unplaced));
        }
        parts.join(" · ")
    }

    fn legend(&self) -> Vec<Entry> {
        let ring = self.ring;
        let mut entries =
            vec![(Symbol::Dot(BLUE, "#fff"), "instance, at its identifier (clockwise from 0)".to_owned())];
        if ring.forward.contains(&true) {
            entries.push((Symbol::Line(BLUE, 3.0, false), "knows the next".to_owned()));
        }
        if ring.broken() > 0 {
            let text = format!("does not know the next ({})", ring.broken());
            entries.push((Symbol::Line(RED, 3.0, true), text));
        }
        if ring.backward.contains(&true) {
            entries.push((Symbol::Line("#a8c1f7", 1.5, false), "knows the previous".to_owned()));
        }
        let kinds: Vec<Option<usize>> =
            std::iter::once(None).chain((0..ring.kinds.len()).map(Some)).collect();
        for kind in kinds {
            let all = ring.chords.iter().filter(|chord| chord.kind == kind && !self.is_bad(chord)).count();
            if all > 0 {
                let name = kind.map_or("other link", |kind| ring.kinds[kind].as_str());
                entries.push((Symbol::Line(self.colour(kind), 1.6, false), format!("{name} ({all})")));
            }
        }
        let wrong = ring.chords.iter().filter(|chord| chord.wrong && !ring.positions[chord.to].dead).count();
        if wrong > 0 {
            entries.push((Symbol::Line(RED, 1.3, true), format!("wrong neighbour ({wrong})")));
        }
        let dead = ring.chords.iter().filter(|chord| ring.positions[chord.to].dead).count() + ring.lost.len();
        if dead > 0 {
            entries
                .push((Symbol::Cross, format!("dead node, still known ({})", count(dead, "link", "links"))));
        }
        entries
    }
}

/// The identifier as the program writes it.
fn full(id: &splay_model::view::RingId) -> String {
    match id {
        splay_model::view::RingId::Number(value) => format!("{value}"),
        splay_model::view::RingId::Digits(text) => text.clone(),
    }
}
