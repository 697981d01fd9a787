//! Recovers reports from the text that splayds and controllers up to release 0.4.0 have in their place. A program can print the
//! same text, so nothing that a later splayd has told us in typed form comes here. Pure.

use splay_protocol::job_reports::ReportKind;
use splay_protocol::sample_line::SampleLine;
use splay_protocol::session::{Ending, OwnEnd};

/// The report that a log line of this kind stands for; `None`: readers of reports don't need the line.
pub fn report_of(kind: String, text: String) -> Option<ReportKind> {
    let report = match kind.as_str() {
        // places.csv has the sites.
        "system" if text.starts_with("[splayd] at site ") => return None,
        "system" if text.starts_with("[splayd] more than max_log_bytes ") => {
            let why =
                "an instance wrote more than max_log_bytes, and samples may have been among its lost lines";
            Some(ReportKind::Lost { why: why.to_owned() })
        }
        "system" => text
            .strip_prefix("[splayd] warning: ")
            .map(|text| ReportKind::Warning { text: text.to_owned(), departure: None }),
        "err" => violation_in(&text).or_else(|| thread_error_in(&text)),
        "out" => SampleLine::parse(&text).map(|SampleLine { name, value, key }| ReportKind::Sample {
            name,
            value,
            key,
        }),
        _ => None,
    };
    Some(report.unwrap_or(ReportKind::Output { kind, text }))
}

fn violation_in(text: &str) -> Option<ReportKind> {
    let (name, message) = text.strip_prefix("violated: ")?.split_once(": ")?;
    Some(ReportKind::Violated { name: name.to_owned(), message: message.to_owned() })
}

fn thread_error_in(text: &str) -> Option<ReportKind> {
    let (_, message) = text.strip_prefix("[splay.events] E: ")?.split_once(" DIE (error: ")?;
    let message = message.strip_suffix(')').unwrap_or(message).to_owned();
    Some(ReportKind::ThreadDied { error: text.to_owned(), message, cut: false, lives_on: false })
}

/// The values that the `detail` of an instance's end names.
pub fn own_end_of(ending: Ending, detail: &str) -> OwnEnd {
    let exit_code =
        (ending == Ending::ExitCode).then(|| detail.trim_start_matches("exit code ").parse().unwrap_or(1));
    let limit = detail.split(' ').next().filter(|_| ending == Ending::Limit).map(str::to_owned);
    OwnEnd { ending, exit_code, limit }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_an_earlier_splayd_gives_its_reports() {
        let read = |kind: &str, text: &str| report_of(kind.to_owned(), text.to_owned());
        let violated = ReportKind::Violated { name: "safety".into(), message: "two leaders".into() };
        assert_eq!(read("err", "violated: safety: two leaders"), Some(violated));
        let sample = ReportKind::Sample { name: "hops".into(), value: 2.5, key: "a key".into() };
        assert_eq!(read("out", "measured hops 2.5 a key"), Some(sample));
        assert_eq!(
            read("system", "[splayd] warning: slow"),
            Some(ReportKind::Warning { text: "slow".into(), departure: None })
        );
        assert_eq!(read("system", "[splayd] at site 3 of the topology"), None);
        let died = read("err", "[splay.events] E: thread: 1 DIE (error: a.lua:2: boom)");
        assert!(matches!(died, Some(ReportKind::ThreadDied { message, .. }) if message == "a.lua:2: boom"));
        let full = read("system", "[splayd] more than max_log_bytes 9 written: further lines are dropped");
        assert!(matches!(full, Some(ReportKind::Lost { .. })));
        for (kind, text) in
            [("out", "violated: a: b"), ("err", "measured hops 2"), ("out", "[splayd] warning: x")]
        {
            assert_eq!(read(kind, text), Some(ReportKind::Output { kind: kind.into(), text: text.into() }));
        }
        assert_eq!(own_end_of(Ending::ExitCode, "exit code -3").exit_code, Some(-3));
        assert_eq!(
            own_end_of(Ending::Limit, "max_memory_bytes 9: all used").limit.unwrap(),
            "max_memory_bytes"
        );
    }
}
