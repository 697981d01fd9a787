//! Formats entries of a recording, and packets.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use splay_simulator::dissect::payload::{address, call, cut, whole_payload};
use splay_simulator::recording::{Entry, EntryKind, PacketNote, hash};
use splay_simulator::simulation::position;

use super::notable::{Message, notable};

/// Formats an entry as a line: `    12.345678 [ 3] sends 10.0.0.3:20000 > 10.0.0.1:20000 {...}`. Long ones are cut.
pub fn format_entry(entry: &Entry) -> String {
    cut(&format_whole_entry(entry))
}

/// Like [`format_entry`], but names nodes by their numbers, as hunts do: `datagram 3 > 1 {...}`. It's for people, whereas
/// scripts read the addresses in `splay replay --list`.
pub fn format_event(entry: &Entry) -> String {
    cut(&line(entry, &what(entry, node_name)))
}

/// The number of the node with this address, or else the address itself.
pub fn node_name(address: SocketAddr) -> String {
    match position(address.ip()) {
        0 => address.to_string(),
        node => node.to_string(),
    }
}

/// Formats an entry with all of its bytes.
pub fn format_whole_entry(entry: &Entry) -> String {
    line(entry, &what(entry, |address| address.to_string()))
}

/// Formats the note about the packet with this number.
pub fn format_packet_note(entry: &Entry, number: u64) -> String {
    let Some(PacketNote { to, delay, cause_distance }) = PacketNote::decode(&entry.bytes) else {
        return format_whole_entry(entry);
    };
    let arrival = |delay: u64| format!("arrives at {:.6}", entry.at.saturating_add(delay) as f64 / 1e9);
    let mut text = format!("packet   {number} to {to} {}", delay.map_or("is lost".to_owned(), arrival));
    if cause_distance > 0 {
        text += &format!(", because of packet {}", number.saturating_sub(cause_distance));
    }
    line(entry, &text)
}

fn line(entry: &Entry, text: &str) -> String {
    let who = match entry.instance {
        0 => "[  -]".to_owned(),
        instance => format!("[{instance:3}]"),
    };
    format!("{:13.6} {who} {text}", entry.at as f64 / 1e9)
}

/// Returns up to `most` entries that may explain a violation: messages of the instances that it concerns, and
/// what is neither a message nor a random number.
pub fn notable_entries<'a>(entries: &'a [Entry], concerned: &[u32], most: usize) -> Vec<&'a Entry> {
    let (mut sent, mut messages, mut chosen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (index, entry) in entries.iter().enumerate() {
        match EntryKind::from_number(entry.kind) {
            Some(EntryKind::Datagram | EntryKind::Stream) => {
                let (to, bytes) = address(address(&entry.bytes).1);
                let payload = hash(bytes);
                let to = to.map_or(0, |to| position(to.ip()));
                sent.push(index);
                messages.push(Message { from: entry.instance, to, call: call(bytes), payload });
            }
            Some(EntryKind::Random | EntryKind::Connection | EntryKind::Name) => {}
            _ => drop(chosen.insert(index)),
        }
    }
    chosen.extend(notable(&messages, concerned, most).into_iter().map(|index| sent[index]));
    let first = chosen.len().saturating_sub(most);
    chosen.into_iter().skip(first).map(|index| &entries[index]).collect()
}

fn what(entry: &Entry, name: fn(SocketAddr) -> String) -> String {
    let bytes = &entry.bytes[..];
    match EntryKind::from_number(entry.kind) {
        Some(EntryKind::Started) => "started".to_owned(),
        Some(EntryKind::Output) => {
            let (stream, line) = bytes.split_first().unwrap_or((&1, b""));
            let stream = if *stream == 2 { "err" } else { "out" };
            format!("{stream}      {}", String::from_utf8_lossy(line))
        }
        Some(EntryKind::ThreadDied) => format!("thread died: {}", first_line(bytes)),
        Some(EntryKind::Ended) => format!("ended    {}", first_line(bytes)),
        Some(EntryKind::Datagram) => sent("datagram", bytes, name),
        Some(EntryKind::Stream) => sent("stream  ", bytes, name),
        Some(EntryKind::Connection) => {
            let (which, rest) = bytes.split_first().unwrap_or((&b'?', b""));
            let which = match which {
                b'c' => "connects",
                b'e' => "ends    ",
                _ => "connection",
            };
            sent(which, rest, name)
        }
        Some(EntryKind::Random) => format!("random   {}", hex::encode(bytes)),
        Some(EntryKind::Name) => format!("asks for the address of {}", String::from_utf8_lossy(bytes)),
        Some(EntryKind::Fault) => format!("fault    {}", first_line(bytes)),
        Some(EntryKind::Sample) => {
            let (value, text) = bytes.split_first_chunk().unwrap_or((&[0; 8], b""));
            let text = String::from_utf8_lossy(text);
            let (name, key) = text.split_once('\0').unwrap_or((&text, ""));
            format!("measured {name} {} {key}", f64::from_le_bytes(*value)).trim_end().to_owned()
        }
        Some(EntryKind::Drawn) => format!("different results from math.random ({})", hex::encode(bytes)),
        Some(EntryKind::State) => format!("state    {}", String::from_utf8_lossy(bytes)),
        Some(EntryKind::Packet) | None => format!("kind {} ({} bytes)", entry.kind, bytes.len()),
    }
}

fn first_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).lines().next().unwrap_or_default().to_owned()
}

fn sent(what: &str, bytes: &[u8], name: fn(SocketAddr) -> String) -> String {
    let (from, rest) = address(bytes);
    let (to, payload) = address(rest);
    let show = |address: Option<SocketAddr>| address.map_or("?".to_owned(), name);
    let payload = if payload.is_empty() { String::new() } else { format!(" {}", whole_payload(payload)) };
    format!("{what} {} > {}{payload}", show(from), show(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_lines() {
        let entry = |kind: EntryKind, bytes: &[u8]| Entry {
            at: 1_500_000,
            kind: kind as u8,
            instance: 7,
            bytes: bytes.to_vec(),
        };
        assert_eq!(
            format_entry(&entry(EntryKind::Output, b"\x01hello")),
            "     0.001500 [  7] out      hello"
        );
        let datagram = b"\x04\x0a\x00\x00\x01\x4e\x20\x04\x0a\x00\x00\x02\x4e\x21li1ee";
        assert_eq!(
            format_entry(&entry(EntryKind::Datagram, datagram)),
            "     0.001500 [  7] datagram 10.0.0.1:20000 > 10.0.0.2:20001 {1}"
        );
        assert_eq!(
            format_event(&entry(EntryKind::Datagram, datagram)),
            "     0.001500 [  7] datagram 1 > 2 {1}"
        );
        // An incomplete entry is formatted as far as possible.
        assert!(format_entry(&entry(EntryKind::Datagram, b"\x04\x0a")).contains("? > ?"));
        let unknown = Entry { at: 0, kind: 99, instance: 0, bytes: vec![1, 2] };
        assert_eq!(format_entry(&unknown), "     0.000000 [  -] kind 99 (2 bytes)");
    }
}
