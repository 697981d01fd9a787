//! Messages on reliable links: encodes, counts, writes and delivers their frames.
//!
//! A frame is a Lua string, unless its message contains long strings. It is then an array of parts, in which each long
//! string is a part of its own. Lua keeps equal strings only once, so frames that differ elsewhere still share them.

use smallvec::SmallVec;
use splay_model::message_kind;

use super::{check_address, mailbox, with_message};
use crate::codec::llenc;
use crate::codec::message::{Gap, Gaps, Reader, Token};
use crate::native;
use crate::natives::rpc::spans;
use crate::natives::socket::{Extent, LONG_BYTES, keep, send_parts, sock_at};
use crate::vm::raw::node_value::Origin;
use crate::vm::reporting::traffic::Dequeued;
use crate::vm::{LuaBytes, LuaType, NativeError, Return, Stack, long_strings};

/// Largest message on a reliable link.
pub(super) const MAX_FRAME_BYTES: usize = 16 << 20;

/// Follows the first message of a connection whose opener also reads from it: MessagePack's `true`.
const READS_TOO: u8 = 0xc3;

fn push_frame(stack: Stack, message: &[u8], gaps: Option<Gaps>) {
    let (strings, left_out) = gaps.map(|gaps| (gaps.strings, gaps.bytes)).unwrap_or_default();
    let end_before = |index: usize| strings.get(index).map_or(message.len(), |(offset, _)| *offset);
    let first = [format!("{}\n", message.len() + left_out).as_bytes(), &message[..end_before(0)]].concat();
    if strings.is_empty() {
        return stack.push_bytes(&first);
    }
    // Making the table can run a finalizer, which could drop a string from the message's tables.
    let borrow = |(_, gap): &(usize, Gap)| {
        let Gap::String(string) = gap else { return None };
        // SAFETY: it's a part of an argument, and no Lua code has run since it was encoded.
        unsafe { stack.push_slot(*string) };
        let bytes = stack.bytes(-1);
        stack.pop(1);
        bytes
    };
    let _alive = Vec::from_iter(strings.iter().map(borrow));
    stack.new_table(2 * strings.len() as i32 + 1, 0);
    stack.push_bytes(&first);
    stack.raw_set_index(-2, 1);
    for (number, &(offset, gap)) in (1..).zip(&strings) {
        match gap {
            // SAFETY: it's borrowed above.
            Gap::String(string) => unsafe { stack.push_slot(string) },
            Gap::Padding(bytes) => stack.push_bytes(&vec![0; bytes]),
        }
        long_strings::remember(stack, |bytes| [keep(bytes)].into_iter().collect());
        stack.raw_set_index(-2, 2 * number);
        stack.push_bytes(&message[offset..end_before(number as usize)]);
        stack.raw_set_index(-2, 2 * number + 1);
    }
}

/// The parts of the frame at an index.
fn parts_at<'a>(stack: Stack<'a>, index: i32) -> Result<SmallVec<LuaBytes<'a>, 3>, NativeError> {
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

fn slices<'a>(parts: &'a [LuaBytes]) -> SmallVec<&'a [u8], 3> {
    parts.iter().map(|part| &**part).collect()
}

native! {
    /// `frame(nil, kind, ...) -> frame`: a message with its length, for a stream.
    pub(super) fn frame(cx, stack) {
        let gaps = Gaps { min_length: LONG_BYTES, strings: Vec::new(), bytes: 0 };
        with_message(cx, (stack, 2), MAX_FRAME_BYTES, Some(gaps), |_, bytes, gaps| push_frame(stack, bytes, gaps))?;
        Ok(Return::Values(1))
    }

    /// `greeting(reads_too, "_link", node) -> frame`: the first frame of a connection.
    pub(super) fn greeting(cx, stack) {
        let mark = stack.truth(1).then_some(READS_TOO);
        with_message(cx, (stack, 2), MAX_FRAME_BYTES, None, |_, bytes, _| push_frame(stack, &[bytes, mark.as_slice()].concat(), None))?;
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

    /// `count_frame(node, frame[, fate]) -> bytes, is_charged`: counts it as it enters the queue of a link, or as it leaves that
    /// as "written", "dropped" or "withdrawn". `is_charged`: sending takes CPU time.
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
                cx.charge_send(bytes);
                cx.count_queued(kind, bytes);
                cx.totals.kinds.borrow_mut().count_on_link(kind);
                spans::message_sent(cx, to, &parts);
            }
            Some(b"written") => {
                cx.count_message();
                cx.count_dequeued(kind, bytes, Dequeued::Written);
            }
            Some(b"withdrawn") => cx.count_dequeued(kind, bytes, Dequeued::Withdrawn),
            Some(_) => cx.count_dequeued(kind, bytes, Dequeued::Dropped),
        }
        stack.push_int(frame_bytes as i64);
        stack.push_bool(cx.charges_messages());
        Ok(Return::Values(2))
    }

    /// `carry(connection)`: it carries links, so the CPU model charges for their messages instead of its reads and writes.
    pub(super) fn carry(_cx, stack) {
        sock_at(stack, 1).ok_or_else(|| stack.wrong_type(1, "connection"))?.carries_links.set(true);
        Ok(Return::Values(0))
    }

    /// `keep_to_members(socket)`: it's bound, and about to listen for links.
    pub(super) fn keep_to_members(cx, stack) {
        let id = sock_at(stack, 1).and_then(|sock| sock.open_id().ok());
        cx.driver().keep_to_members(id.ok_or_else(|| stack.wrong_type(1, "socket"))?);
        Ok(Return::Values(0))
    }

    /// `write(connection, frame[, sent])`: like the connection's `send`, but without the bytes that were sent before. With `false`
    /// in their place, it never waits.
    pub(super) fn write(cx, stack) {
        let extent = match stack.kind(3) {
            LuaType::Boolean => Extent::Beginning,
            _ => Extent::After(stack.number(3).unwrap_or(0.0) as usize),
        };
        send_parts(cx, stack, &slices(&parts_at(stack, 2)?), extent)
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
            cx.pass_on_owed(cx.spawn_call(stack, arguments));
        }
        Ok(Return::Values(0))
    }
}
