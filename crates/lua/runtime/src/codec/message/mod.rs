//! The wire format of `splay.messages`: a MessagePack array of the kind and the arguments. docs/reference/wire-formats.md
//! describes it. Equal values have equal bytes, whatever the order of their tables in memory.

mod decode;
mod encode;
mod reader;

pub(crate) use decode::{decode_arguments, decode_value};
pub(crate) use encode::{Gaps, encode_canonical, encode_message, encode_numbers, encode_value};
pub use reader::{Reader, Token};

use super::benc::MAX_DEPTH;
use crate::vm::raw::node_value::TooManyHosts;

/// Most arguments of a message.
pub const MAX_ARGUMENTS: usize = 200;

/// MessagePack's type of extension for a node: an IP address of 4 or 16 bytes, and a port.
const NODE_EXTENSION: u8 = 1;

/// The types of extension for a partial view. Its content is the number of its entries, and then the node and the age of each. With
/// the second type, data follow each age.
const VIEW_EXTENSION: u8 = 2;
const VIEW_WITH_DATA_EXTENSION: u8 = 3;

/// First byte of an extension whose length has four bytes.
const LONG_EXTENSION: u8 = 0xc9;

/// Reason why values cannot be encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    #[error("cannot send a {0} value")]
    Unsupported(&'static str),
    #[error("a table is cyclic or nested deeper than {MAX_DEPTH}")]
    TooDeep,
    #[error("more than {MAX_ARGUMENTS} arguments")]
    TooManyArguments,
    #[error("more than {0} bytes")]
    TooLarge(usize),
}

/// Reason why bytes cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("it is malformed")]
    Malformed,
    #[error(transparent)]
    TooManyHosts(#[from] TooManyHosts),
}
