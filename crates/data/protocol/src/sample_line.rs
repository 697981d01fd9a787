//! A sample of `splay.measure` as a line of a job's log: `measured NAME VALUE KEY`. splayd writes it for people. It is read back
//! only from releases that have no [typed reports](crate::job_reports).

use std::fmt;

const PREFIX: &str = "measured ";

/// A sample. A name or a key that would not survive as plain text is a JSON string in the line.
#[derive(Debug, Clone, PartialEq)]
pub struct SampleLine {
    /// Name of the measure.
    pub name: String,
    /// A finite number.
    pub value: f64,
    /// May be empty.
    pub key: String,
}

impl SampleLine {
    /// Whether a line that a program has printed reads as a sample.
    pub fn resembles(line: &[u8]) -> bool {
        line.starts_with(PREFIX.as_bytes()) && SampleLine::parse(&String::from_utf8_lossy(line)).is_some()
    }

    /// Returns `None` if the line is no sample.
    pub fn parse(line: &str) -> Option<SampleLine> {
        let text = line.strip_prefix(PREFIX)?;
        let (name, rest) = match split_quoted(text) {
            Some((name, rest)) => (name, rest.strip_prefix(' ')?),
            None => text.split_once(' ').map(|(name, rest)| (name.to_owned(), rest))?,
        };
        let (value, key) = rest.split_once(' ').unwrap_or((rest, ""));
        let value = value.parse().ok().filter(|value: &f64| value.is_finite())?;
        let key = match split_quoted(key) {
            Some((key, "")) => key,
            _ => key.to_owned(),
        };
        Some(SampleLine { name, value, key })
    }
}

/// Splits a text after the JSON string with which it begins.
fn split_quoted(text: &str) -> Option<(String, &str)> {
    text.strip_prefix('"')?;
    let mut strings = serde_json::Deserializer::from_str(text).into_iter();
    let string = strings.next()?.ok()?;
    Some((string, &text[strings.byte_offset()..]))
}

impl fmt::Display for SampleLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let written = |text: &str, is_ambiguous: bool| {
            let needs_quotes = is_ambiguous || text.starts_with('"') || text.contains(char::is_control);
            if needs_quotes { serde_json::Value::from(text).to_string() } else { text.to_owned() }
        };
        write!(f, "{PREFIX}{} {}", written(&self.name, self.name.contains(' ')), self.value)?;
        if !self.key.is_empty() {
            write!(f, " {}", written(&self.key, self.key.trim() != self.key))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_survive_their_lines() {
        for (name, key, line) in [
            ("hops", "", "measured hops 2.5"),
            ("hops", "a key", "measured hops 2.5 a key"),
            ("round 3", "", r#"measured "round 3" 2.5"#),
            ("\"a\"", "two\nlines", r#"measured "\"a\"" 2.5 "two\nlines""#),
            ("hops", "end ", r#"measured hops 2.5 "end ""#),
        ] {
            let sample = SampleLine { name: name.to_owned(), value: 2.5, key: key.to_owned() };
            assert_eq!(sample.to_string(), line);
            assert_eq!(SampleLine::parse(line), Some(sample));
        }
        for printed in ["measured 3 hops", "measured hops", "measured hops nan", "hops 3"] {
            assert_eq!(SampleLine::parse(printed), None, "{printed}");
        }
    }
}
