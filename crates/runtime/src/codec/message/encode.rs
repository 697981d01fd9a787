//! Lua values to MessagePack. Reads Lua's memory without creating anything there.

use std::cmp::Ordering;
use std::net::{IpAddr, SocketAddr};

use smallvec::SmallVec;

use super::{
    EncodeError, LONG_EXTENSION, MAX_ARGUMENTS, MAX_DEPTH, NODE_EXTENSION, Precision, SHORT_EXTENSION,
    SIZED_EXTENSION, SizedValue, VECTOR_32_EXTENSION, VECTOR_64_EXTENSION, VIEW_EXTENSION,
    VIEW_WITH_DATA_EXTENSION, string_header_bytes,
};
use crate::codec::benc::array::elements;
use crate::codec::repeats::{UNUSUAL_BYTES, check_repeats};
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::partial_view::PartialView;
use crate::vm::raw::vector::Vector;
use crate::vm::{LuaType, Stack};

/// Long strings that are left out of an encoded message, instead of being copied into it.
pub(crate) struct Gaps {
    pub min_length: usize,
    /// Each string, after the offset at which it belongs.
    pub strings: Vec<(usize, Gap)>,
    pub bytes: usize,
}

#[derive(Clone, Copy)]
pub(crate) enum Gap {
    String(Slot),
    /// This many zeros, which pad a sized value.
    Padding(usize),
}

/// Appends a message to empty bytes. Its kind is the string at `first`, and its arguments are the values above.
#[inline]
pub(crate) fn encode_message(
    stack: Stack,
    first: i32,
    max_bytes: usize,
    out: &mut Vec<u8>,
    gaps: Option<&mut Gaps>,
) -> Result<(), EncodeError> {
    let count = (stack.top() - first + 1) as usize;
    if count > MAX_ARGUMENTS + 1 {
        return Err(EncodeError::TooManyArguments);
    }
    let mut encoder = Encoder::<false> { stack, max_bytes, out, gaps };
    encoder.table_header(ARRAY, count);
    (first..=stack.top())
        .filter_map(|index| stack.slot(index))
        .try_for_each(|slot| encoder.value(slot, 0))?;
    encoder.check_size()
}

/// Appends the value at an index, in the form that all equal values have.
pub(crate) fn encode_canonical(stack: Stack, index: i32, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    encode_of_any_size::<true>(stack, index, out)
}

/// Appends the value at an index.
pub(crate) fn encode_value(stack: Stack, index: i32, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    encode_of_any_size::<false>(stack, index, out)
}

/// An unusually long value is encoded again, once it's certain that it doesn't merely [repeat its parts](crate::codec::repeats).
fn encode_of_any_size<const IS_CANONICAL: bool>(
    stack: Stack,
    index: i32,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let start = out.len();
    let mut encode = |max_bytes| {
        out.truncate(start);
        let mut encoder = Encoder::<IS_CANONICAL> { stack, max_bytes, out, gaps: None };
        encoder.value(stack.slot(index).unwrap_or(Slot::NIL), 0)?;
        encoder.check_size()
    };
    match encode(start + UNUSUAL_BYTES) {
        Err(EncodeError::TooLarge(_)) => {
            check_repeats(stack, index..=index)?;
            encode(u32::MAX as usize)
        }
        result => result,
    }
}

/// As [`encode_value`], with a limit on the bytes.
pub(crate) fn encode_value_within(
    stack: Stack,
    index: i32,
    max_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let mut encoder = Encoder::<false> { stack, max_bytes, out, gaps: None };
    encoder.value(stack.slot(index).unwrap_or(Slot::NIL), 0)?;
    encoder.check_size()
}

/// Encodes an array of numbers that is in no Lua state.
pub(crate) fn encode_numbers(numbers: impl ExactSizeIterator<Item = u32>) -> Vec<u8> {
    const LONG_ARRAY: u8 = 0xdd;
    const UNSIGNED_32: u8 = 0xce;
    let header = [(LONG_ARRAY, numbers.len() as u32)];
    let values = header.into_iter().chain(numbers.map(|number| (UNSIGNED_32, number)));
    values.flat_map(|(first, number)| [first].into_iter().chain(number.to_be_bytes())).collect()
}

