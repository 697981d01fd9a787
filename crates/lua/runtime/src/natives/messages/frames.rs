//! Messages on reliable links: encodes, counts, writes and delivers their frames.
//!
//! A frame is a Lua string, unless its message contains long strings. It is then an array of parts, in which each long
//! string is a part of its own. Lua keeps equal strings only once, so frames that differ elsewhere still share them.

use smallvec::SmallVec;
use splay_model::message_kind;

use super::{check_address, mailbox, with_message};
use crate::codec::llenc;
use crate::codec::message::{Reader, Token};
use crate::native;
use crate::natives::rpc::spans;
use crate::natives::socket::{LONG_BYTES, send_parts, sock_at};
use crate::vm::raw::node_value::Origin;
use crate::vm::reporting::traffic::Dequeued;
use crate::vm::{LuaBytes, LuaType, NativeError, Return, Stack};

/// Largest message on a reliable link.
pub(super) const MAX_FRAME_BYTES: usize = 16 << 20;

/// Follows the first message of a connection whose opener also reads from it: MessagePack's `true`. Releases up to 0.4.0
/// neither send nor notice it.
const READS_TOO: u8 = 0xc3;

/// Returns the offsets at which the long strings of a message begin and end.
fn cuts(message: &[u8]) -> Vec<usize> {
    let (mut reader, mut cuts) = (Reader::new(message), Vec::new());
    while reader.bytes_left() >= LONG_BYTES {
        match reader.token() {
            Ok(Token::Bytes(bytes)) if bytes.len() >= LONG_BYTES => {
                let end = message.len() - reader.bytes_left();
                cuts.extend([end - bytes.len(), end]);
            }
            Ok(_) => {}
            Err(_) => break,
        }
    }
    cuts
}

fn push_frame(stack: Stack, message: &[u8]) {
    let cuts = cuts(message);
    let mut first = format!("{}\n", message.len()).into_bytes();
    first.extend_from_slice(&message[..cuts.first().copied().unwrap_or(message.len())]);
    if cuts.is_empty() {
        return stack.push_bytes(&first);
    }
    stack.new_table(cuts.len() as i32 + 1, 0);
    let ends = cuts[1..].iter().copied().chain([message.len()]);
    let others = cuts.iter().zip(ends).map(|(start, end)| &message[*start..end]);
    for (index, part) in (1..).zip([&first[..]].into_iter().chain(others)) {
        stack.push_bytes(part);
        stack.raw_set_index(-2, index);
    }
}

/// The parts of the frame at an index.
fn parts_at<'a>(stack: Stack<'a>, index: i32) -> Result<SmallVec<[LuaBytes<'a>; 3]>, NativeError> {
    if stack.kind(index) != LuaType::Table {
        return Ok([stack.check_bytes(index)?].into_iter().collect());
    }
    let part = |number| {
        stack.raw_get_index(index, number);
        let bytes = (stack.kind(-1) == LuaType::String).then(|| stack.bytes(-1)).flatten();
        stack.pop(1);
        bytes.ok_or_else(|| stack.wrong_type(index, "frame"))
    };
    (1..=stack.raw_len(index).max(1) as i32).map(part).collect()
}

fn slices<'a>(parts: &'a [LuaBytes]) -> SmallVec<[&'a [u8]; 3]> {
    parts.iter().map(|part| &**part).collect()
}

native! {
    /// `frame(nil, kind, ...) -> frame`: a message with its length, for a stream.
    pub(super) fn frame(cx, stack) {
        with_message(cx, (stack, 2), MAX_FRAME_BYTES, |_, bytes| push_frame(stack, bytes))?;
        Ok(Return::Values(1))
    }

    /// `greeting(reads_too, "_link", node) -> frame`: the first frame of a connection.
    pub(super) fn greeting(cx, stack) {
        let mark = stack.truth(1).then_some(READS_TOO);
        with_message(cx, (stack, 2), MAX_FRAME_BYTES, |_, bytes| push_frame(stack, &[bytes, mark.as_slice()].concat()))?;
        Ok(Return::Values(1))
    }

    /// `sender(message) -> node, reads_too`: decodes a greeting.
    pub(super) fn sender(_cx, stack) {
        let message = stack.check_bytes(1)?;
        let mut reader = Reader::new(&message);
        let is_node = match (reader.header(), reader.token()) {
            (Ok((b"_link", 1)), Ok(Token::Node(address))) => stack.push_node(address, Origin::Peer).is_ok(),
            _ => false,
        };
        stack.push_bool(reader.bytes_left() == 1 && message.ends_with(&[READS_TOO]));
        Ok(Return::Values(if is_node { 2 } else { 0 }))
    }

    /// `count_frame(node, frame[, fate]) -> bytes`: counts it as it enters the queue of a link, or as it leaves that as
    /// "written", "dropped" or "withdrawn".
    pub(super) fn count_frame(cx, stack) {
        let (to, parts) = (check_address(stack, 1)?, parts_at(stack, 2)?);
        let mut parts = slices(&parts);
        let length = |parts: &[&[u8]]| parts.iter().map(|part| part.len()).sum::<usize>();
        let frame_bytes = length(&parts);
        parts[0] = llenc::unframed(parts[0]);
        let name = message_kind::of(parts[0]).ok_or_else(|| stack.wrong_type(2, "frame"))?;
        let (kind, bytes) = (cx.totals.kinds.borrow_mut().of_program(name.as_bytes())?, length(&parts));
        match stack.bytes(3).as_deref() {
            None => {
                cx.count_queued(kind, bytes);
                cx.totals.kinds.borrow_mut().count_on_link(kind);
                spans::message_sent(cx, to, &parts);
            }
            Some(b"written") => cx.count_dequeued(kind, bytes, Dequeued::Written),
            Some(b"withdrawn") => cx.count_dequeued(kind, bytes, Dequeued::Withdrawn),
            Some(_) => cx.count_dequeued(kind, bytes, Dequeued::Dropped),
        }
        stack.push_int(frame_bytes as i64);
        Ok(Return::Values(1))
    }

    /// `write(connection, frame)`: like the connection's `send`.
    pub(super) fn write(cx, stack) {
        send_parts(cx, stack, &slices(&parts_at(stack, 2)?), 0)
    }

    /// `is_acknowledged(connection) -> boolean`: whether the peer's machine has everything that was written.
    pub(super) fn is_acknowledged(cx, stack) {
        let id = sock_at(stack, 1).and_then(|sock| sock.open_id().ok());
        stack.push_bool(id.is_some_and(|id| cx.driver().is_acknowledged(id)));
        Ok(Return::Values(1))
    }

    /// `deliver(node, message)`: starts a thread with the handler of a message from that node.
    pub(super) fn deliver(cx, stack) {
        let (from, message) = (check_address(stack, 1)?, stack.check_bytes(2)?);
        if let Some(arguments) = mailbox::push_call(cx, stack, from, &message) {
            cx.spawn_call(stack, arguments);
        }
        Ok(Return::Values(0))
    }
}
