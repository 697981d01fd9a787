//! Splits the reservation header of a program into keys and values. The header is a comment with submission options.
//!
//! ```lua
//! --[[
//! BEGIN SPLAY RESSOURCES RESERVATION
//! nb_splayds 20
//! max_mem 8388608
//! END SPLAY RESSOURCES RESERVATION
//! --]]
//! ```

/// Programs use both spellings.
const NAMES: [&str; 2] = ["SPLAY RESSOURCES RESERVATION", "SPLAY RESOURCES RESERVATION"];

/// Keys of the original SPLAY, each with today's name.
pub const OLD_KEYS: &[(&str, &str)] = &[
    ("nb_splayds", "instances"),
    ("args", "arguments"),
    ("env", "environment"),
    ("scheduler_description", "churn"),
    ("network_nb_ports", "ports"),
    ("splayds_as_job", "same_nodes_as"),
    ("hostmasks", "hosts"),
    ("localization", "countries"),
    ("max_mem", "max_memory_bytes"),
    ("disk_max_size", "max_disk_bytes"),
    ("disk_max_files", "max_files"),
    ("disk_max_file_descriptors", "max_file_descriptors"),
    ("network_max_send", "max_send_bytes"),
    ("network_max_receive", "max_receive_bytes"),
    ("network_max_sockets", "max_sockets"),
];

pub struct Entry<'a> {
    pub line: usize,
    pub key: &'a str,
    pub value: &'a str,
}

/// A program needn't have a header. An error comes with its line.
pub fn entries(source: &[u8]) -> Result<Vec<Entry<'_>>, (usize, String)> {
    let (mut entries, mut open) = (Vec::new(), None);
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
            return Err((line, message));
        }
        let text = std::str::from_utf8(bytes)
            .map_err(|_| (line, "a line of the reservation header is not UTF-8".to_owned()))?;
        let text = text.trim().trim_start_matches('-').trim();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let (key, value) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let value = value.trim();
        let value = value.strip_prefix('=').map_or(value, str::trim);
        let value = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value);
        entries.push(Entry { line, key, value });
    }
    match open {
        Some(line) => {
            let message = format!("the reservation header has no line `END {}`", NAMES[0]);
            Err((line, message))
        }
        None => Ok(entries),
    }
}

/// The number of ports that a header asks for. Only a submission reports mistakes in it, because other commands have always
/// treated it as a comment.
pub fn ports(source: &[u8]) -> Option<u16> {
    let entries = entries(source).ok()?;
    let last = entries.iter().rfind(|entry| ["ports", "network_nb_ports"].contains(&entry.key))?;
    last.value.parse().ok().filter(|&ports| ports > 1)
}

/// The keys with which a header limits an instance's resources, each as it's written and under today's name.
pub fn limits(source: &[u8]) -> Vec<(&str, &'static str)> {
    let limits = || OLD_KEYS.iter().filter(|(_, name)| name.starts_with("max_"));
    let named = |key| limits().find(|(old, name)| [*old, *name].contains(&key)).map(|(_, name)| (key, *name));
    entries(source).unwrap_or_default().iter().filter_map(|entry| named(entry.key)).collect()
}

fn contains(line: &[u8], text: &str) -> bool {
    line.windows(text.len()).any(|window| window == text.as_bytes())
}
