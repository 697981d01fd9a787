//! Draws the last messages before a violation as a space-time diagram: a vertical line for each instance,
//! time running down, arrows for messages and marks for faults. Pure: events go in, SVG comes out.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_model::script::Script;
use splay_plot::svg::{
    BLUE, FAINT, Frame, HALO, INK, MUTED, PALETTE, RED, Symbol, circle, label, number, shape,
};

use super::generate::nodes_down;
use super::messages::{FoundViolation, RunDetail, SentPacket};
use super::shrink::drops_single_message;

/// Distance between two instances, in pixels like all lengths here.
const COLUMN_WIDTH: f64 = 150.0;
/// Distance between two instances when there are more than [`MAX_LABELLED_INSTANCES`].
const NARROW_COLUMN_WIDTH: f64 = 64.0;
/// Space for times, left of the first instance.
const TIME_WIDTH: f64 = 90.0;
/// Space for descriptions of faults, right of the last instance.
const FAULT_WIDTH: f64 = 300.0;
const HEADER_HEIGHT: f64 = 34.0;
/// Least and greatest distance between two moments: long silence is cut short.
const MIN_STEP: f64 = 13.0;
const MAX_STEP: f64 = 40.0;
/// Height of one second.
const SECOND_HEIGHT: f64 = 400.0;
/// Up to this many instances, messages have labels.
const MAX_LABELLED_INSTANCES: u32 = 8;

/// Vertical position of each moment.
struct TimeScale(BTreeMap<Duration, f64>);

impl TimeScale {
    fn of(moments: impl IntoIterator<Item = Duration>) -> TimeScale {
        let mut places: BTreeMap<Duration, f64> = moments.into_iter().map(|at| (at, 0.0)).collect();
        let (mut y, mut before) = (HEADER_HEIGHT + 14.0, None);
        for (at, place) in &mut places {
            if let Some(before) = before {
                let gap: Duration = *at - before;
                y += (gap.as_secs_f64() * SECOND_HEIGHT).clamp(MIN_STEP, MAX_STEP);
            }
            (*place, before) = (y, Some(*at));
        }
        TimeScale(places)
    }

    /// The position of a moment. A moment before the first one is at the top.
    fn y(&self, at: Duration) -> f64 {
        let before = self.0.range(..=at).next_back();
        before.or_else(|| self.0.iter().next()).map_or(HEADER_HEIGHT, |(_, y)| *y)
    }

    fn end(&self) -> f64 {
        self.0.values().next_back().copied().unwrap_or(HEADER_HEIGHT)
    }
}

pub fn draw(
    name: &str,
    instances: u32,
    script: &Script,
    found: &FoundViolation,
    detail: &RunDetail,
) -> String {
    let packets = &detail.packets;
    let first = packets.first().map_or(Duration::ZERO, |packet| packet.left);
    let shown = |at: &Duration| *at >= first && *at <= found.at;
    let rules = script.faults.iter().flat_map(|rule| rule.times().map(move |(from, to)| (rule, from, to)));
    let rules: Vec<_> =
        rules.filter(|(_, from, to)| *from <= found.at && to.is_none_or(|to| to >= first)).collect();
    let moments = packets.iter().flat_map(|packet| [Some(packet.left), packet.arrives]).flatten();
    let faults = rules.iter().flat_map(|(_, from, to)| [Some(*from), *to]).flatten();
    let scale = TimeScale::of(moments.chain(faults).filter(shown).chain([found.at]));

    let column = if instances <= MAX_LABELLED_INSTANCES { COLUMN_WIDTH } else { NARROW_COLUMN_WIDTH };
    let x = |instance: u32| TIME_WIDTH + f64::from(instance.saturating_sub(1)) * column;
    let right = x(instances) + 20.0;
    let mut frame = Frame {
        title: format!("{name}: {}", found.name),
        subtitle: format!("{} at {} s", found.message, seconds(found.at)),
        width: right + FAULT_WIDTH,
        height: scale.end() + 30.0,
        ..Frame::default()
    };
    let out = &mut frame.body;
    for instance in 1..=instances {
        let place = x(instance);
        label(
            out,
            place,
            12.0,
            &instance.to_string(),
            14.0,
            &format!("text-anchor=\"middle\" font-weight=\"600\" fill=\"{INK}\""),
        );
        let path =
            format!("M{} {}V{}", number(place), number(HEADER_HEIGHT - 14.0), number(scale.end() + 14.0));
        shape(out, &path, &format!("stroke=\"{MUTED}\" stroke-width=\"1.5\""), None);
    }
    for (rule, from, to) in &rules {
        let (begin, end) = (scale.y((*from).max(first)), scale.y(to.unwrap_or(found.at).min(found.at)));
        for node in nodes_down(&rule.fault).into_iter().filter(|&node| node <= instances) {
            let path = format!("M{} {}V{}", number(x(node)), number(begin), number(end.max(begin + 5.0)));
            let words = rule.to_string();
            shape(
                out,
                &path,
                &format!("stroke=\"{}\" stroke-width=\"7\" stroke-opacity=\"0.55\"", PALETTE[1]),
                Some(&words),
            );
        }
        let across = |out: &mut String, y: f64, words: &str| {
            let path = format!("M{} {}H{}", number(TIME_WIDTH - 10.0), number(y), number(right));
            shape(out, &path, &format!("stroke=\"{}\" stroke-dasharray=\"3 4\"", PALETTE[1]), None);
            label(out, right + 6.0, y + 4.0, words, 11.0, &format!("fill=\"{}\"", PALETTE[1]));
        };
        let single = drops_single_message(rule);
        if shown(from) && !single {
            across(out, begin, &rule.fault.to_string());
        }
        if let Some(to) = to.filter(|to| shown(to) && !single) {
            across(out, scale.y(to), &format!("end of {}", rule.fault.name()));
        }
    }
    let mut labelled_at = -100.0;
    for packet in packets {
        let y = scale.y(packet.left);
        if y - labelled_at >= 2.0 * MIN_STEP {
            let look = format!("text-anchor=\"end\" fill=\"{MUTED}\"");
            label(out, TIME_WIDTH - 16.0, y + 4.0, &seconds(packet.left), 10.0, &look);
            labelled_at = y;
        }
        arrow(out, packet, &scale, &x, found.at, instances <= MAX_LABELLED_INSTANCES);
    }
    let y = scale.y(found.at);
    let path = format!("M{} {}H{}", number(TIME_WIDTH - 10.0), number(y), number(right));
    shape(out, &path, &format!("stroke=\"{RED}\" stroke-width=\"1.5\""), None);
    if let Some(instance) = found.instance {
        circle(
            out,
            x(instance),
            y,
            7.0,
            &format!("fill=\"{RED}\" stroke=\"#fff\" stroke-width=\"1.5\""),
            Some(&found.message),
        );
    }
    label(
        out,
        right + 6.0,
        y + 4.0,
        &format!("{} s: violated", seconds(found.at)),
        11.0,
        &format!("fill=\"{RED}\" font-weight=\"600\""),
    );
    frame.legend = vec![
        (Symbol::Line(BLUE, 1.5, false), "message".to_owned()),
        (Symbol::Line(RED, 1.5, true), "lost message".to_owned()),
        (Symbol::Line(PALETTE[1], 3.0, false), "fault".to_owned()),
        (Symbol::Dot(RED, FAINT), "violation".to_owned()),
    ];
    frame.finish()
}

