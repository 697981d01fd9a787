//! Traces: the sessions of each node. A line belongs to one node and has its start and stop times in seconds,
//! in turn. `g` after a stop time means that the node leaves gracefully, and `o` that it goes offline. Spaces
//! separate the times. A node that is never up has the word `never` instead.
//!
//! At one instant, stops come before starts. A node is up or down for at least 1 µs.

use std::fmt;
use std::time::Duration;

use super::{ChurnSchedule, MAX_EVENTS, NodeAction};
use crate::script::{
    LeaveMode, MAX_TIME, SourceError, lines_without_comments, seconds_text, without_comments,
};

const NEVER: &str = "never";

/// A period in which a node is live.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeSession {
    /// Time of the start.
    pub start: Duration,
    /// Time and kind of the stop; `None`: the node stays to the end of the run.
    pub end: Option<(Duration, LeaveMode)>,
}

/// The sessions of each node. There is at least one session, and the times of a node increase strictly, in whole
/// microseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChurnTrace {
    lines: Vec<Vec<NodeSession>>,
}

impl ChurnTrace {
    /// The bound for users' traces. No script has more nodes, because each one needs a start.
    pub const MAX_NODES: u32 = MAX_EVENTS as u32;

    /// Makes a trace of sessions; `None`: they break a rule of [`ChurnTrace`].
    pub fn new(lines: Vec<Vec<NodeSession>>) -> Option<ChurnTrace> {
        let whole = |at: Duration| at.subsec_nanos().is_multiple_of(1000) && at <= MAX_TIME;
        let proper = |sessions: &Vec<NodeSession>| {
            let mut previous: Option<Duration> = None;
            let mut over = false;
            let mut later = |at: Duration| {
                let fine = whole(at) && previous.is_none_or(|before| before < at);
                previous = Some(at);
                fine
            };
            sessions.iter().all(|session| {
                let fine = !over && later(session.start);
                over = session.end.is_none();
                fine && session.end.is_none_or(|(at, _)| later(at))
            })
        };
        let fits = !lines.iter().all(Vec::is_empty) && u32::try_from(lines.len()).is_ok();
        (fits && lines.iter().all(proper)).then_some(ChurnTrace { lines })
    }

    /// The trace with these events; `None`: they break a rule of [`ChurnTrace`].
    pub fn of_schedule(schedule: &ChurnSchedule) -> Option<ChurnTrace> {
        let mut lines = vec![Vec::new(); schedule.nodes() as usize];
        for event in schedule.events() {
            let sessions = &mut lines[event.node as usize - 1];
            match event.action {
                NodeAction::Start | NodeAction::Online => {
                    sessions.push(NodeSession { start: event.at, end: None })
                }
                NodeAction::Stop => sessions.last_mut()?.end = Some((event.at, LeaveMode::Crash)),
                NodeAction::Leave => sessions.last_mut()?.end = Some((event.at, LeaveMode::Graceful)),
                NodeAction::Offline | NodeAction::Vanish => {
                    sessions.last_mut()?.end = Some((event.at, LeaveMode::Offline));
                }
            }
        }
        ChurnTrace::new(lines)
    }

    /// Refuses the text of a trace if it has too many nodes, without storing any of them.
    pub fn check_nodes(text: &str, max_nodes: u32) -> Result<(), SourceError> {
        let mut nodes = 0;
        for (number, line) in (1..).zip(lines_without_comments(text)) {
            let line = line?;
            if line.bytes().any(|byte| byte.is_ascii_digit()) || line.contains(NEVER) {
                nodes += 1;
            }
            if nodes > max_nodes {
                let message = format!("the trace has more than {max_nodes} nodes");
                return Err(SourceError::at(number, &line, 0, line.len(), message));
            }
        }
        Ok(())
    }

    /// Parses a trace. Empty lines and comments (`#`, `//`, `/* */`) are skipped.
    pub fn parse(text: &str) -> Result<ChurnTrace, SourceError> {
        ChurnTrace::parse_with(text, |line| line.split_whitespace().collect())
    }

    /// Parses a trace whose times `split` finds in each line without its comments.
    pub fn parse_with(
        text: &str,
        mut split: impl FnMut(&str) -> Vec<&str>,
    ) -> Result<ChurnTrace, SourceError> {
        let mut lines = Vec::new();
        for ((number, original), line) in (1..).zip(text.lines()).zip(&without_comments(text)?) {
            match split(line) {
                words if words.is_empty() => {}
                words if words == [NEVER] => lines.push(Vec::new()),
                words => lines.push(parse_line(number, original, line, words)?),
            }
        }
        if lines.iter().all(Vec::is_empty) {
            let (number, text) = (1..).zip(text.lines()).last().unwrap_or((1, ""));
            return Err(SourceError::at(
                number,
                text,
                text.len(),
                text.len(),
                "a trace needs at least one node that starts",
            ));
        }
        Ok(ChurnTrace { lines })
    }

