//! The content of a recording before its compression. Its entries are read, shown, and compared with themselves.

use std::io::Cursor;

use splay_simulator::dissect::calls::Calls;
use splay_simulator::dissect::payload;
use splay_simulator::observer::Packet;
use splay_simulator::recording::{MAGIC, PacketNote, Reader, difference};

pub fn feed(bytes: &[u8]) {
    let file = [&MAGIC[..], &zstd::bulk::compress(bytes, 1).expect("any bytes can be compressed")].concat();
    let Ok((reader, _header)) = Reader::open(Box::new(Cursor::new(file))) else { return };
    let (entries, mut calls) = (reader.map_while(Result::ok).collect::<Vec<_>>(), Calls::default());
    for bytes in entries.iter().map(|entry| &entry.bytes[..]) {
        PacketNote::decode(bytes);
        payload::address(bytes);
        payload::payload(bytes);
        calls.content(&Packet {
            left: 0,
            from: 1,
            to: 1,
            arrives: None,
            faulted: false,
            connection: None,
            bytes,
        });
    }
    difference::between(entries.clone().into_iter().map(Ok), entries.into_iter().map(Ok))
        .expect("all entries are whole");
}
