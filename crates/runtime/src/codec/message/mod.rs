//! The wire format of `splay.messages`: a MessagePack array of the kind and the arguments. docs/reference/wire-formats.md
//! describes it. Equal values have equal bytes, whatever the order of their tables in memory.

mod decode;
mod encode;
mod reader;

pub(crate) use decode::{decode_arguments, decode_value};
pub(crate) use encode::{
    Gap, Gaps, encode_canonical, encode_message, encode_numbers, encode_value, encode_value_within,
};
pub use reader::{Reader, Token, padded_value};

pub use crate::vm::raw::sized_value::SizedValue;
pub use crate::vm::raw::vector::Precision;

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

/// The types of extension for a vector of 32-bit and of 64-bit floats, which are little-endian.
const VECTOR_32_EXTENSION: u8 = 4;
const VECTOR_64_EXTENSION: u8 = 5;

/// The type of extension for a sized value: its contents, and then zeros up to the length of a string of its size.
const SIZED_EXTENSION: u8 = 6;

/// First byte of an extension whose length has one byte, and of one whose length has four.
const SHORT_EXTENSION: u8 = 0xc7;
const LONG_EXTENSION: u8 = 0xc9;

/// The number of bytes before a text of this length.
fn string_header_bytes(length: usize) -> usize {
    match length {
        0..0x20 => 1,
        0x20..0x100 => 2,
        0x100..0x1_0000 => 3,
        _ => 5,
    }
}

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
    #[error(transparent)]
    TooRepetitive(#[from] super::repeats::TooRepetitive),
}

/// Reason why bytes cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("it is malformed")]
    Malformed,
    #[error(transparent)]
    TooManyHosts(#[from] TooManyHosts),
}
