//! The identifiers of nodes.
//!
//! A node value is only an address, so whoever needs its identifier has to hash that. The bundled DHTs do so in their innermost
//! loops, which is why a worker remembers each digest for all of its instances.
//!
//! No message carries an identifier, so a node can't simply claim one. Instead, a set-up function chooses identifiers for the whole
//! job. An instance that hasn't asked for that set-up would see them in a simulation, but not in a process of its own, so it gets an
//! error.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use rustc_hash::FxHashMap;
use sha1::{Digest as _, Sha1};

use super::id::Id;
use super::whole;
use crate::native;
use crate::natives::job::position_at;
use crate::vm::raw::node_value::NodeBits;
use crate::vm::{Ctx, LuaType, NativeResult, Return, Stack};

/// The digits of a SHA-1 digest.
const MAX_DIGITS: usize = 40;
/// The most bits of an identifier that is a number.
const MAX_NUMBER_BITS: u64 = 52;
/// Peers can name any address, so a cache starts afresh when it has this many more entries than the job has nodes.
const SPARE_ENTRIES: usize = 4096;

const TOO_LATE: &str = "a set-up function chooses identifiers, so every node must call `setup.run` before it starts a DHT or \
                        computes a node's identifier";

/// The form in which a program has its identifiers.
#[derive(Debug, Clone, Copy)]
pub(super) enum Size {
    Number { bits: u32 },
    Text { digits: usize },
}

impl Size {
    pub(super) fn of_number(bits: u64) -> Option<Size> {
        (1..=MAX_NUMBER_BITS).contains(&bits).then_some(Size::Number { bits: bits as u32 })
    }

    pub(super) fn of_text(digits: usize) -> Option<Size> {
        (1..=MAX_DIGITS).contains(&digits).then_some(Size::Text { digits })
    }

    fn of_text_bits(bits: u64) -> Option<Size> {
        if bits.is_multiple_of(4) { Size::of_text(bits as usize / 4) } else { None }
    }

    /// A number if that can hold the bits, and otherwise a text.
    pub(super) fn of_bits(bits: u64) -> Option<Size> {
        Size::of_number(bits).or_else(|| Size::of_text_bits(bits))
    }

    pub(super) fn bits(self) -> u32 {
        match self {
            Size::Number { bits } => bits,
            Size::Text { digits } => 4 * digits as u32,
        }
    }

    /// Shortens a digest to what [`super::identifier`] reads from an identifier of this size.
    #[inline]
    pub(super) fn cut(self, digest: Id) -> Id {
        match self {
            Size::Number { bits } => Id::of_number(digest.number(bits)),
            Size::Text { .. } => digest.truncated(self.bits()),
        }
    }

    #[inline]
    fn push(self, stack: Stack, digest: Id) {
        match self {
            Size::Number { bits } => stack.push_int(digest.number(bits) as i64),
            Size::Text { digits } => stack.push_bytes(&digest.text()[..digits]),
        }
    }
}

/// The leading digits that a set-up function has chosen for a node. The others remain those of its digest.
#[derive(Debug, Clone, Copy)]
pub(in crate::natives) struct Prefix {
    id: Id,
    bits: u32,
}

impl Prefix {
    pub(in crate::natives) fn parse(text: &[u8]) -> Option<Prefix> {
        Some(Prefix { id: Id::parse(text)?, bits: Size::of_text(text.len())?.bits() })
    }

    fn apply(self, digest: Id) -> Id {
        digest.xor(digest.truncated(self.bits)).xor(self.id)
    }
}

/// Marks an instance that has asked for the set-up which chose the identifiers.
#[derive(Default)]
struct KnowsChosenIds;

#[derive(Default)]
pub(in crate::natives) struct NodeIds {
    /// Without a salt, and with the empty one that Pastry uses. Never iterated.
    caches: [RefCell<FxHashMap<NodeBits, Id>>; 2],
    /// By position. Never iterated.
    chosen: RefCell<FxHashMap<u32, Prefix>>,
    /// Something may have kept an identifier, so none can change any more.
    pub(super) is_final: Cell<bool>,
}

