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

use splay_model::Limits;
use splay_model::quantity::{size, size_limit};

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

/// The number of ports that a header asks for. Only a submission reports a mistake in that number.
pub fn ports(source: &[u8]) -> Option<u16> {
    let entries = entries(source).ok()?;
    let last = entries.iter().rfind(|entry| ["ports", "network_nb_ports"].contains(&entry.key))?;
    last.value.parse().ok().filter(|&ports| ports > 1)
}

/// A job's default limits, and those of the header that a local sandbox can apply. An error comes with its line.
pub fn limits(source: &[u8]) -> Result<Limits, (usize, String)> {
    let mut limits = Limits::default();
    for Entry { line, key, value } in entries(source)? {
        let name = OLD_KEYS.iter().find(|(old, _)| *old == key).map_or(key, |(_, name)| name);
        set_limit(&mut limits, name, value).map_err(|problem| (line, format!("`{key}`: {problem}")))?;
    }
    Ok(limits)
}

fn set_limit(limits: &mut Limits, name: &str, value: &str) -> Result<(), String> {
    let whole = || value.parse::<u32>().map_err(|_| format!("`{value}` is not a whole number"));
    match name {
        "max_memory_bytes" => limits.max_memory_bytes = size(value)?,
        "max_disk_bytes" => limits.max_disk_bytes = size_limit(value)?,
        "max_send_bytes" => limits.max_send_bytes = size_limit(value)?,
        "max_receive_bytes" => limits.max_receive_bytes = size_limit(value)?,
        "send_bytes_per_second" => limits.send_bytes_per_second = size_limit(value)?,
        "receive_bytes_per_second" => limits.receive_bytes_per_second = size_limit(value)?,
        "job_send_bytes_per_second" => limits.job_send_bytes_per_second = size_limit(value)?,
        "job_receive_bytes_per_second" => limits.job_receive_bytes_per_second = size_limit(value)?,
        "max_log_bytes" => limits.max_log_bytes = size_limit(value)?,
        "cpu_permille" => limits.cpu_permille = whole()?,
        "max_files" => limits.max_files = whole()?,
        "max_file_descriptors" => limits.max_file_descriptors = whole()?,
        "max_sockets" => limits.max_sockets = whole()?,
        "traffic_threads" => limits.traffic_threads = whole()?,
        "udp_drop_per_million" => limits.udp_drop_per_million = whole()?,
        "udp_drop_ratio" => {
            let ratio = value.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
            limits.udp_drop_per_million = (ratio.ok_or("must be from 0 to 1")? * 1e6).round() as u32;
        }
        _ => {}
    }
    Ok(())
}

fn contains(line: &[u8], text: &str) -> bool {
    line.windows(text.len()).any(|window| window == text.as_bytes())
}
