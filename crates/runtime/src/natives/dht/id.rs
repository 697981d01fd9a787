//! Identifiers as words of 64 bits, the most significant first. A text that is shorter than the
//! words is followed by zeros, which changes neither an order nor a distance.

use std::array;

const WORDS: usize = 4;
/// Hexadecimal digits of a word.
const DIGITS: usize = 16;
const EACH_BYTE: u64 = 0x0101_0101_0101_0101;

/// Turns a word whose bytes are below 16 into lowercase hexadecimal digits.
#[inline]
fn digits_of(values: u64) -> u64 {
    let is_letter = (values + 6 * EACH_BYTE) >> 4 & EACH_BYTE;
    values + u64::from(b'0') * EACH_BYTE + u64::from(b'a' - b'0' - 10) * is_letter
}

/// The eight digits of a number of 32 bits.
#[inline]
fn spell(number: u64) -> [u8; 8] {
    let fours = (number | number << 16) & 0x0000_ffff_0000_ffff;
    let pairs = (fours | fours << 8) & 0x00ff_00ff_00ff_00ff;
    digits_of((pairs | pairs << 4) & (15 * EACH_BYTE)).to_be_bytes()
}

/// Parses eight lowercase hexadecimal digits at once, with one byte of a word for each.
#[inline]
fn eight_digits(text: [u8; 8]) -> Option<u64> {
    let bytes = u64::from_be_bytes(text);
    // A digit's low four bits are its value. A letter has bit 6 set, and is worth 9 more.
    let values = ((bytes & (15 * EACH_BYTE)) + 9 * (bytes >> 6 & EACH_BYTE)) & (15 * EACH_BYTE);
    let pairs = (values | values >> 4) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs | pairs >> 8) & 0x0000_ffff_0000_ffff;
    // The text is valid if spelling out the values reproduces it.
    (digits_of(values) == bytes).then_some((fours | fours >> 16) & 0xffff_ffff)
}

/// An identifier, or a distance between two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id([u64; WORDS]);

impl Id {
    /// Of a text of up to 64 lowercase hexadecimal digits.
    pub(super) fn parse(text: &[u8]) -> Option<Id> {
        if text.is_empty() || text.len() > WORDS * DIGITS {
            return None;
        }
        let mut words = [0; WORDS];
        let (groups, rest) = text.as_chunks::<8>();
        let last = (!rest.is_empty()).then(|| array::from_fn(|at| rest.get(at).copied().unwrap_or(b'0')));
        for (index, group) in groups.iter().copied().chain(last).enumerate() {
            words[index / 2] |= eight_digits(group)? << (32 - 32 * (index % 2));
        }
        Some(Id(words))
    }

    /// Of a number.
    pub(super) fn of_number(number: u64) -> Id {
        let mut words = [0; WORDS];
        words[0] = number;
        Id(words)
    }

    /// Of the bytes of a SHA-1 digest.
    pub(super) fn of_digest(digest: [u8; 20]) -> Id {
        let mut bytes = [0; 8 * WORDS];
        bytes[..digest.len()].copy_from_slice(&digest);
        Id(array::from_fn(|word| u64::from_be_bytes(bytes.as_chunks().0[word])))
    }

    /// The first 1 to 64 bits, as a number.
    pub(super) fn number(self, bits: u32) -> u64 {
        self.0[0] >> (u64::BITS - bits)
    }

    /// All digits. The caller cuts off those that it doesn't need.
    #[inline]
    pub(super) fn text(self) -> [u8; WORDS * DIGITS] {
        let mut text = [0; WORDS * DIGITS];
        for (index, group) in text.as_chunks_mut::<8>().0.iter_mut().enumerate() {
            *group = spell(self.0[index / 2] >> (32 - 32 * (index % 2)) & 0xffff_ffff);
        }
        text
    }

    /// The first bits, followed by zeros.
    #[inline]
    pub(super) fn truncated(self, bits: u32) -> Id {
        Id(array::from_fn(|word| {
            let kept = bits.saturating_sub(word as u32 * u64::BITS);
            self.0[word] & !u64::MAX.unbounded_shr(kept)
        }))
    }

    /// The number of leading bits that it has in common with `other`.
    #[inline]
    pub(super) fn common_bits(self, other: Id) -> u32 {
        let mut bits = 0;
        for word in self.xor(other).0 {
            bits += word.leading_zeros();
            if word != 0 {
                break;
            }
        }
        bits
    }

    /// Distance of Kademlia.
    pub(super) fn xor(self, other: Id) -> Id {
        Id(array::from_fn(|i| self.0[i] ^ other.0[i]))
    }

    /// How far it is upwards to `other` on the ring.
    pub(super) fn distance(self, other: Id) -> Id {
        let mut borrow = false;
        let mut words = [0; WORDS];
        for i in (0..WORDS).rev() {
            let (part, first) = other.0[i].overflowing_sub(self.0[i]);
            let (part, second) = part.overflowing_sub(u64::from(borrow));
            (words[i], borrow) = (part, first || second);
        }
        Id(words)
    }

    /// How far it is to `other` on the ring, the shorter way around.
    pub(super) fn ring_distance(self, other: Id) -> Id {
        self.distance(other).min(other.distance(self))
    }
}

#[cfg(test)]
mod tests {
    use super::eight_digits;

    #[test]
    fn every_byte_at_every_place_is_read_as_the_standard_library_reads_it() {
        for others in [*b"00000000", *b"ffffffff", *b"9a0f3c71"] {
            for (place, byte) in (0..8).flat_map(|place| (0..=u8::MAX).map(move |byte| (place, byte))) {
                let mut text = others;
                text[place] = byte;
                let is_digit = matches!(byte, b'0'..=b'9' | b'a'..=b'f');
                let expected =
                    is_digit.then(|| u64::from_str_radix(str::from_utf8(&text).unwrap(), 16).unwrap());
                assert_eq!(eight_digits(text), expected, "{}", text.escape_ascii());
            }
        }
    }
}