impl NodeIds {
    /// The identifiers, if the running instance may see them.
    #[inline]
    pub(super) fn of(cx: &Ctx) -> Result<Rc<NodeIds>, &'static str> {
        let ids = cx.totals.extension::<NodeIds>();
        if !cx.totals.is_setting_up.get() {
            ids.is_final.set(true);
        }
        if !ids.chosen.borrow().is_empty() && cx.existing_extension::<KnowsChosenIds>().is_none() {
            return Err(TOO_LATE);
        }
        Ok(ids)
    }

    /// Sets the identifier of a node for all instances of the worker.
    pub(in crate::natives) fn choose(cx: &Ctx, position: u32, prefix: Prefix) -> Result<(), &'static str> {
        let ids = cx.totals.extension::<NodeIds>();
        if ids.is_final.get() {
            return Err(TOO_LATE);
        }
        ids.chosen.borrow_mut().insert(position, prefix);
        // Clearing a map takes time in proportion to its capacity, for each of many nodes.
        for cache in &ids.caches {
            drop(cache.take());
        }
        NodeIds::reveal(cx);
        Ok(())
    }

    /// Lets the running instance see the chosen identifiers.
    pub(in crate::natives) fn reveal(cx: &Ctx) {
        cx.extension::<KnowsChosenIds>();
    }

    /// The whole digest of a node value.
    #[inline]
    pub(super) fn of_node(&self, cx: &Ctx, stack: Stack, node: NodeBits, salt: Option<&[u8]>) -> Option<Id> {
        // A job that the program has made itself can change at any time.
        let (Some(job), None | Some([])) = (&cx.job, salt) else {
            return Some(self.compute(cx, stack, node.address()?, salt));
        };
        let cache = &self.caches[usize::from(salt.is_some())];
        if let Some(id) = cache.borrow().get(&node) {
            return Some(*id);
        }
        let id = self.compute(cx, stack, node.address()?, salt);
        let mut cache = cache.borrow_mut();
        if cache.len() >= job.total() as usize + SPARE_ENTRIES {
            cache.clear();
        }
        cache.insert(node, id);
        Some(id)
    }

    /// `name_in_job` in `dht.lua` defines the text that is hashed.
    #[cold]
    fn compute(&self, cx: &Ctx, stack: Stack, address: SocketAddr, salt: Option<&[u8]>) -> Id {
        let mut name = Sha1::new();
        match &cx.job {
            Some(job) => name.update(job.reference()),
            None => name.update(reference_of_own_job(cx, stack)),
        }
        match salt {
            Some(salt) => name.update([b" ", salt].concat()),
            None => name.update("/"),
        }
        name.update(format!("{}:{}", address.ip(), address.port()));
        let digest = Id::of_digest(name.finalize().into());
        // Other salts give further identifiers, as for virtual nodes, which have to stay distinct.
        if salt.is_some_and(|salt| !salt.is_empty()) {
            return digest;
        }
        let prefix =
            position_at(cx, address).and_then(|position| self.chosen.borrow().get(&position).copied());
        prefix.map_or(digest, |prefix| prefix.apply(digest))
    }
}

fn reference_of_own_job(cx: &Ctx, stack: Stack) -> Vec<u8> {
    let top = stack.top();
    cx.push_globals(stack);
    stack.field(-1, c"job");
    if stack.kind(-1) == LuaType::Table {
        stack.field(-1, c"ref");
    }
    let reference = stack.bytes(-1).unwrap_or_default().to_vec();
    stack.set_top(top);
    reference
}

/// The address of the table at 1, if its fields are spelled as those of a node value.
fn address_of_table(stack: Stack) -> Option<SocketAddr> {
    if stack.kind(1) != LuaType::Table {
        return None;
    }
    stack.field(1, c"ip");
    stack.field(1, c"port");
    let (text, port) = (stack.text(-2)?, u16::try_from(whole(stack, -1)?).ok()?);
    let ip = text.parse::<IpAddr>().ok().filter(|ip| ip.to_string() == text)?;
    Some(SocketAddr::new(ip, port))
}

/// Pushes the identifier of the node at 1, with the salt at 3. For any unusual argument it pushes nothing, and `dht.lua` decides.
fn push_id(cx: &Ctx, stack: Stack, size: Option<Size>) -> NativeResult {
    let salt = stack.bytes(3);
    if salt.is_none() && !stack.is_nil(3) {
        return Ok(Return::Values(0));
    }
    let Some(size) = size else { return Ok(Return::Values(0)) };
    let ids = NodeIds::of(cx)?;
    let digest = match stack.node_bits(1) {
        Some(node) => ids.of_node(cx, stack, node, salt.as_deref()),
        None => address_of_table(stack).map(|address| ids.compute(cx, stack, address, salt.as_deref())),
    };
    digest.into_iter().for_each(|digest| size.push(stack, digest));
    Ok(Return::Values(digest.is_some().into()))
}

/// The size that the node values among the operands at 2 to 4 need, to go with the others.
fn size_of_operands(stack: Stack) -> Option<Size> {
    let mut size = None;
    for index in (2..=4).rev() {
        match stack.kind(index) {
            LuaType::String => size = Some(Size::of_text(stack.raw_len(index))?),
            LuaType::Number => size = Some(Size::of_number(whole(stack, 1)?)?),
            LuaType::LightUserdata | LuaType::Nil => {}
            _ => return None,
        }
    }
    size.or_else(|| if stack.is_nil(1) { Size::of_text(MAX_DIGITS) } else { Size::of_bits(whole(stack, 1)?) })
}

native! {
    /// `node_id(node, bits, salt) -> number`, or nothing.
    pub(super) fn node_id(cx, stack) { push_id(cx, stack, whole(stack, 2).and_then(Size::of_number)) }

    /// `node_hex_id(node, bits, salt) -> text`, or nothing.
    pub(super) fn node_hex_id(cx, stack) { push_id(cx, stack, whole(stack, 2).and_then(Size::of_text_bits)) }

    /// `ids_of(bits, a, b, c) -> a, b, c` with identifiers in place of node values; nothing if an operand is a table, or is wrong.
    pub(super) fn ids_of(cx, stack) {
        stack.set_top(4);
        let Some(size) = size_of_operands(stack) else { return Ok(Return::Values(0)) };
        for index in 2..=4 {
            if let Some(node) = stack.node_bits(index)
                && let Some(digest) = NodeIds::of(cx)?.of_node(cx, stack, node, None)
            {
                size.push(stack, digest);
                stack.replace(index);
            }
        }
        Ok(Return::Values(3))
    }
}
