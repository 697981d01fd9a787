//! MessagePack without Lua, token by token.

use std::net::{IpAddr, SocketAddr};

use super::{
    DecodeError, LONG_EXTENSION, NODE_EXTENSION, Precision, SHORT_EXTENSION, SIZED_EXTENSION, SizedValue,
    VECTOR_32_EXTENSION, VECTOR_64_EXTENSION, VIEW_EXTENSION, VIEW_WITH_DATA_EXTENSION, string_header_bytes,
};

/// A value, or the beginning of a table.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Token<'a> {
    Nil,
    Boolean(bool),
    Number(f64),
    Bytes(&'a [u8]),
    Node(SocketAddr),
    /// N values follow.
    Array(usize),
    /// N keys follow, each with its value.
    Map(usize),
    /// The [entries](Reader::entry) of a partial view follow. After them, `bytes_after` bytes must be left.
    View {
        count: usize,
        has_data: bool,
        bytes_after: usize,
    },
    /// The bytes of its elements.
    Vector(Precision, &'a [u8]),
    /// A value with this declared size. [`padded_value`] finds its contents in the bytes.
    Padded(usize, &'a [u8]),
}

/// Reads the contents of a sized value, which padding follows.
pub fn padded_value(size: usize, bytes: &[u8]) -> Result<SizedValue<'_>, DecodeError> {
    let (mut reader, mut unread) = (Reader::new(bytes), 1);
    while unread > 0 {
        unread -= 1;
        match reader.token()? {
            Token::Array(count) => unread += count,
            Token::Map(count) => unread += 2 * count,
            Token::View { bytes_after, .. } => {
                let entries = reader.bytes_left().checked_sub(bytes_after).ok_or(DecodeError::Malformed)?;
                reader.take(entries)?;
            }
            _ => {}
        }
    }
    SizedValue::new(size, &bytes[..bytes.len() - reader.bytes_left()]).ok_or(DecodeError::Malformed)
}

/// A position in encoded bytes.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// Values that tables may still announce. Each takes a byte at least, so lengths cannot make the receiver allocate more than
    /// the size of the input justifies.
    values_left: usize,
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, values_left: bytes.len() }
    }

    /// Reads the beginning of a message. Returns its kind and the number of its arguments.
    #[inline]
    pub fn header(&mut self) -> Result<(&'a [u8], usize), DecodeError> {
        match (self.token()?, self.token()?) {
            (Token::Array(count @ 1..), Token::Bytes(kind)) => Ok((kind, count - 1)),
            _ => Err(DecodeError::Malformed),
        }
    }

    pub fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn bytes_left(&self) -> usize {
        self.rest.len()
    }

    /// Reads the node and the age of a view's entry.
    #[inline(always)]
    pub fn entry(&mut self) -> Result<(SocketAddr, f64), DecodeError> {
        if let [0xc7, 6, NODE_EXTENSION, a, b, c, d, high, low, age @ 0..0x80, ref rest @ ..] = *self.rest {
            self.rest = rest;
            return Ok((SocketAddr::from(([a, b, c, d], u16::from_be_bytes([high, low]))), age.into()));
        }
        match (self.token()?, self.token()?) {
            (Token::Node(node), Token::Number(age)) => Ok((node, age)),
            _ => Err(DecodeError::Malformed),
        }
    }

    /// Reads any extension but a node.
    fn extension(&mut self, first: u8) -> Result<Token<'a>, DecodeError> {
        let from_first = self.rest.len() + 1;
        let (length, [extension]) = (self.length(first - SHORT_EXTENSION)?, self.fixed()?);
        let bytes_after = self.rest.len().checked_sub(length).ok_or(DecodeError::Malformed)?;
        match extension {
            VIEW_EXTENSION | VIEW_WITH_DATA_EXTENSION if first == LONG_EXTENSION => {
                let count = self.length(1).and_then(|count| self.announce(count))?;
                Ok(Token::View { count, has_data: extension == VIEW_WITH_DATA_EXTENSION, bytes_after })
            }
            VECTOR_32_EXTENSION | VECTOR_64_EXTENSION => {
                let precision =
                    if extension == VECTOR_32_EXTENSION { Precision::Single } else { Precision::Double };
                precision.length_of(length).ok_or(DecodeError::Malformed)?;
                Ok(Token::Vector(precision, self.take(length)?))
            }
            SIZED_EXTENSION => {
                let whole = from_first - bytes_after;
                let mut sizes = whole.saturating_sub(5)..whole;
                let size = sizes.find(|size| string_header_bytes(*size) + size == whole);
                Ok(Token::Padded(size.ok_or(DecodeError::Malformed)?, self.take(length)?))
            }
            _ => Err(DecodeError::Malformed),
        }
    }

    #[inline(always)]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or(DecodeError::Malformed)?;
        self.rest = rest;
        Ok(*bytes)
    }

    #[inline(always)]
    fn bytes(&mut self, length: usize) -> Result<Token<'a>, DecodeError> {
        self.take(length).map(Token::Bytes)
    }

    #[inline(always)]
    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        self.rest.split_off(..length).ok_or(DecodeError::Malformed)
    }

    /// Reads a length of 1, 2 or 4 bytes, by the logarithm of that number.
    fn length(&mut self, log_bytes: u8) -> Result<usize, DecodeError> {
        Ok(match log_bytes {
            0 => u8::from_be_bytes(self.fixed()?).into(),
            1 => u16::from_be_bytes(self.fixed()?).into(),
            _ => u32::from_be_bytes(self.fixed()?) as usize,
        })
    }

    #[inline(always)]
    fn announce(&mut self, count: usize) -> Result<usize, DecodeError> {
        self.values_left = self.values_left.checked_sub(count).ok_or(DecodeError::Malformed)?;
        Ok(count)
    }

    #[inline(always)]
    pub fn token(&mut self) -> Result<Token<'a>, DecodeError> {
        let [first] = self.fixed()?;
        Ok(match first {
            0x00..=0x7f => Token::Number(first.into()),
            0x80..=0x8f => Token::Map(self.announce((first & 0x0f).into())?),
            0x90..=0x9f => Token::Array(self.announce((first & 0x0f).into())?),
            0xa0..=0xbf => self.bytes((first & 0x1f).into())?,
            SHORT_EXTENSION if self.rest.get(1) == Some(&NODE_EXTENSION) => {
                let ip: IpAddr = match self.fixed()? {
                    [6, NODE_EXTENSION] => self.fixed::<4>()?.into(),
                    [18, NODE_EXTENSION] => self.fixed::<16>()?.into(),
                    _ => return Err(DecodeError::Malformed),
                };
                Token::Node(SocketAddr::new(ip, u16::from_be_bytes(self.fixed()?)))
            }
            0xcb => Token::Number(f64::from_be_bytes(self.fixed()?)),
            _ => self.rare_token(first)?,
        })
    }

    fn rare_token(&mut self, first: u8) -> Result<Token<'a>, DecodeError> {
        Ok(match first {
            0xc0 => Token::Nil,
            0xc2 | 0xc3 => Token::Boolean(first == 0xc3),
            0xc4..=0xc6 => self.length(first - 0xc4).and_then(|length| self.bytes(length))?,
            SHORT_EXTENSION..=LONG_EXTENSION => self.extension(first)?,
            0xca => Token::Number(f32::from_be_bytes(self.fixed()?).into()),
            0xcc..=0xce => Token::Number(self.length(first - 0xcc)? as f64),
            0xcf => Token::Number(u64::from_be_bytes(self.fixed()?) as f64),
            0xd0 => Token::Number(i8::from_be_bytes(self.fixed()?).into()),
            0xd1 => Token::Number(i16::from_be_bytes(self.fixed()?).into()),
            0xd2 => Token::Number(i32::from_be_bytes(self.fixed()?).into()),
            0xd3 => Token::Number(i64::from_be_bytes(self.fixed()?) as f64),
            0xd9..=0xdb => self.length(first - 0xd9).and_then(|length| self.bytes(length))?,
            0xdc | 0xdd => Token::Array(self.length(first - 0xdb).and_then(|count| self.announce(count))?),
            0xde | 0xdf => Token::Map(self.length(first - 0xdd).and_then(|count| self.announce(count))?),
            0xe0..=0xff => Token::Number(first.cast_signed().into()),
            _ => return Err(DecodeError::Malformed),
        })
    }
}
