//! Writes what `--profile` has measured: a table, a flame graph, and the format of pprof, which speedscope reads too.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use splay_common::failure::{Failure, print_status};
use splay_overlay_svg::svg::escape;
use splay_reporters::protobuf::Message;
use splay_reporters::results::Results;
use splay_runtime::profile::{Profile, ProfileFrame, SAMPLE_INTERVAL};

const PICTURE: &str = "profile.svg";
const PPROF: &str = "profile.pb.gz";

/// Lines of the table.
const MAX_LINES: usize = 15;

/// Width of the flame graph, and height of a function in it, in pixels.
const WIDTH: f64 = 1200.0;
const ROW: f64 = 18.0;

/// Narrower functions are not drawn.
const MIN_WIDTH: f64 = 0.4;

/// Writes the files, and prints the lines that took the most time.
pub fn write(profile: &Profile, results: &Results) -> Result<(), Failure> {
    let all: u64 = profile.values().sum();
    if all == 0 {
        print_status("profile: no samples, because the program ran for less than a millisecond");
        return Ok(());
    }
    results.write(PICTURE, flame_graph(profile, all).as_bytes())?;
    results.write(PPROF, &pprof(profile))?;
    print_status(&format!(
        "profile of {all} ms of Lua; {PICTURE} and {PPROF} in {}",
        results.folder().display()
    ));
    print_status(table(profile, all).trim_end());
    Ok(())
}

/// The lines by their own time, each with the text of its source.
fn table(profile: &Profile, all: u64) -> String {
    let mut lines: BTreeMap<(&str, u32), u64> = BTreeMap::new();
    for (stack, samples) in profile {
        if let Some(frame) = stack.iter().rfind(|frame| frame.file != "[C]") {
            *lines.entry((&frame.file, frame.line)).or_default() += samples;
        }
    }
    let mut lines: Vec<_> = lines.into_iter().collect();
    lines.sort_by_key(|(_, samples)| std::cmp::Reverse(*samples));
    let mut text = "   time  line\n".to_owned();
    for ((file, line), samples) in lines.into_iter().take(MAX_LINES) {
        let source = splay_common::snapshot::read(file.as_ref()).unwrap_or_default();
        let source = splay_import::text::decode_lossy(&source);
        let code = source.lines().nth((line as usize).wrapping_sub(1)).unwrap_or_default().trim();
        let share = samples as f64 * 100.0 / all as f64;
        let name = file.rsplit('/').next().unwrap_or(file);
        let _ = writeln!(text, "{share:>6.1}%  {name}:{line}  {}", code.chars().take(80).collect::<String>());
    }
    text
}

/// Name of a function for people.
fn name(frame: &ProfileFrame) -> String {
    let file = frame.file.rsplit('/').next().unwrap_or(&frame.file);
    match (frame.function.as_str(), frame.defined) {
        ("", 0) => file.to_owned(),
        ("", line) => format!("{file}:{line}"),
        (function, 0) => format!("{function} ({file})"),
        (function, line) => format!("{function} ({file}:{line})"),
    }
}

/// A function with those that it calls.
#[derive(Default)]
struct Node {
    samples: u64,
    calls: BTreeMap<String, Node>,
}

impl Node {
    fn depth(&self) -> usize {
        1 + self.calls.values().map(Node::depth).max().unwrap_or(0)
    }

    fn draw(&self, name: &str, (left, depth, scale): (f64, usize, f64), svg: &mut String) {
        let (width, top) = (self.samples as f64 * scale, depth as f64 * ROW);
        if width < MIN_WIDTH {
            return;
        }
        // Neighbours differ, and the same function always looks the same.
        let shade = name.bytes().fold(7_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        let colour = format!("hsl({} 80% {}%)", 15 + shade % 40, 62 + shade / 64 % 14);
        let percent = self.samples as f64 * scale * 100.0 / WIDTH;
        let label: String = name.chars().take((width / 7.0) as usize).collect();
        let _ = writeln!(
            svg,
            "<g><title>{} {percent:.1} %</title><rect x=\"{left:.1}\" y=\"{top}\" width=\"{width:.1}\" height=\"{}\" \
             fill=\"{colour}\"/><text x=\"{:.1}\" y=\"{}\">{}</text></g>",
            escape(name),
            ROW - 1.0,
            left + 3.0,
            top + 13.0,
            escape(&label)
        );
        let mut next = left;
        for (name, call) in &self.calls {
            call.draw(name, (next, depth + 1, scale), svg);
            next += call.samples as f64 * scale;
        }
    }
}

/// All stacks as one picture: a function is as wide as its time, and stands above those that it calls.
fn flame_graph(profile: &Profile, all: u64) -> String {
    let mut root = Node::default();
    for (stack, samples) in profile {
        root.samples += samples;
        let mut node = &mut root;
        for frame in stack {
            node = node.calls.entry(name(frame)).or_default();
            node.samples += samples;
        }
    }
    let height = root.depth() as f64 * ROW;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" font-family=\"monospace\" \
         font-size=\"11\">\n"
    );
    root.draw(&format!("all instances, {all} ms"), (0.0, 0, WIDTH / all as f64), &mut svg);
    svg + "</svg>\n"
}

