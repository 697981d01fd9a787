//! Lua values to bencode. Reads the Lua stack without creating anything in the Lua heap.

use std::fmt::NumBuffer;
use std::io::Write;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use mlua::ffi::{self, lua_State};
use std::os::raw::c_int;

use super::array::{Field, elements, fields, rank};
use super::reader::Cursor;
use super::{EncodeError, MAX_DEPTH, TableCache};
use crate::codec::repeats::{LONG_STRING_BYTES, RepeatGuard};
use crate::text::ipv4;
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::prefetch::fetch_records;
use crate::vm::{LuaType, Stack};

/// Appends the value at `index` to `out`; on error `out` and the stack are as before.
pub fn encode(stack: Stack, index: c_int, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let l = stack.raw();
    // SAFETY: the state of a stack is alive.
    unsafe { guarded(l, only(stack, index), out, None, |encoder| encoder.value(index, 0)) }
}

/// As [`encode`], for a value that probably hasn't changed much since the last call with this cache.
///
/// # Safety
/// The strings that the cache has asked for are alive.
pub(crate) unsafe fn encode_again(
    stack: Stack,
    index: c_int,
    cache: &mut TableCache,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    cache.next = 0;
    // SAFETY: the state of a stack is alive.
    unsafe { guarded(stack.raw(), only(stack, index), out, Some(cache), |encoder| encoder.value(index, 0)) }
}

/// Appends the stack slots `first..=last` (absolute indices; none if `last < first`) as one
/// table. Without nils that is a list; with nils a dictionary from position to value, as older
/// encoders wrote it, in which a trailing nil is kept as `n` (they read that as absent).
pub fn encode_range(stack: Stack, first: c_int, last: c_int, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    let l = stack.raw();
    // SAFETY: the state of a stack is alive.
    unsafe {
        let holes = (first..=last).any(|i| ffi::lua_type(l, i) == ffi::LUA_TNIL);
        guarded(l, first..=last, out, None, |encoder| {
            if !holes {
                encoder.out.push(b'l');
                for index in first..=last {
                    encoder.value(index, 1)?;
                }
            } else {
                encoder.out.push(b'd');
                for index in first..=last {
                    if index == last || ffi::lua_type(l, index) != ffi::LUA_TNIL {
                        write_integer(encoder.out, i64::from(index - first + 1));
                        encoder.value(index, 1)?;
                    }
                }
            }
            encoder.out.push(b'e');
            Ok(())
        })
    }
}

/// The absolute index of one value, as a range.
#[inline]
fn only(stack: Stack, index: c_int) -> RangeInclusive<c_int> {
    let index = if index < 0 && index > ffi::LUA_REGISTRYINDEX { stack.top() + 1 + index } else { index };
    index..=index
}

/// Runs `body` and undoes its pushes and, when it fails, its output.
///
/// # Safety
/// As [`encode`].
unsafe fn guarded(
    l: *mut lua_State,
    values: RangeInclusive<c_int>,
    out: &mut Vec<u8>,
    cache: Option<&mut TableCache>,
    body: impl FnOnce(&mut Encoder) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let start = out.len();
    let mut encoder =
        Encoder { l, out, cache, entries: Vec::new(), repeats: RepeatGuard::new(values, start) };
    // SAFETY: `l` is live; the top only shrinks back to what it was.
    unsafe {
        let top = ffi::lua_gettop(l);
        body(&mut encoder).inspect_err(|_| {
            ffi::lua_settop(l, top);
            encoder.out.truncate(start);
        })
    }
}

/// Appends a string.
#[inline]
pub fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    match text.len() {
        length @ 0..10 => out.extend_from_slice(&[b'0' + length as u8, b':']),
        length @ 10..100 => {
            out.extend_from_slice(&[b'0' + (length / 10) as u8, b'0' + (length % 10) as u8, b':'])
        }
        length => write_long_length(out, length),
    }
    out.extend_from_slice(text);
}

#[inline(never)]
fn write_long_length(out: &mut Vec<u8>, length: usize) {
    // With room for what follows the text, or the next byte would move it.
    out.reserve(length + 64);
    out.extend_from_slice(length.format_into(&mut NumBuffer::new()).as_bytes());
    out.push(b':');
}