    /// The sessions of each node, in the order of the nodes.
    pub fn lines(&self) -> &[Vec<NodeSession>] {
        &self.lines
    }

    /// Number of nodes.
    pub fn nodes(&self) -> u32 {
        self.lines.len() as u32
    }

    /// Returns the starts and stops in the order of time.
    pub fn schedule(&self) -> ChurnSchedule {
        ChurnSchedule::of(self)
    }

    /// Time of the last event.
    pub fn end(&self) -> Duration {
        let last = |sessions: &Vec<NodeSession>| {
            sessions.last().map(|session| session.end.map_or(session.start, |(at, _)| at))
        };
        self.lines.iter().filter_map(last).max().unwrap_or_default()
    }

    /// Number of live nodes at a time. A node that stops at this time does not count.
    pub fn population(&self, at: Duration) -> u32 {
        let there =
            |session: &NodeSession| session.start <= at && session.end.is_none_or(|(end, _)| end > at);
        self.lines.iter().filter(|sessions| sessions.iter().any(there)).count() as u32
    }
}

impl fmt::Display for ChurnTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for sessions in &self.lines {
            if sessions.is_empty() {
                f.write_str(NEVER)?;
            }
            for (index, session) in sessions.iter().enumerate() {
                let space = if index == 0 { "" } else { " " };
                write!(f, "{space}{}", seconds_text(session.start))?;
                if let Some((at, leave)) = session.end {
                    let mark = match leave {
                        LeaveMode::Crash => "",
                        LeaveMode::Graceful => "g",
                        LeaveMode::Offline => "o",
                    };
                    write!(f, " {}{mark}", seconds_text(at))?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

fn parse_line(
    number: u32,
    original: &str,
    line: &str,
    words: Vec<&str>,
) -> Result<Vec<NodeSession>, SourceError> {
    let mut sessions: Vec<NodeSession> = Vec::new();
    let mut previous: Option<(Duration, &str)> = None;
    for word in words {
        let from = word.as_ptr() as usize - line.as_ptr() as usize;
        let wrong = |message: String| SourceError::at(number, original, from, from + word.len(), message);
        let open = sessions.last_mut().filter(|session| session.end.is_none());
        let (digits, leave) = match (word.strip_suffix('g'), word.strip_suffix('o')) {
            (Some(digits), _) => (digits, LeaveMode::Graceful),
            (_, Some(digits)) => (digits, LeaveMode::Offline),
            _ => (word, LeaveMode::Crash),
        };
        let at = read_seconds(digits).map_err(|why| wrong(format!("`{word}` {why}")))?;
        if let Some((before, text)) = previous.filter(|(before, _)| *before >= at) {
            let relation = if before == at { "again" } else { "after" };
            return Err(wrong(format!(
                "`{word}` comes {relation} `{text}`: a node's times must be strictly increasing"
            )));
        }
        match open {
            Some(session) => session.end = Some((at, leave)),
            None if leave != LeaveMode::Crash => {
                return Err(wrong(format!(
                    "`{word}` is a start, and only a stop can be graceful or offline"
                )));
            }
            None => sessions.push(NodeSession { start: at, end: None }),
        }
        previous = Some((at, word));
    }
    Ok(sessions)
}

const TOO_LATE: &str = "is later than a trace may go, 1000000000 seconds";

/// Parses a time of a trace.
fn read_seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = exact_seconds(text)?;
    let fits = seconds.as_secs() <= MAX_TIME.as_secs();
    if fits { Ok(seconds) } else { Err(TOO_LATE) }
}

/// Parses `100`, `0.25`, `0,25` or `5e-05`, rounded to microseconds.
pub fn exact_seconds(text: &str) -> Result<Duration, &'static str> {
    const WRONG: &str = "is not a time in seconds such as 100 or 0.25";
    // Python writes small numbers with an exponent, and R writes 100000 as 1e+05.
    if let Some((number, exponent)) = text.split_once(['e', 'E'])
        && number.starts_with(|c: char| c.is_ascii_digit())
        && !exponent.is_empty()
    {
        let seconds: f64 = text.replacen(',', ".", 1).parse().map_err(|_| WRONG)?;
        let micros = (seconds * 1e6).round();
        return if micros < 1e18 { Ok(Duration::from_micros(micros as u64)) } else { Err(TOO_LATE) };
    }
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(whole) || !digits(fraction) {
        return Err(WRONG);
    }
    let seconds = whole.parse::<u64>().ok().filter(|seconds| *seconds < u64::MAX / 2);
    let seconds = seconds.ok_or(TOO_LATE)?;
    let padded = format!("{fraction:0<7}");
    let tenths_of_micros: u64 = padded[..7].parse().map_err(|_| WRONG)?;
    Ok(Duration::from_secs(seconds) + Duration::from_micros((tenths_of_micros + 5) / 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &str =
        "0 100 120 200     # up at 0, down at 100, up 120..200\n\n50                # joins\n0 7.5g\n";

    #[test]
    fn written_form_is_stable() {
        let trace = ChurnTrace::parse(MANUAL).unwrap();
        assert_eq!(trace.to_string(), "0 100 120 200\n50\n0 7.5g\n");
        assert_eq!((trace.nodes(), trace.end()), (3, Duration::from_secs(200)));
        let schedule = trace.schedule();
        assert_eq!(
            serde_json::to_string(&schedule).unwrap(),
            concat!(
                r#"{"nodes":3,"events":[{"at_us":0,"action":"start","node":1},"#,
                r#"{"at_us":0,"action":"start","node":3},{"at_us":7500000,"action":"leave","node":3},"#,
                r#"{"at_us":50000000,"action":"start","node":2},{"at_us":100000000,"action":"stop","node":1},"#,
                r#"{"at_us":120000000,"action":"start","node":1},{"at_us":200000000,"action":"stop","node":1}]}"#
            )
        );
        let again: ChurnSchedule = serde_json::from_str(&serde_json::to_string(&schedule).unwrap()).unwrap();
        assert_eq!(again, schedule);
    }

    #[test]
    fn an_offline_node_continues_unless_it_never_returns() {
        use NodeAction::{Offline, Online, Start, Stop, Vanish};
        let text = "0 1o 2 3 4 5o\n";
        let trace = ChurnTrace::parse(text).unwrap();
        let schedule = trace.schedule();
        let actions = Vec::from_iter(schedule.events().iter().map(|event| event.action));
        assert_eq!(actions, [Start, Offline, Online, Stop, Start, Vanish]);
        assert!(schedule.ends_empty());
        assert_eq!(ChurnTrace::of_schedule(&schedule).unwrap().to_string(), text);
    }

    #[test]
    fn times_are_rounded_to_microseconds() {
        let trace = ChurnTrace::parse("7.21455320547546 194.0078139\n5.1e-05 0.9999999\n").unwrap();
        assert_eq!(trace.to_string(), "7.214553 194.007814\n0.000051 1\n");
    }

    #[test]
    fn only_the_lines_of_nodes_count_towards_a_limit() {
        let text = "sep=;\n0;5\n\n# 1\n;;\nnever\n/*\n2\n*/ 3\n";
        assert_eq!(ChurnTrace::check_nodes(text, 3), Ok(()));
        assert_eq!(ChurnTrace::check_nodes(text, 2).unwrap_err().line, 9);
    }

    #[test]
    fn population_counts_live_nodes() {
        let trace = ChurnTrace::parse(MANUAL).unwrap();
        let at = |seconds: u64| trace.population(Duration::from_secs(seconds));
        assert_eq!([at(0), at(7), at(8), at(50), at(100), at(120), at(200)], [2, 2, 1, 2, 1, 2, 1]);
    }

    #[test]
    fn errors_name_their_place() {
        for (text, line, column, part) in [
            ("0 10\n# x\n5 3", 3, 3, "`3` comes after `5`"),
            ("0 10 10", 1, 6, "`10` comes again `10`"),
            ("0 ten", 1, 3, "`ten` is not a time"),
            ("-1", 1, 1, "`-1` is not a time"),
            ("0 1e", 1, 3, "is not a time"),
            ("0 .5", 1, 3, "is not a time"),
            ("5g", 1, 1, "only a stop can be graceful"),
            ("0.1234564 0.1234561", 1, 11, "comes again"),
            ("1000000001", 1, 1, "later than a trace may go"),
            ("99999999999999999999999", 1, 1, "later than"),
            ("/* é */ 5 x", 1, 11, "`x` is not"),
            ("\n# nothing\n", 2, 10, "at least one node"),
            ("", 1, 1, "at least one node"),
        ] {
            let error = ChurnTrace::parse(text).unwrap_err();
            assert_eq!((error.line, error.column), (line, column), "{text}: {error}");
            assert!(error.message.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn stops_come_first_at_an_instant() {
        let schedule = ChurnTrace::parse("0 10\n10 20\n0 10g").unwrap().schedule();
        let order: Vec<_> = schedule.events()[2..5].iter().map(|event| (event.action, event.node)).collect();
        assert_eq!(order, [(NodeAction::Stop, 1), (NodeAction::Leave, 3), (NodeAction::Start, 2)]);
    }

    use super::super::NodeAction;

    #[test]
    fn sessions_are_checked() {
        let s = Duration::from_secs;
        let session = |start, end: Option<u64>| NodeSession {
            start: s(start),
            end: end.map(|at| (s(at), LeaveMode::Crash)),
        };
        assert!(ChurnTrace::new(vec![vec![session(0, Some(1)), session(2, None)]]).is_some());
        for bad in [
            vec![],
            vec![vec![]],
            vec![vec![session(1, Some(1))]],
            vec![vec![session(0, None), session(2, None)]],
            vec![vec![session(0, Some(3)), session(3, None)]],
            vec![vec![NodeSession { start: Duration::from_nanos(1), end: None }]],
        ] {
            assert!(ChurnTrace::new(bad.clone()).is_none(), "{bad:?}");
        }
    }
}
