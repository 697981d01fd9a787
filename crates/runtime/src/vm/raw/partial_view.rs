//! The memory of a partial view: a userdata with one word for each entry. The data of entries are in its environment, by node.
//! `natives/partial_view.rs` has its methods, and `codec/message` its wire format.

use std::cell::Cell;

use super::layout::NativeKind;
use super::native_value::{self, Metatable};
use super::node_value::NodeBits;
use super::stack::Stack;

/// Most entries. Methods search them one by one, so this bounds the time of a call.
pub const MAX_ENTRIES: usize = 10_000;

/// Highest age. An entry of this age grows no older.
pub const MAX_AGE: u32 = (1 << (u64::BITS - NodeBits::BITS)) - 1;

/// The native module whose table is the metatable of views.
pub const MODULE_NAME: &str = "splay.partial_view_core";

const METATABLE: Metatable = Metatable { module: MODULE_NAME, key: c"partial views" };

/// A node and its age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(transparent)]
pub struct Entry(u64);

impl Entry {
    #[inline]
    pub fn new(node: NodeBits, age: u32) -> Entry {
        Entry(node.0 | u64::from(age.min(MAX_AGE)) << NodeBits::BITS)
    }

    #[inline]
    pub fn node(self) -> NodeBits {
        NodeBits(self.0 & ((1 << NodeBits::BITS) - 1))
    }

    #[inline]
    pub fn age(self) -> u32 {
        (self.0 >> NodeBits::BITS) as u32
    }
}

/// A Bloom filter of nodes with one hash. Most nodes that arrive are new, and it tells so without a search.
#[derive(Default)]
pub struct NodeFilter([u64; 4]);

impl NodeFilter {
    /// Adds a node. Returns false if it was surely absent.
    #[inline]
    pub fn add(&mut self, node: NodeBits) -> bool {
        let hash = node.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56;
        let (word, bit) = (&mut self.0[hash as usize / 64], 1 << (hash % 64));
        std::mem::replace(word, *word | bit) & bit != 0
    }
}

/// `None`: the number is no age.
#[inline]
pub fn age_of(number: f64) -> Option<u32> {
    Some(number as u32).filter(|age| f64::from(*age) == number && *age <= MAX_AGE)
}

#[repr(C, align(8))]
struct Header {
    length: Cell<u32>,
    has_data: Cell<bool>,
}

/// A view on the stack, for use while it stays at its index. Its memory never moves, and consists of cells, because a finaliser or
/// a function of the program can change the view during any call of Lua.
#[derive(Clone, Copy)]
pub struct PartialView<'a> {
    stack: Stack<'a>,
    index: i32,
    header: &'a Header,
    slots: &'a [Cell<Entry>],
}

impl<'a> PartialView<'a> {
    /// `None`: the value at this absolute index is no view.
    #[inline(always)]
    pub fn at(stack: Stack<'a>, index: i32) -> Option<PartialView<'a>> {
        // SAFETY: the stack keeps the value. Only `push_new` makes userdata of this kind, with a header and initialised slots.
        unsafe {
            let (memory, bytes) = stack.slot(index)?.memory_of(NativeKind::PartialView)?;
            let header = memory.cast::<Header>();
            let capacity = (bytes - size_of::<Header>()) / size_of::<Entry>();
            let slots = std::slice::from_raw_parts(header.add(1).cast(), capacity);
            Some(PartialView { stack, index, header: &*header, slots })
        }
    }

    /// Pushes an empty view. The stack has room for five values.
    #[inline]
    pub fn push_new(stack: Stack<'a>, capacity: usize) -> PartialView<'a> {
        let bytes = size_of::<Header>() + capacity * size_of::<Entry>();
        // SAFETY: the memory has this size. Zeros are an empty view.
        let clear = |memory: *mut u8| unsafe { memory.write_bytes(0, bytes) };
        native_value::push(stack, NativeKind::PartialView, &METATABLE, bytes, clear);
        PartialView::at(stack, stack.top()).expect("it has the mark")
    }

    #[inline]
    pub fn entries(self) -> &'a [Cell<Entry>] {
        &self.slots[..self.header.length.get() as usize]
    }

    #[inline]
    pub fn capacity(self) -> usize {
        self.slots.len()
    }

    #[inline]
    pub fn find(self, node: NodeBits) -> Option<usize> {
        self.entries().iter().position(|entry| entry.get().node() == node)
    }

    /// Appends the entry of a new node. Returns false if the view is full.
    #[inline]
    pub fn append(self, entry: Entry) -> bool {
        let length = &self.header.length;
        let Some(slot) = self.slots.get(length.get() as usize) else { return false };
        slot.set(entry);
        length.set(length.get() + 1);
        true
    }

    /// Removes an entry, and keeps the order of the others.
    pub fn remove(self, place: usize) {
        let later = &self.entries()[place..];
        let node = later[0].get().node();
        later.windows(2).for_each(|pair| pair[0].set(pair[1].get()));
        self.header.length.update(|length| length - 1);
        self.clear_data(node);
    }

    /// Whether an entry may have data.
    #[inline]
    pub fn has_data(self) -> bool {
        self.header.has_data.get()
    }

    pub fn push_data(self, node: NodeBits) {
        if !self.has_data() {
            return self.stack.push_nil();
        }
        self.stack.environment(self.index);
        self.stack.push_node_bits(node);
        self.stack.raw_get(-2);
        self.stack.replace(-2);
    }

    /// Pops the data of a node's entry.
    pub fn set_data(self, node: NodeBits) {
        let stack = self.stack;
        if !self.has_data() {
            if stack.is_nil(-1) {
                return stack.pop(1);
            }
            stack.new_table(0, self.capacity().min(32) as i32);
            stack.set_environment(self.index);
            self.header.has_data.set(true);
        }
        stack.environment(self.index);
        stack.push_node_bits(node);
        stack.push_value(-3);
        stack.raw_set(-3);
        stack.pop(2);
    }

    #[inline]
    pub fn clear_data(self, node: NodeBits) {
        if self.has_data() {
            self.stack.push_nil();
            self.set_data(node);
        }
    }

    /// Gives a node the data that it has in another view.
    #[inline]
    pub fn take_data(self, other: PartialView<'_>, node: NodeBits) {
        if self.has_data() || other.has_data() {
            other.push_data(node);
            self.set_data(node);
        }
    }

    /// Whether a node has several entries, as only a peer's view can.
    pub fn has_duplicates(self) -> bool {
        const MAX_COMPARED_ENTRIES: usize = 32;
        let nodes = self.entries().iter().map(|entry| entry.get().node());
        if nodes.len() <= MAX_COMPARED_ENTRIES {
            let mut seen = NodeFilter::default();
            return nodes.enumerate().any(|(place, node)| seen.add(node) && self.find(node) != Some(place));
        }
        let mut sorted: Vec<u64> = nodes.map(|node| node.0).collect();
        sorted.sort_unstable();
        sorted.windows(2).any(|pair| pair[0] == pair[1])
    }
}
