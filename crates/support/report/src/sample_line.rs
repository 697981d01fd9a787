//! A sample of `splay.measure` as a line: `measured NAME VALUE KEY`. splayd writes it to a job's log for people to read, and
//! `splay lua` prints it.

use std::fmt;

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

impl fmt::Display for SampleLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let written = |text: &str, is_ambiguous: bool| {
            let needs_quotes = is_ambiguous || text.starts_with('"') || text.contains(char::is_control);
            if needs_quotes { serde_json::Value::from(text).to_string() } else { text.to_owned() }
        };
        write!(f, "measured {} {}", written(&self.name, self.name.contains(' ')), self.value)?;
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
    fn ambiguous_names_and_keys_are_quoted() {
        for (name, key, line) in [
            ("hops", "", "measured hops 2.5"),
            ("hops", "a key", "measured hops 2.5 a key"),
            ("round 3", "", r#"measured "round 3" 2.5"#),
            ("\"a\"", "two\nlines", r#"measured "\"a\"" 2.5 "two\nlines""#),
            ("hops", "end ", r#"measured hops 2.5 "end ""#),
        ] {
            let sample = SampleLine { name: name.to_owned(), value: 2.5, key: key.to_owned() };
            assert_eq!(sample.to_string(), line);
        }
    }
}
