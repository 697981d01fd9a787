//! The reservation header of a program: a comment with submission options.
//!
//! ```lua
//! --[[
//! BEGIN SPLAY RESSOURCES RESERVATION
//! nb_splayds 20
//! max_mem 8388608
//! END SPLAY RESSOURCES RESERVATION
//! --]]
//! ```

use splay_common::failure::Failure;

use super::{OptionFile, Value};

/// Programs use both spellings.
const NAMES: [&str; 2] = ["SPLAY RESSOURCES RESERVATION", "SPLAY RESOURCES RESERVATION"];

impl OptionFile<'_> {
    /// Reads the options in a program's header. It needn't have one.
    pub fn read_header(&mut self, source: &[u8]) -> Result<(), Failure> {
        let mut open = None;
        for (index, bytes) in source.split(|&byte| byte == b'\n').enumerate() {
            let line = index + 1;
            let is = |what: &str| NAMES.iter().any(|name| contains(bytes, &format!("{what} {name}")));
            let Some(begun) = open else {
                if is("BEGIN") {
                    open = Some(line);
                }
                continue;
            };
            if is("END") {
                open = None;
                continue;
            }
            if is("BEGIN") {
                let message = format!("the reservation header of line {begun} has no END line");
                return Err(self.error(line, message));
            }
            let text = std::str::from_utf8(bytes)
                .map_err(|_| self.error(line, "a line of the reservation header is not UTF-8"))?;
            let text = text.trim().trim_start_matches('-').trim();
            if text.is_empty() || text.starts_with('#') {
                continue;
            }
            let (key, value) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
            let value = value.trim();
            let value = value.strip_prefix('=').map_or(value, str::trim);
            let value = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value);
            self.set(line, key, Value::Words(value.to_owned()))?;
        }
        match open {
            Some(line) => {
                let message = format!("the reservation header has no line `END {}`", NAMES[0]);
                Err(self.error(line, message))
            }
            None => Ok(()),
        }
    }
}

fn contains(line: &[u8], text: &str) -> bool {
    line.windows(text.len()).any(|window| window == text.as_bytes())
}

#[cfg(test)]
mod tests {
    use splay_model::{Limits, ListType};
    use splay_protocol::submission::Submission;

    fn read(text: &str) -> Result<Submission, String> {
        super::super::submission_of(|file| file.read_header(text.as_bytes()))
    }

    #[test]
    fn old_headers_are_read() {
        let text = "require 'splay.base'\n--[[\nBEGIN SPLAY RESSOURCES RESERVATION\n\nnb_splayds 20\n\
                    max_mem 8388608\nnetwork_nb_ports 3\nhostmasks 10.*|*.ch\nlocalization eu\nlist_type RANDOM\n\
                    udp_drop_ratio 0.25\nbits 64\nEND SPLAY RESSOURCES RESERVATION\n--]]\nnb_splayds = 3\n";
        let asked = read(text).unwrap();
        assert_eq!((asked.instances, asked.list_type), (20, ListType::Random));
        let limits = Limits {
            max_memory_bytes: 8 << 20,
            ports: 3,
            udp_drop_per_million: 250_000,
            ..Limits::default()
        };
        assert_eq!(asked.limits, limits);
        assert_eq!(
            (asked.filters.hosts, asked.filters.countries),
            (vec!["10.*".into(), "*.ch".into()], vec!["europe".into()])
        );
    }

    #[test]
    fn comments_of_one_line_and_the_other_spelling() {
        let text = "-- BEGIN SPLAY RESOURCES RESERVATION\r\n-- instances 7\r\n--   max_time 2m\r\n-- # why\r\n\
                    --\r\n-- arguments a b\r\n-- END SPLAY RESOURCES RESERVATION\r\n";
        let asked = read(text).unwrap();
        assert_eq!((asked.instances, asked.max_time), (7, 120.0));
        assert_eq!(asked.arguments, ["a", "b"]);
    }

    #[test]
    fn a_program_without_a_header_has_the_defaults() {
        assert_eq!(read("print(1)").unwrap(), Submission::default());
    }

    #[test]
    fn mistakes_name_line_and_key() {
        let wrong = |body: &str| {
            read(&format!(
                "--[[ BEGIN SPLAY RESSOURCES RESERVATION\n{body}\nEND SPLAY RESSOURCES RESERVATION ]]"
            ))
            .unwrap_err()
        };
        assert_eq!(
            wrong("max_time 10\nnb_spalyds 3"),
            "3: unknown key `nb_spalyds` (did you mean `nb_splayds`?)"
        );
        assert_eq!(wrong("flavour x"), "2: unknown key `flavour`");
        assert_eq!(wrong("nb_splayds many"), "2: `nb_splayds`: `many` is not a whole number");
        assert_eq!(wrong("nb_splayds 0"), "2: `nb_splayds`: must be at least 1");
        assert_eq!(wrong("nb_splayds"), "2: `nb_splayds`: has no value");
        assert_eq!(wrong("network_nb_ports 70000"), "2: `network_nb_ports`: 70000 is too large");
        assert_eq!(wrong("factor 11"), "2: `factor`: must be from 1 to 10");
        let open = read("x\n-- BEGIN SPLAY RESSOURCES RESERVATION\n").unwrap_err();
        assert_eq!(open, "2: the reservation header has no line `END SPLAY RESSOURCES RESERVATION`");
    }
}