/// Draws a message. A lost message ends half-way, as does one in flight at the end of the picture.
fn arrow(
    out: &mut String,
    packet: &SentPacket,
    scale: &TimeScale,
    x: &dyn Fn(u32) -> f64,
    end: Duration,
    words: bool,
) {
    if packet.to == 0 {
        return;
    }
    let (x1, y1, mut x2) = (x(packet.from), scale.y(packet.left), x(packet.to));
    let hint = format!("{} > {} at {} s: {}", packet.from, packet.to, seconds(packet.left), packet.text);
    let (colour, dash, y2) = match packet.arrives {
        None => {
            x2 = x1 + (x2 - x1) * 0.45;
            (RED, " stroke-dasharray=\"5 3\"", y1 + MIN_STEP * 0.7)
        }
        Some(at) if at > end => {
            x2 = x1 + (x2 - x1) * 0.6;
            (BLUE, " stroke-opacity=\"0.5\"", scale.end() + 10.0)
        }
        Some(at) => (BLUE, "", scale.y(at).max(y1 + 2.0)),
    };
    let path = format!("M{} {}L{} {}", number(x1), number(y1), number(x2), number(y2));
    shape(out, &path, &format!("stroke=\"{colour}\" stroke-width=\"1.3\"{dash}"), Some(&hint));
    let (dx, dy) = (x2 - x1, y2 - y1);
    let length = dx.hypot(dy).max(1.0);
    let (ux, uy) = (dx / length, dy / length);
    let head = match packet.arrives {
        None => format!("M{} {}l8 8m0 -8l-8 8", number(x2 - 4.0), number(y2 - 4.0)),
        Some(_) => {
            let side = |sign: f64| (x2 - 8.0 * ux - sign * 3.5 * uy, y2 - 8.0 * uy + sign * 3.5 * ux);
            let ((ax, ay), (bx, by)) = (side(1.0), side(-1.0));
            format!(
                "M{} {}L{} {}L{} {}",
                number(ax),
                number(ay),
                number(x2),
                number(y2),
                number(bx),
                number(by)
            )
        }
    };
    shape(out, &head, &format!("stroke=\"{colour}\" stroke-width=\"1.5\""), None);
    if words && !packet.name.is_empty() {
        // Beside the sender's line, along the arrow.
        let anchor = if dx < 0.0 { "end" } else { "start" };
        let (lx, ly) = (x1 + 10.0 * dx.signum(), y1 + dy * 10.0 / dx.abs().max(10.0) - 3.0);
        label(out, lx, ly, &packet.name, 9.0, &format!("{HALO} text-anchor=\"{anchor}\" fill=\"{INK}\""));
    }
}

fn seconds(at: Duration) -> String {
    format!("{:.3}", at.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_message_and_fault_has_its_mark() {
        let at = Duration::from_millis;
        let sent = |left: u64, arrives: Option<u64>, from: u32, to: u32| SentPacket {
            left: at(left),
            arrives: arrives.map(at),
            from,
            to,
            name: "vote".to_owned(),
            call: Some("vote()".to_owned()),
            text: "{call = {\"vote\"}}".to_owned(),
        };
        let packets = vec![sent(10, Some(30), 1, 2), sent(15, None, 2, 1), sent(40, Some(60), 1, 2)];
        let detail = RunDetail { packets, ..RunDetail::default() };
        let script = Script::parse("from 20ms to 35ms crash {2}\n").unwrap();
        let found = FoundViolation {
            at: at(50),
            instance: Some(1),
            name: "one <leader>".to_owned(),
            message: "2 leaders".to_owned(),
            within: None,
            concerned: Vec::new(),
        };
        let svg = draw("raft", 2, &script, &found, &detail);
        assert_eq!(svg.matches("vote&quot;").count(), 3, "{svg}");
        assert!(svg.contains("crash {2}") && svg.contains("end of crash"), "{svg}");
        assert!(svg.contains("one &lt;leader&gt;") && svg.contains("0.050 s: violated"), "{svg}");
    }
}
