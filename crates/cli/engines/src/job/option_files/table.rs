//! A job's options as TOML. Keys are at the top, or in the tables of their fields in a submission: `[limits]`, `[filters]`,
//! `[filters.near]`, `[environment]`.

use splay_common::failure::Failure;
use toml::de::{DeTable, DeValue};

use super::{OptionFile, Value};

impl OptionFile<'_> {
    pub fn read_toml(&mut self, text: &str) -> Result<(), Failure> {
        let table = DeTable::parse(text).map_err(|error| {
            let line = error.span().map_or(1, |span| line_of(text, span.start));
            self.error(line, error.message().lines().next().unwrap_or("not TOML"))
        })?;
        self.read_table(text, table.get_ref(), "")
    }

    fn read_table(&mut self, text: &str, table: &DeTable<'_>, within: &str) -> Result<(), Failure> {
        for (key, value) in table {
            let line = line_of(text, key.span().start);
            match (within, key.get_ref().as_ref(), value.get_ref()) {
                ("", "environment" | "env", DeValue::Table(variables)) => {
                    let mut items = Vec::new();
                    for (name, value) in variables {
                        let name = name.get_ref();
                        let problem = || self.error(line, format!("`environment.{name}` is not one value"));
                        items.push(format!("{name}={}", text_of(value.get_ref()).ok_or_else(problem)?));
                    }
                    self.set(line, "environment", Value::List(items))?;
                }
                ("", name @ ("limits" | "filters"), DeValue::Table(inner))
                | ("filters" | "", name @ "near", DeValue::Table(inner)) => {
                    self.read_table(text, inner, name)?
                }
                (_, name, DeValue::Table(_)) => {
                    return Err(self.error(line, format!("unknown table `{name}`")));
                }
                (_, name, DeValue::Array(items)) => {
                    let list = items.iter().map(|item| text_of(item.get_ref())).collect::<Option<_>>();
                    let problem = || self.error(line, format!("`{name}`: an item is a list or a table"));
                    let list = list.ok_or_else(problem)?;
                    self.set(line, name, Value::List(list))?;
                }
                (_, name, single) => {
                    self.set(line, name, Value::Text(text_of(single).expect("neither a list nor a table")))?;
                }
            }
        }
        Ok(())
    }
}

fn line_of(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1
}

/// The spelling of a value that is neither a list nor a table.
fn text_of(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Float(number) => Some(number.to_string()),
        DeValue::Boolean(truth) => Some(truth.to_string()),
        DeValue::Datetime(time) => Some(time.to_string()),
        DeValue::Array(_) | DeValue::Table(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use splay_protocol::submission::Submission;

    fn read(text: &str) -> Result<Submission, String> {
        super::super::submission_of(|file| file.read_toml(text))
    }

    #[test]
    fn keys_at_the_top_and_in_their_tables() {
        let text = "instances = 1_000\nfactor = 1.5\nstrict = true\nmax_memory_bytes = \"8MiB\"\n\
                    arguments = [\"a b\", 3]\nscheduled_at = 2126-03-01T18:30:00Z\n\
                    [filters]\nlabels = [\"rack=3\", \"gpu\"]\nmax_load = 2\nnear = {latitude = 47, longitude = 7, distance = 500}\n\
                    [limits]\nports = 2\n[environment]\nMODE = \"fast\"\nN = 3\n";
        let asked = read(text).unwrap();
        assert_eq!((asked.instances, asked.factor, asked.strict), (1000, 1.5, true));
        assert_eq!((asked.limits.max_memory_bytes, asked.limits.ports), (8 << 20, 2));
        assert_eq!(asked.arguments, ["a b", "3"]);
        assert_eq!(asked.scheduled_at, Some(4_928_063_400.0));
        assert_eq!((asked.filters.labels.len(), asked.filters.max_load), (2, Some(2.0)));
        assert_eq!(asked.filters.near.map(|near| near.distance), Some(500.0));
        assert_eq!((asked.environment["MODE"].as_str(), asked.environment["N"].as_str()), ("fast", "3"));
    }

    #[test]
    fn a_submission_written_as_toml_is_read_back() {
        let mut asked =
            Submission { instances: 12, seed: Some(7), name: "x".into(), ..Submission::default() };
        asked.filters.countries = vec!["ch".into()];
        asked.limits.max_sockets = 5;
        asked.environment.insert("A".into(), "b=c".into());
        assert_eq!(read(&toml::to_string(&asked).unwrap()).unwrap(), asked);
    }

    #[test]
    fn mistakes_name_line_and_key() {
        let wrong = |text: &str| read(text).unwrap_err();
        assert_eq!(wrong("\ninstance = 3"), "2: unknown key `instance` (did you mean `instances`?)");
        assert_eq!(
            wrong("[limits]\n\nmax_sokets = 3"),
            "3: unknown key `max_sokets` (did you mean `max_sockets`?)"
        );
        assert_eq!(wrong("instances = [1]"), "1: `instances`: takes one value, not a list");
        assert_eq!(wrong("strict = 7"), "1: `strict`: `7` is neither true nor false");
        assert_eq!(wrong("[wishes]\na = 1"), "1: unknown table `wishes`");
        assert!(wrong("x = = 3").starts_with("1: "));
        assert_eq!(
            wrong("latitude = 3"),
            "`latitude`, `longitude` and `distance` go together: `longitude` is missing"
        );
    }

    #[test]
    fn the_slice_can_be_given_as_in_a_submission() {
        assert_eq!(read("[limits]\nslice_milliseconds = 1900").unwrap().limits.slice_milliseconds, 1900);
    }

    #[test]
    fn every_field_has_a_key() {
        let asked = serde_json::to_value(Submission::default()).unwrap();
        let mut names: Vec<String> = Vec::new();
        for (name, value) in asked.as_object().unwrap() {
            match (name.as_str(), value.as_object()) {
                ("limits" | "filters", Some(inner)) => names.extend(inner.keys().cloned()),
                _ => names.push(name.clone()),
            }
        }
        let direct = ["near", "udp_drop_per_million", "slice_milliseconds"];
        for name in names.iter().filter(|name| !direct.contains(&name.as_str())) {
            assert!(super::super::keys().iter().any(|(key, _)| key == name), "{name}");
        }
    }
}
