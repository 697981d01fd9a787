//! Node values: addresses as light userdata. Lua compares them without reading memory, and the collector never sees them.
//! One has a port and a host. Hosts of 10.0.0.0/8, where simulated instances are, stand for themselves; others are numbers
//! in a table of the worker.
//!
//! Node values need no allocation, but because the collector never sees them, that table can never shrink.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rustc_hash::FxHashMap;

use super::native::{NativeError, Return};
use super::stack::{LuaType, Stack};
use crate::BUILTINS;
use crate::native;
use crate::vm::ctx::Ctx;
use crate::vm::sharing::shared::push_ipv4;

/// The highest bits of each node value. No pointer has them.
const TAG: u64 = 0x4e4f << 48;

/// The bit that is set if the host is a number in the table.
const IS_LISTED: u64 = 1 << 40;

/// Most hosts in the table from each [`Origin`]. Nothing tells when a node value is garbage, so hosts stay there.
pub const MAX_HOSTS: usize = 1 << 16;

/// The source of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The program, or its job.
    Program,
    /// A message. Peers cannot use up the room for the program's hosts.
    Peer,
}

/// The hosts outside 10.0.0.0/8 that have node values.
#[derive(Debug, Default)]
pub struct HostTable {
    hosts: Vec<IpAddr>,
    /// Never iterated.
    numbers: FxHashMap<IpAddr, u32>,
    /// Number of hosts by origin.
    counts: [usize; 2],
}

impl HostTable {
    /// Returns the number of a host; `None`: it is new, and the table is full.
    fn number(&mut self, host: IpAddr, origin: Origin) -> Option<u32> {
        if let Some(number) = self.numbers.get(&host) {
            return Some(*number);
        }
        let count = Some(&mut self.counts[origin as usize]).filter(|count| **count < MAX_HOSTS)?;
        *count += 1;
        let number = self.hosts.len() as u32;
        self.hosts.push(host);
        self.numbers.insert(host, number);
        Some(number)
    }
}

/// The table of hosts is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("node values name more than {MAX_HOSTS} hosts")]
pub struct TooManyHosts;

impl From<TooManyHosts> for NativeError {
    fn from(error: TooManyHosts) -> Self {
        error.to_string().into()
    }
}

/// A node value without its tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct NodeBits(pub(in crate::vm) u64);

impl NodeBits {
    pub const BITS: u32 = IS_LISTED.ilog2() + 1;

    #[inline]
    pub fn of(address: SocketAddr, origin: Origin) -> Result<NodeBits, TooManyHosts> {
        let host = match address.ip().to_canonical() {
            IpAddr::V4(ip) if ip.octets()[0] == 10 => u64::from(ip.to_bits() & 0x00ff_ffff) << 16,
            ip => {
                let number =
                    Ctx::with_running(|cx| cx.totals.hosts.borrow_mut().number(ip, origin)).flatten();
                IS_LISTED | u64::from(number.ok_or(TooManyHosts)?) << 16
            }
        };
        Ok(NodeBits(host | u64::from(address.port())))
    }

    #[inline]
    pub fn address(self) -> Option<SocketAddr> {
        let host = (self.0 >> 16) as u32 & 0x00ff_ffff;
        let ip = match self.0 & IS_LISTED {
            0 => Ipv4Addr::from_bits(10 << 24 | host).into(),
            _ => Ctx::with_running(|cx| cx.totals.hosts.borrow().hosts.get(host as usize).copied())??,
        };
        Some(SocketAddr::new(ip, self.0 as u16))
    }
}

impl Stack<'_> {
    /// Pushes a node value. The state has their [metatable](install).
    #[inline]
    pub(crate) fn push_node(self, address: SocketAddr, origin: Origin) -> Result<(), TooManyHosts> {
        NodeBits::of(address, origin).map(|node| self.push_node_bits(node))
    }

    #[inline]
    pub(crate) fn push_node_bits(self, node: NodeBits) {
        self.push_light(std::ptr::without_provenance_mut((TAG | node.0) as usize));
    }

    #[inline]
    pub(crate) fn node_bits(self, index: i32) -> Option<NodeBits> {
        let bits =
            (self.kind(index) == LuaType::LightUserdata).then(|| self.userdata(index).addr() as u64 ^ TAG)?;
        (bits >> NodeBits::BITS == 0).then_some(NodeBits(bits))
    }

    /// The address of a node value.
    #[inline]
    pub fn node(self, index: i32) -> Option<SocketAddr> {
        self.node_bits(index)?.address()
    }

    /// Whether a value is a table or a node value. [`Stack::field`] reads `ip` and `port` of both.
    pub fn has_node_fields(self, index: i32) -> bool {
        self.kind(index) == LuaType::Table || self.node(index).is_some()
    }

    /// Pushes a field of a node value, or nil.
    pub(crate) fn push_node_field(self, address: SocketAddr, name: &[u8]) {
        match (name, address.ip()) {
            (b"ip", IpAddr::V4(ip)) => push_ipv4(self, ip),
            (b"ip", ip) => self.push_str(&ip.to_string()),
            (b"port", _) => self.push_int(address.port().into()),
            (b"position", _) => match self.running().and_then(|cx| (BUILTINS.position_at)(cx, address)) {
                Some(position) => self.push_int(position.into()),
                None => self.push_nil(),
            },
            _ => self.push_nil(),
        }
    }
}