/// First bytes of a table with up to 15 entries, and of one with a length of two bytes.
type Headers = (u8, u8);
const ARRAY: Headers = (0x90, 0xdc);
const MAP: Headers = (0x80, 0xde);

/// All values are reachable from the stack, which has room for one more. No Lua code runs meanwhile.
struct Encoder<'a, const IS_CANONICAL: bool> {
    stack: Stack<'a>,
    max_bytes: usize,
    out: &'a mut Vec<u8>,
    gaps: Option<&'a mut Gaps>,
}

impl<const IS_CANONICAL: bool> Encoder<'_, IS_CANONICAL> {
    fn check_size(&self) -> Result<(), EncodeError> {
        self.check_room(0)
    }

    fn check_room(&self, more: usize) -> Result<(), EncodeError> {
        if self.out.len() + more + self.gaps.as_ref().map_or(0, |gaps| gaps.bytes) <= self.max_bytes {
            Ok(())
        } else {
            Err(EncodeError::TooLarge(self.max_bytes))
        }
    }

    #[inline(always)]
    fn put<const N: usize>(&mut self, first: u8, rest: [u8; N]) {
        self.out.push(first);
        self.out.extend_from_slice(&rest);
    }

    /// Writes a number of two bytes after `first`, or one of four after the byte after `first`.
    fn put_long(&mut self, first: u8, number: usize) {
        match u16::try_from(number) {
            Ok(short) => self.put(first, short.to_be_bytes()),
            Err(_) => self.put(first + 1, (number as u32).to_be_bytes()),
        }
    }

    /// As [`Encoder::put_long`], for one, two or four bytes.
    fn put_unsigned(&mut self, first: u8, number: usize) {
        match u8::try_from(number) {
            Ok(byte) => self.put(first, [byte]),
            Err(_) => self.put_long(first + 1, number),
        }
    }

    #[inline(always)]
    fn table_header(&mut self, (short, long): Headers, count: usize) {
        if count < 16 { self.out.push(short | count as u8) } else { self.put_long(long, count) }
    }

    #[inline(always)]
    fn node(&self, slot: Slot) -> Option<SocketAddr> {
        // SAFETY: the value is a part of an argument on the stack.
        unsafe { self.stack.push_slot(slot) };
        let address = self.stack.node(-1);
        self.stack.pop(1);
        address
    }

    #[inline(always)]
    fn value(&mut self, slot: Slot, depth: usize) -> Result<(), EncodeError> {
        if let Some(number) = slot.number() {
            self.number(number);
        // SAFETY: see the type.
        } else if let Some(bytes) = unsafe { slot.bytes() } {
            self.string(slot, bytes);
        } else if let Some(table) = slot.table() {
            return self.table(table, depth);
        } else {
            match slot.kind() {
                LuaType::Nil => self.out.push(0xc0),
                LuaType::Boolean => self.out.push(if slot.boolean() == Some(true) { 0xc3 } else { 0xc2 }),
                LuaType::LightUserdata => {
                    self.address(self.node(slot).ok_or(EncodeError::Unsupported("userdata"))?)
                }
                LuaType::Function => return Err(EncodeError::Unsupported("function")),
                LuaType::Thread => return Err(EncodeError::Unsupported("thread")),
                LuaType::Userdata => return self.userdata(slot, depth),
                _ => return Err(EncodeError::Unsupported("cdata")),
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn number(&mut self, number: f64) {
        // Remote calls lose the signs of -0 and NaN.
        let number = if IS_CANONICAL && (number == 0.0 || number.is_nan()) { number.abs() } else { number };
        // The bits differ for fractions, and for -0.
        let whole = Some(number as i64).filter(|whole| (*whole as f64).to_bits() == number.to_bits());
        match whole {
            Some(small @ -32..=127) => self.out.push(small as u8),
            Some(positive @ 128..=0xffff_ffff) => self.put_unsigned(0xcc, positive as usize),
            Some(negative @ -0x80..0) => self.put(0xd0, (negative as i8).to_be_bytes()),
            Some(negative @ -0x8000..0) => self.put(0xd1, (negative as i16).to_be_bytes()),
            Some(negative @ -0x8000_0000..0) => self.put(0xd2, (negative as i32).to_be_bytes()),
            _ => self.put(0xcb, number.to_be_bytes()),
        }
    }

    #[inline(always)]
    fn string(&mut self, slot: Slot, bytes: &[u8]) {
        if !bytes.is_ascii() && std::str::from_utf8(bytes).is_err() {
            self.put_unsigned(0xc4, bytes.len());
        } else if bytes.len() < 32 {
            self.out.push(0xa0 | bytes.len() as u8);
        } else {
            self.put_unsigned(0xd9, bytes.len());
        }
        if let Some(gaps) = self.gaps.as_mut().filter(|gaps| bytes.len() >= gaps.min_length) {
            gaps.bytes += bytes.len();
            return gaps.strings.push((self.out.len(), Gap::String(slot)));
        }
        // The size is checked afterwards. Bytes beyond the limit would be copied in vain.
        self.out
            .extend_from_slice(&bytes[..bytes.len().min(self.max_bytes.saturating_sub(self.out.len()) + 1)]);
    }

    #[inline(always)]
    fn address(&mut self, address: SocketAddr) {
        let [high, low] = address.port().to_be_bytes();
        match address.ip() {
            IpAddr::V4(ip) => {
                let [a, b, c, d] = ip.octets();
                self.out.extend_from_slice(&[0xc7, 6, NODE_EXTENSION, a, b, c, d, high, low]);
            }
            IpAddr::V6(ip) => {
                self.out.extend([0xc7, 18, NODE_EXTENSION].into_iter().chain(ip.octets()).chain([high, low]))
            }
        }
    }

    fn userdata(&mut self, slot: Slot, depth: usize) -> Result<(), EncodeError> {
        let stack = self.stack;
        if depth >= MAX_DEPTH || !stack.reserve(4) {
            return Err(EncodeError::TooDeep);
        }
        self.check_size()?;
        // SAFETY: the value is a part of an argument on the stack.
        unsafe { stack.push_slot(slot) };
        let result = if let Some(view) = PartialView::at(stack, stack.top()) {
            // A view begins with its length, so it has no gaps.
            let gaps = self.gaps.take();
            let result = self.view(view, depth);
            self.gaps = gaps;
            result
        } else if let Some(vector) = Vector::at(stack, -1) {
            self.vector(vector)
        } else if let Some(sized) = SizedValue::at(stack, -1) {
            self.sized(sized)
        } else {
            Err(EncodeError::Unsupported("userdata"))
        };
        stack.pop(1);
        result
    }

    fn vector(&mut self, vector: Vector<'_>) -> Result<(), EncodeError> {
        self.check_room(vector.size_bytes())?;
        self.put(LONG_EXTENSION, (vector.size_bytes() as u32).to_be_bytes());
        self.out.push(match vector.precision() {
            Precision::Single => VECTOR_32_EXTENSION,
            Precision::Double => VECTOR_64_EXTENSION,
        });
        vector.append_bytes(self.out);
        Ok(())
    }

    fn sized(&mut self, sized: SizedValue<'_>) -> Result<(), EncodeError> {
        let whole = string_header_bytes(sized.size()) + sized.size();
        self.check_room(whole)?;
        let end = self.out.len() + whole;
        // The length leaves out the first byte, the type and itself.
        if let Ok(length) = u8::try_from(whole - 3) {
            self.put(SHORT_EXTENSION, [length]);
        } else if let Ok(length) = u16::try_from(whole - 4) {
            self.put(SHORT_EXTENSION + 1, length.to_be_bytes());
        } else {
            self.put(LONG_EXTENSION, (whole as u32 - 6).to_be_bytes());
        }
        self.out.push(SIZED_EXTENSION);
        self.out.extend_from_slice(sized.contents());
        let padding = end - self.out.len();
        match self.gaps.as_mut().filter(|gaps| padding >= gaps.min_length) {
            Some(gaps) => {
                gaps.bytes += padding;
                gaps.strings.push((self.out.len(), Gap::Padding(padding)));
            }
            None => self.out.resize(end, 0),
        }
        Ok(())
    }

    fn view(&mut self, view: PartialView<'_>, depth: usize) -> Result<(), EncodeError> {
        let stack = self.stack;
        let data_of = |node| {
            view.push_data(node);
            let data = stack.slot(-1).unwrap_or(Slot::NIL);
            stack.pop(1);
            data
        };
        let entries = || view.entries().iter().map(|entry| entry.get());
        let has_data = view.has_data() && entries().any(|entry| !data_of(entry.node()).is_nil());
        self.put(LONG_EXTENSION, [0; 4]);
        let after_length = self.out.len();
        self.put(
            if has_data { VIEW_WITH_DATA_EXTENSION } else { VIEW_EXTENSION },
            (entries().len() as u16).to_be_bytes(),
        );
        for entry in entries() {
            self.address(entry.node().address().ok_or(EncodeError::Unsupported("userdata"))?);
            self.number(entry.age().into());
            if has_data {
                self.value(data_of(entry.node()), depth + 1)?;
            }
        }
        let length = (self.out.len() - after_length - 1) as u32;
        self.out[after_length - 4..after_length].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    fn table(&mut self, table: *const Table, depth: usize) -> Result<(), EncodeError> {
        if depth >= MAX_DEPTH {
            return Err(EncodeError::TooDeep);
        }
        // A table can be in others many times.
        self.check_size()?;
        // SAFETY: see the type.
        let (elements, array_part, nodes) =
            unsafe { (elements(table), (*table).array_part(), (*table).nodes()) };
        if let Some(elements) = elements {
            self.table_header(ARRAY, elements.len());
            return elements.iter().try_for_each(|element| self.value(*element, depth + 1));
        }
        let mut entries = SmallVec::<(Slot, Slot), 8>::new();
        for (index, value) in (0..).zip(array_part).filter(|(_, value)| !value.is_nil()) {
            entries.push((Slot::of_index(index), *value));
        }
        for node in nodes.iter().filter(|node| !node.value.is_nil()) {
            entries.push((node.key, node.value));
        }
        entries.sort_unstable_by(|one, other| self.compare_keys(one.0, other.0));
        let is_array = (1_u32..).zip(&entries).all(|(index, (key, _))| key.number() == Some(index.into()));
        self.table_header(if is_array { ARRAY } else { MAP }, entries.len());
        // Keys that are tables come last. Their entries have the order of their bytes.
        let mut by_content = Vec::new();
        for (key, value) in entries {
            let start = self.out.len();
            if !is_array {
                self.value(key, depth + 1)?;
            }
            self.value(value, depth + 1)?;
            if IS_CANONICAL && key.table().is_some() {
                by_content.push(start..self.out.len());
            }
        }
        if IS_CANONICAL && !by_content.is_empty() {
            // They stay in the output until now, so that they count towards its limit.
            let mut entries = Vec::from_iter(
                by_content.into_iter().rev().map(|entry| self.out.drain(entry).collect::<Vec<u8>>()),
            );
            entries.sort_unstable();
            self.out.extend(entries.concat());
        }
        Ok(())
    }

    /// Numbers, then strings, booleans, nodes and tables. Each kind is in ascending order, strings by length first.
    #[inline(always)]
    fn compare_keys(&self, one: Slot, other: Slot) -> Ordering {
        // SAFETY: see the type.
        if let Some((one, other)) = unsafe { one.bytes().zip(other.bytes()) } {
            return one.len().cmp(&other.len()).then_with(|| one.cmp(other));
        }
        if let Some((one, other)) = one.number().zip(other.number()) {
            return one.total_cmp(&other);
        }
        let kinds =
            [LuaType::Number, LuaType::String, LuaType::Boolean, LuaType::LightUserdata, LuaType::Table];
        let rank =
            |key: Slot| (kinds.iter().position(|kind| *kind == key.kind()), key.boolean(), self.node(key));
        rank(one).cmp(&rank(other))
    }
}
