//! The exports of a server and their abilities.

use crate::nbd::protocol::wire::ability;

/// Settings of a connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Config {
    /// Names of the exports.
    pub names: Names,
    /// Whether connections are encrypted.
    pub tls: Tls,
}

/// Names of the exports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Names {
    /// One export with every name, listed as "".
    #[default]
    Any,
    /// The exports in a list.
    Only(Vec<Listed>),
}

/// An export in the list for clients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listed {
    /// Name of at most 4096 bytes.
    pub name: Vec<u8>,
    /// Text for users.
    pub description: Vec<u8>,
}

impl Names {
    /// Whether an export has this name.
    pub(crate) fn contains(&self, name: &[u8]) -> bool {
        match self {
            Names::Any => true,
            Names::Only(list) => list.iter().any(|listed| listed.name == name),
        }
    }
}

/// Whether connections are encrypted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Tls {
    /// A request for encryption is refused.
    #[default]
    Off,
    /// The client decides.
    Allowed,
    /// The client must encrypt before anything else.
    Required,
}

/// Abilities of an export, as its host reports them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Abilities {
    /// It accepts writes.
    pub write: bool,
    /// It can make writes durable.
    pub flush: bool,
    /// It can discard ranges.
    pub trim: bool,
    /// Seeking costs time.
    pub rotational: bool,
    /// Several connections see the same content, and a flush covers the writes of all.
    pub multi_conn: bool,
    /// It can read ranges ahead.
    pub cache: bool,
    /// The host knows the allocated ranges, and answers requests for extents.
    pub extents: bool,
    /// The host can zero a range only if that is fast. Otherwise the ability is advertised and such requests
    /// fail with ENOTSUP, as in nbdkit.
    pub fast_zero: bool,
}

/// Preferred sizes of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockSizes {
    /// Minimum in bytes.
    pub minimum: u32,
    /// Optimum in bytes.
    pub preferred: u32,
    /// Maximum in bytes.
    pub maximum: u32,
}

/// An export that the host has opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Export {
    /// Size in bytes.
    pub size: u64,
    /// Abilities.
    pub abilities: Abilities,
    /// Text for users.
    pub description: Option<Vec<u8>>,
    /// Sent to clients that request it.
    pub block_sizes: Option<BlockSizes>,
}

impl Export {
    /// The transmission flags.
    pub(crate) fn flags(&self, structured: bool) -> u16 {
        let can = &self.abilities;
        let writing =
            [(true, ability::FUA | ability::WRITE_ZEROES | ability::FAST_ZERO), (can.trim, ability::TRIM)];
        let always = [
            (can.flush, ability::FLUSH),
            (can.rotational, ability::ROTATIONAL),
            (can.multi_conn, ability::MULTI_CONN),
            (can.cache, ability::CACHE),
            (structured, ability::DF),
            (!can.write, ability::READ_ONLY),
        ];
        let writing = writing.iter().filter(|_| can.write);
        let set = |flags, &(on, bits): &(bool, u16)| if on { flags | bits } else { flags };
        always.iter().chain(writing).fold(ability::HAS_FLAGS, set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_those_of_nbdkit() {
        let export = |abilities| Export { abilities, ..Export::default() };
        let minimal = export(Abilities { write: true, ..Abilities::default() });
        let full = export(Abilities { write: true, flush: true, trim: true, ..Abilities::default() });
        assert_eq!(full.flags(true), 0x8ed);
        assert_eq!(minimal.flags(true), 0x8c9);
        assert_eq!(export(Abilities::default()).flags(true), 0x83);
        assert_eq!(export(Abilities::default()).flags(false), 0x03);
        let shared = Abilities { multi_conn: true, rotational: true, cache: true, ..Abilities::default() };
        assert_eq!(export(shared).flags(false), 0x513);
    }
}
