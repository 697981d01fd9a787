//! Formats log lines of a job. Pure.

use anstyle::{AnsiColor, Style};
use splay_protocol::api::LogLine;
use splay_report::status::terminal_text;
use splay_reporters::terminal::{COLOURS, thread_error};

use super::table::indented;
use super::times::log_time;

#[derive(Debug, Clone)]
pub struct LineFormat {
    /// Digits of the highest position.
    pub width: usize,
    /// Start of the job; times are relative to it. `None`: it has not started.
    pub started_at: Option<f64>,
    /// Whether to print times of day.
    pub clock: bool,
    /// Otherwise the text stays as the program wrote it.
    pub is_for_terminal: bool,
    pub coloured: bool,
    pub json: bool,
}

impl LineFormat {
    /// Formats a line like `splay run`, with its newline: `[ 7]    1.234 text`.
    pub fn line(&self, line: &LogLine) -> String {
        if self.json {
            return format!("{}\n", terminal_text(&serde_json::to_string(line).expect("a line is JSON")));
        }
        let who = match line.position {
            0 => format!("[{:>width$}]", "-", width = self.width),
            position => format!("[{position:>width$}]", width = self.width),
        };
        let when = match self.started_at {
            Some(start) if !self.clock => {
                let since = line.at_us as f64 / 1e6 - start;
                // No instance writes before the start, but the clocks of machines differ.
                format!("{:8.3}", if line.position > 0 && since < 0.0 { 0.0 } else { since })
            }
            _ => log_time(line.at_us),
        };
        let text =
            if self.is_for_terminal { indented(&terminal_text(&line.text)) } else { line.text.clone() };
        if !self.coloured {
            return format!("{who} {when} {text}\n");
        }
        let colour = |colour: AnsiColor| Style::new().fg_color(Some(colour.into()));
        let instance = colour(COLOURS[line.position as usize % COLOURS.len()]);
        let dimmed = Style::new().dimmed();
        let tone = match line.kind.as_str() {
            "err" | "error" => colour(AnsiColor::Red),
            "warning" => colour(AnsiColor::Yellow),
            "debug" | "system" => dimmed,
            _ => Style::new(),
        };
        format!("{instance}{who}{instance:#} {dimmed}{when}{dimmed:#} {tone}{text}{tone:#}\n")
    }
}

/// Words a thread's error as `splay run` does.
pub fn with_plain_error(line: LogLine) -> LogLine {
    if line.kind == "err" && line.text.starts_with("[splay.events] E: ") {
        return LogLine { text: thread_error(&line.text), ..line };
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_look_as_those_of_a_run() {
        let line = LogLine {
            at_us: 12_500_000,
            position: 7,
            number: 1,
            kind: "out".into(),
            text: "hi".into(),
            is_sample: false,
        };
        let mut layout = LineFormat {
            width: 2,
            started_at: Some(11.0),
            clock: false,
            is_for_terminal: true,
            coloured: false,
            json: false,
        };
        assert_eq!(layout.line(&line), "[ 7]    1.500 hi\n");
        assert_eq!(layout.line(&LogLine { position: 0, ..line.clone() }), "[ -]    1.500 hi\n");
        let early = LogLine { at_us: 10_997_800, ..line.clone() };
        assert_eq!(layout.line(&early), "[ 7]    0.000 hi\n");
        for coloured in [false, true] {
            layout.coloured = coloured;
            let shown = layout.line(&LogLine { text: "a\x1b[2Jb\n[ 8]".into(), ..line.clone() });
            assert!(!shown.contains("\x1b[2J") && !shown.contains("\n[ 8]"), "{shown:?}");
        }
        layout.json = true;
        assert!(layout.line(&line).starts_with("{\"at_us\":12500000,"));
    }
}