fn write_ip(out: &mut Vec<u8>, ip: IpAddr) {
    let IpAddr::V4(ip) = ip else { return write_string(out, ip.to_string().as_bytes()) };
    let mut text = [0; ipv4::MAX_BYTES + 1];
    let length = ipv4::write(&mut text, ip);
    write_string(out, &text[..length]);
}

/// Appends an integer.
pub fn write_integer(out: &mut Vec<u8>, number: i64) {
    out.push(b'i');
    out.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
    out.push(b'e');
}

pub(super) fn write_number(out: &mut Vec<u8>, number: f64) {
    // Beyond 2^63 the cast saturates and the comparison fails.
    #[allow(clippy::cast_precision_loss)]
    if number as i64 as f64 == number && number < 9.2e18 {
        return write_integer(out, number as i64);
    }
    out.push(b'i');
    if number.is_nan() {
        out.extend_from_slice(b"nan");
    } else if number.is_infinite() {
        out.extend_from_slice(if number > 0.0 { b"inf" } else { b"-inf" });
    } else if number.fract() == 0.0 {
        write!(out, "{number:.0}").expect("writing to a Vec cannot fail");
    } else {
        let mut buffer = ryu::Buffer::new();
        let text = buffer.format_finite(number);
        if text.contains('e') {
            // An exponent would end the number: `Display` writes plain decimals.
            write!(out, "{number}").expect("writing to a Vec cannot fail");
        } else {
            out.extend_from_slice(text.as_bytes());
        }
    }
    out.push(b'e');
}

/// The length of a number's encoding.
pub(crate) fn number_bytes(number: f64) -> usize {
    let mut bytes = Vec::with_capacity(32);
    write_number(&mut bytes, number);
    bytes.len()
}

/// One key and value of a dictionary, as offsets into the output.
struct Entry {
    /// Kinds of keys, in the order they are written.
    class: Class,
    /// Orders keys of one class as far as 64 bits reach.
    rank: u64,
    /// Offset of the encoded key; empty if it is implied (see [`Encoder::list_to_entries`]).
    key: usize,
    /// Offset of the bytes to compare, which end at `value`.
    text: usize,
    value: usize,
    end: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Number,
    String,
    Boolean,
    Table,
}

struct Encoder<'a> {
    l: *mut lua_State,
    out: &'a mut Vec<u8>,
    cache: Option<&'a mut TableCache>,
    /// Entries of all dictionaries in progress, innermost last.
    entries: Vec<Entry>,
    repeats: RepeatGuard,
}