/// Pushes a node value in a state that may have had none. Returns false and pushes nothing if there can be none.
#[cold]
pub(crate) fn push_decoded(stack: Stack, address: SocketAddr) -> bool {
    stack.running().is_some() && {
        install(stack);
        stack.push_node(address, Origin::Peer).is_ok()
    }
}

/// LuaJIT numbers the upper bits of light userdata in the order in which a state first sees them, and hashes that number.
/// This fixes the order, so that a table with node values as keys doesn't depend on which came first.
pub(in crate::vm) fn register_upper_bits(stack: Stack) {
    stack.push_light(super::native::request_mark());
    stack.push_light(std::ptr::null_mut());
    // The top bit of a host in 10.0.0.0/8 is one of the upper bits.
    for bits in [0, IS_LISTED, IS_LISTED >> 1] {
        stack.push_node_bits(NodeBits(bits));
    }
    stack.pop(5);
}

/// Gives node values their fields and operators. All light userdata of a state have one metatable.
pub(crate) fn install(stack: Stack) {
    stack.push_light(std::ptr::null_mut());
    if !stack.metatable(-1) {
        stack.new_table(0, 8);
        stack.add_functions(&[
            (c"__index", field),
            (c"__newindex", set_field),
            (c"__tostring", text),
            (c"__concat", concatenate),
            (c"__lt", is_less),
        ]);
        stack.push_bool(false);
        stack.set_field(-2, c"__metatable");
        stack.push_value(-1);
        stack.set_metatable(-3);
    }
    stack.pop(2);
}

fn operand(stack: Stack, index: i32, operation: &str) -> Result<SocketAddr, NativeError> {
    stack
        .node(index)
        .ok_or_else(|| format!("attempt to {operation} a {} value", stack.type_name(index)).into())
}

native! {
    fn field(_cx, stack) {
        stack.push_node_field(operand(stack, 1, "index")?, &stack.bytes(2).unwrap_or_default());
        Ok(Return::Values(1))
    }

    fn set_field(_cx, stack) {
        operand(stack, 1, "index")?;
        Err("a node value cannot be changed; use it as a key, or put it into a table".into())
    }

    fn text(_cx, stack) {
        match stack.node(1) {
            Some(address) => stack.push_str(&address.to_string()),
            None if stack.userdata(1).is_null() => stack.push_str("userdata: NULL"),
            None => stack.push_str(&format!("userdata: {:p}", stack.userdata(1))),
        }
        Ok(Return::Values(1))
    }

    fn concatenate(_cx, stack) {
        let part = |index| match stack.bytes(index).as_deref() {
            Some(bytes) => Ok(bytes.to_vec()),
            None => operand(stack, index, "concatenate").map(|address| address.to_string().into_bytes()),
        };
        stack.push_bytes(&[part(1)?, part(2)?].concat());
        Ok(Return::Values(1))
    }

    fn is_less(_cx, stack) {
        stack.push_bool(operand(stack, 1, "compare")? < operand(stack, 2, "compare")?);
        Ok(Return::Values(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_cannot_grow_the_table_without_bound() {
        let mut table = HostTable::default();
        let host = |number: usize| IpAddr::from(Ipv4Addr::from_bits(0xc000_0000 + number as u32));
        let taken = (0..2 * MAX_HOSTS).filter_map(|number| table.number(host(number), Origin::Peer)).count();
        assert_eq!((taken, table.hosts.len()), (MAX_HOSTS, MAX_HOSTS));
        let own = table.number(host(3 * MAX_HOSTS), Origin::Program);
        assert_eq!(own, Some(MAX_HOSTS as u32));
        assert_eq!(table.number(host(3 * MAX_HOSTS), Origin::Peer), own);
    }
}
