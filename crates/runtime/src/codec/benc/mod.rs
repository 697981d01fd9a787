//! Bencode with SPLAY's extensions, read from and written to the raw Lua stack.
//!
//! | Lua value | bytes |
//! |---|---|
//! | `nil`, `true`, `false` | `n`, `t`, `f` |
//! | string | `<length>:<bytes>` |
//! | number | `i` digits `e`; fractions in plain decimal notation, `iinfe`, `i-infe`, `inane` |
//! | table whose keys are exactly 1..n | `l` items `e` |
//! | any other table | `d` (key value)* `e` |
//!
//! Keys are written in one order whatever the table's own: numbers ascending, strings bytewise
//! (as BitTorrent wants them), `false`, `true`, then tables by their bytes. Decoders here accept
//! any order, duplicates (the last one wins) and everything older encoders wrote.
//!
//! Nothing here allocates from a length found in the input, and nesting is bounded, so hostile
//! bytes cost at most time linear in their number.

pub(crate) mod array;
mod cache;
mod decode;
mod encode;
mod node;
mod packed;
mod reader;
mod record;
#[cfg(test)]
mod tests;

pub(crate) use cache::TableCache;
pub use decode::{decode, decode_list_values, decode_list_values_from};
pub use encode::{encode, encode_range, write_integer, write_string};
pub(crate) use encode::{encode_again, number_bytes};
pub use node::read_node;
pub use packed::{Packed, read_packed};
pub use reader::{Items, Reader, Value, skip};

/// Deepest nesting of tables. Far beyond what messages use, and small enough for the native
/// stack of a thread.
pub const MAX_DEPTH: usize = 128;

/// Most values that [`decode_list_values`] puts on a Lua stack: half of LuaJIT's limit for a C function.
pub const MAX_VALUES: usize = 4000;

/// Reason why a value cannot be encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// Functions, userdata, threads and cdata have no encoding.
    #[error("cannot encode a {0} value")]
    Unsupported(&'static str),
    /// Nested beyond [`MAX_DEPTH`], which every cyclic table is.
    #[error("table is cyclic or nested deeper than {MAX_DEPTH}")]
    TooDeep,
    #[error(transparent)]
    TooRepetitive(#[from] super::repeats::TooRepetitive),
    /// The Lua stack cannot grow.
    #[error("no room on the Lua stack")]
    StackFull,
}

/// Reason why bytes cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends inside a value.
    #[error("truncated data")]
    Truncated,
    /// A byte that starts no value.
    #[error("unexpected byte 0x{byte:02x} at offset {offset}")]
    Unexpected {
        byte: u8,
        /// Offset in the input.
        offset: usize,
    },
    /// Text between `i` and `e` that is no number.
    #[error("malformed number at offset {offset}")]
    BadNumber {
        /// Offset of the text.
        offset: usize,
    },
    /// A string length that is no length.
    #[error("malformed string length at offset {offset}")]
    BadLength {
        /// Offset of the length.
        offset: usize,
    },
    /// A dictionary key that Lua does not allow: nil or not-a-number.
    #[error("invalid dictionary key at offset {offset}")]
    BadKey {
        /// Offset of the key.
        offset: usize,
    },
    /// Nested beyond [`MAX_DEPTH`].
    #[error("nested deeper than {MAX_DEPTH}")]
    TooDeep,
    /// More values than [`MAX_VALUES`], or the Lua stack cannot grow.
    #[error("too many values")]
    TooManyValues,
}