impl Encoder<'_> {
    #[inline(always)]
    fn check_repeats(&mut self) -> Result<(), EncodeError> {
        // SAFETY: the state is live.
        Ok(self.repeats.check(unsafe { Stack::from_raw(self.l) }, self.out.len())?)
    }

    #[inline(always)]
    fn string(&mut self, text: &[u8]) -> Result<(), EncodeError> {
        if text.len() >= LONG_STRING_BYTES {
            self.check_repeats()?;
        }
        write_string(self.out, text);
        Ok(())
    }

    /// # Safety
    /// `index` is valid in the state.
    unsafe fn value(&mut self, index: c_int, depth: usize) -> Result<(), EncodeError> {
        // SAFETY: the state is live.
        let stack = unsafe { Stack::from_raw(self.l) };
        match stack.kind(index) {
            LuaType::String => self.string(&stack.bytes(index).unwrap_or_default())?,
            LuaType::Number => write_number(self.out, stack.number(index).unwrap_or_default()),
            // SAFETY: there is a table at `index`.
            LuaType::Table => return unsafe { self.table(index, depth) },
            LuaType::Boolean => self.out.push(if stack.truth(index) { b't' } else { b'f' }),
            LuaType::Nil => self.out.push(b'n'),
            LuaType::Function => return Err(EncodeError::Unsupported("function")),
            LuaType::Thread => return Err(EncodeError::Unsupported("thread")),
            LuaType::Userdata if super::packed::write(stack, index, self.out) => self.check_repeats()?,
            // Older programs read a node value as the usual table.
            LuaType::Userdata | LuaType::LightUserdata => {
                let address = stack.node(index).ok_or(EncodeError::Unsupported("userdata"))?;
                self.out.extend_from_slice(super::node::BEGINNING);
                write_ip(self.out, address.ip());
                self.out.extend_from_slice(b"4:port");
                write_integer(self.out, address.port().into());
                self.out.push(b'e');
            }
            LuaType::None => return Err(EncodeError::Unsupported("cdata")),
        }
        Ok(())
    }

    /// # Safety
    /// There is a table at `index`.
    unsafe fn table(&mut self, index: c_int, depth: usize) -> Result<(), EncodeError> {
        if depth >= MAX_DEPTH {
            return Err(EncodeError::TooDeep);
        }
        // SAFETY: each level needs three slots; `lua_next` sees the table under its key, and keys it
        // returned itself.
        unsafe {
            if !Stack::from_raw(self.l).reserve(4) {
                return Err(EncodeError::StackFull);
            }
            if let Some(written) = self.simple_table(ffi::lua_topointer(self.l, index).cast(), depth) {
                return written;
            }
            let table = if index < 0 && index > ffi::LUA_REGISTRYINDEX { index - 1 } else { index };
            let start = self.out.len();
            let base = self.entries.len();
            let mut is_list = true;
            let mut position = 1.0;
            self.out.push(b'l');
            ffi::lua_pushnil(self.l);
            while ffi::lua_next(self.l, table) != 0 {
                if is_list
                    && ffi::lua_type(self.l, -2) == ffi::LUA_TNUMBER
                    && ffi::lua_tonumber(self.l, -2) == position
                {
                    self.value(-1, depth + 1)?;
                    position += 1.0;
                } else {
                    if is_list {
                        is_list = false;
                        self.list_to_entries(start + 1);
                    }
                    self.entry(depth)?;
                }
                ffi::lua_settop(self.l, -2);
            }
            if !is_list {
                self.sort_entries(start, base);
            }
        }
        self.out.push(b'e');
        Ok(())
    }

    /// Appends a table that is cached, is a plain array, or has a few strings as keys. `None`: it is none of these.
    ///
    /// # Safety
    /// The table is reachable from the stack, which has room for one more value, and nothing changes it meanwhile.
    unsafe fn simple_table(&mut self, table: *const Table, depth: usize) -> Option<Result<(), EncodeError>> {
        if let Err(error) = self.check_repeats() {
            return Some(Err(error));
        }
        // SAFETY: as the caller promised.
        unsafe {
            if let Some(cache) = &mut self.cache
                && cache.write(&*table, self.out)
            {
                return Some(Ok(()));
            }
            if let Some(elements) = elements(table) {
                return Some(self.list(elements, depth));
            }
            fields(table).map(|(mut fields, count)| self.record(&mut fields[..count], depth))
        }
    }

    /// Appends a table of these elements.
    ///
    /// # Safety
    /// As [`Encoder::simple_table`].
    unsafe fn list(&mut self, elements: &[Slot], depth: usize) -> Result<(), EncodeError> {
        // SAFETY: as the caller promised.
        unsafe { fetch_records(elements) };
        self.out.push(b'l');
        for slot in elements {
            // SAFETY: as the caller promised.
            unsafe { self.slot(*slot, depth + 1)? };
        }
        self.out.push(b'e');
        Ok(())
    }

    /// Appends a table of these fields.
    ///
    /// # Safety
    /// As [`Encoder::simple_table`].
    unsafe fn record(&mut self, fields: &mut [Field<'_>], depth: usize) -> Result<(), EncodeError> {
        fields.sort_unstable_by(|a, b| (a.rank, a.name).cmp(&(b.rank, b.name)));
        self.out.push(b'd');
        for Field { name, value, .. } in fields {
            write_string(self.out, name);
            // SAFETY: as the caller promised.
            unsafe { self.slot(*value, depth + 1)? };
        }
        self.out.push(b'e');
        Ok(())
    }

    /// Appends a value of a table.
    ///
    /// # Safety
    /// As [`Encoder::simple_table`].
    unsafe fn slot(&mut self, slot: Slot, depth: usize) -> Result<(), EncodeError> {
        // SAFETY: as the caller promised.
        unsafe {
            if let Some(text) = slot.bytes() {
                self.string(text)?;
            } else if let Some(number) = slot.number() {
                write_number(self.out, number);
            } else if let Some(inner) = slot.table().filter(|_| depth < MAX_DEPTH)
                && let Some(written) = self.simple_table(inner, depth)
            {
                return written;
            } else {
                Stack::from_raw(self.l).push_slot(slot);
                self.value(-1, depth)?;
                Stack::from_raw(self.l).pop(1);
            }
        }
        Ok(())
    }

    /// Appends the key and value on top of the stack.
    ///
    /// # Safety
    /// A key and its value are on top of the stack.
    unsafe fn entry(&mut self, depth: usize) -> Result<(), EncodeError> {
        let key = self.out.len();
        let mut text = key;
        // SAFETY: the key is at -2, the value at -1.
        let (class, rank) = unsafe {
            match ffi::lua_type(self.l, -2) {
                ffi::LUA_TSTRING => {
                    let bytes = Stack::from_raw(self.l).bytes(-2).unwrap_or_default();
                    write_string(self.out, &bytes);
                    text = self.out.len() - bytes.len();
                    (Class::String, rank(&bytes))
                }
                ffi::LUA_TNUMBER => {
                    let number = ffi::lua_tonumber(self.l, -2);
                    write_number(self.out, number);
                    (Class::Number, number_rank(number))
                }
                kind => {
                    self.value(-2, depth + 1)?;
                    let class = if kind == ffi::LUA_TBOOLEAN { Class::Boolean } else { Class::Table };
                    (class, 0)
                }
            }
        };
        let value = self.out.len();
        // SAFETY: as above.
        unsafe { self.value(-1, depth + 1)? };
        self.entries.push(Entry { class, rank, key, text, value, end: self.out.len() });
        Ok(())
    }

    /// Turns the list items written from `start` on into entries with the keys 1, 2, ...
    fn list_to_entries(&mut self, start: usize) {
        let mut cursor = Cursor { data: self.out, offset: start };
        let mut number = 1.0;
        while cursor.offset < self.out.len() {
            let value = cursor.offset;
            cursor.skip_value().expect("items were just written");
            let (key, end) = (value, cursor.offset);
            let rank = number_rank(number);
            self.entries.push(Entry { class: Class::Number, rank, key, text: key, value, end });
            number += 1.0;
        }
    }

    /// Sorts the entries from `base` on, in a dictionary that begins at `start`. Writes a list instead if
    /// their keys are 1..n.
    fn sort_entries(&mut self, start: usize, base: usize) {
        let out = &mut *self.out;
        let entries = &mut self.entries[base..];
        entries.sort_unstable_by(|a, b| {
            (a.class, a.rank)
                .cmp(&(b.class, b.rank))
                .then_with(|| out[a.text..a.value].cmp(&out[b.text..b.value]))
                // Different tables can have the same encoding as keys.
                .then_with(|| out[a.value..a.end].cmp(&out[b.value..b.end]))
        });
        let is_list = (1u32..)
            .zip(entries.iter())
            .all(|(n, e)| e.class == Class::Number && e.rank == number_rank(f64::from(n)));
        let in_place = entries.iter().all(|e| e.key < e.value)
            && entries.windows(2).all(|pair| pair[0].end == pair[1].key);
        if !is_list {
            out[start] = b'd';
        }
        if is_list || !in_place {
            let end = out.len();
            out.reserve(end - start);
            for entry in entries.iter() {
                if is_list {
                    out.extend_from_within(entry.value..entry.end);
                } else {
                    if entry.key == entry.value {
                        write_number(out, rank_number(entry.rank));
                    }
                    out.extend_from_within(entry.key..entry.end);
                }
            }
            out.drain(start + 1..end);
        }
        self.entries.truncate(base);
    }
}

const SIGN: u64 = 1 << 63;

/// Maps numbers to integers of the same order.
fn number_rank(number: f64) -> u64 {
    let bits = (number + 0.0).to_bits();
    if bits & SIGN != 0 { !bits } else { bits | SIGN }
}

fn rank_number(rank: u64) -> f64 {
    f64::from_bits(if rank & SIGN != 0 { rank & !SIGN } else { !rank })
}
