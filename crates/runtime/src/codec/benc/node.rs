//! A node value of `splay.messages` in bencode: the usual table with `ip` and `port`, after a field that marks it.

use std::net::SocketAddr;

use super::reader::Cursor;
use crate::text::ipv4;

/// The bytes before the address.
pub(super) const BEGINNING: &[u8] = b"d5:_nodet2:ip";

/// Reads the node value at the start of the bytes. Returns its address and its length in bytes.
#[inline]
pub fn read_node(data: &[u8]) -> Option<(SocketAddr, usize)> {
    let mut cursor = data.starts_with(BEGINNING).then_some(Cursor { data, offset: BEGINNING.len() })?;
    let text = cursor.string().ok()?;
    let ip = match ipv4::read(text) {
        Some(ip) => ip.into(),
        None => std::str::from_utf8(text).ok()?.parse().ok()?,
    };
    let rest = data[cursor.offset..].strip_prefix(b"4:porti")?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let port = std::str::from_utf8(&rest[..digits]).ok()?.parse().ok()?;
    let after = rest[digits..].strip_prefix(b"ee")?;
    Some((SocketAddr::new(ip, port), data.len() - after.len()))
}
