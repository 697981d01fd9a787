//! Reads a job's options from the [reservation header](crate::input::header) of its program.

use splay_common::failure::Failure;

use super::{OptionFile, Value};
use crate::input::header::{Entry, entries};

impl OptionFile<'_> {
    /// Reads the options in a program's header. It needn't have one.
    pub fn read_header(&mut self, source: &[u8]) -> Result<(), Failure> {
        for Entry { line, key, value } in
            entries(source).map_err(|(line, message)| self.error(line, message))?
        {
            self.set(line, key, Value::Words(value.to_owned()))?;
        }
        Ok(())
    }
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
        assert_eq!(read("print(1)").unwrap(), Submission { name: "x".into(), ..Submission::default() });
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
        assert!(wrong("latency 20").starts_with("2: ") && wrong("slice off").starts_with("2: `slice`: "));
        assert_eq!(wrong("factor 11"), "2: `factor`: must be from 1 to 10");
        let open = read("x\n-- BEGIN SPLAY RESSOURCES RESERVATION\n").unwrap_err();
        assert_eq!(open, "2: the reservation header has no line `END SPLAY RESSOURCES RESERVATION`");
    }
}