/// Strings, functions or places by their number, from 0.
struct Table<T>(BTreeMap<T, u64>);

impl<T: Ord> Table<T> {
    fn number(&mut self, value: T) -> u64 {
        let next = self.0.len() as u64;
        *self.0.entry(value).or_insert(next)
    }
}

/// The profile as pprof's `profile.proto`.
fn pprof(profile: &Profile) -> Vec<u8> {
    let mut strings = Table(BTreeMap::from([(String::new(), 0)]));
    let (mut functions, mut places) = (Table(BTreeMap::new()), Table(BTreeMap::new()));
    let mut all = Message::default();
    let kind = |strings: &mut Table<String>, name: &str, unit: &str| {
        let (name, unit) = (strings.number(name.to_owned()), strings.number(unit.to_owned()));
        Message::default().number(1, name).number(2, unit).0
    };
    all = all
        .bytes(1, &kind(&mut strings, "samples", "count"))
        .bytes(1, &kind(&mut strings, "time", "nanoseconds"));
    for (stack, &samples) in profile {
        let (mut locations, mut values) = (Message::default(), Message::default());
        // The innermost function is the first.
        for frame in stack.iter().rev() {
            let function = (name(frame), frame.file.clone(), frame.defined);
            locations.varint(places.number((functions.number(function), frame.line)) + 1);
        }
        values.varint(samples);
        values.varint(samples * SAMPLE_INTERVAL.as_nanos() as u64);
        all = all.bytes(2, &Message::default().bytes(1, &locations.0).bytes(2, &values.0).0);
    }
    for ((function, line), number) in &places.0 {
        let at = Message::default().number(1, function + 1).number(2, (*line).into());
        all = all.bytes(4, &Message::default().number(1, number + 1).bytes(4, &at.0).0);
    }
    for ((name, file, defined), number) in functions.0 {
        let (name, file) = (strings.number(name), strings.number(file));
        let function = Message::default()
            .number(1, number + 1)
            .number(2, name)
            .number(3, name)
            .number(4, file)
            .number(5, defined.into());
        all = all.bytes(5, &function.0);
    }
    let period = kind(&mut strings, "time", "nanoseconds");
    all = all.bytes(11, &period).number(12, SAMPLE_INTERVAL.as_nanos() as u64);
    let mut texts: Vec<(String, u64)> = strings.0.into_iter().collect();
    texts.sort_by_key(|(_, number)| *number);
    for (text, _) in &texts {
        all = all.bytes(6, text.as_bytes());
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    std::io::Write::write_all(&mut encoder, &all.0).expect("writing into memory does not fail");
    encoder.finish().expect("writing into memory does not fail")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile() -> Profile {
        let frame = |function: &str, line| ProfileFrame {
            function: function.to_owned(),
            file: "no/such/app.lua".to_owned(),
            defined: 3,
            line,
        };
        [(vec![frame("main", 9)], 1), (vec![frame("main", 9), frame("<closest>", 4)], 3)].into()
    }

    #[test]
    fn time_goes_to_lines_and_functions() {
        let table = table(&profile(), 4);
        assert_eq!(table.lines().nth(1).unwrap().trim(), "75.0%  app.lua:4");
        let svg = flame_graph(&profile(), 4);
        assert!(
            svg.contains("&lt;closest&gt; (app.lua:3) 75.0 %") && svg.contains("main (app.lua:3) 100.0 %")
        );
    }

    #[test]
    fn pprof_has_every_sample() {
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&pprof(&profile())[..]), &mut bytes)
            .unwrap();
        // Two samples with two values each, and the strings.
        assert_eq!(bytes.windows(6).filter(|part| part == b"app.lu").count(), 3);
        assert!(bytes.windows(11).any(|part| part == b"nanoseconds"));
    }
}
