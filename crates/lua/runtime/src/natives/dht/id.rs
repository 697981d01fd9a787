//! Identifiers as words of 64 bits, the most significant first. A text that is shorter than the
//! words is followed by zeros, which changes neither an order nor a distance.

use std::array;

const WORDS: usize = 4;
/// Hexadecimal digits of a word.
const DIGITS: usize = 16;

/// Value of each byte as a lowercase hexadecimal digit; 255 for others.
const VALUES: [u8; 256] = {
    let mut values = [255; 256];
    let mut value = 0;
    while value < 16 {
        values[b"0123456789abcdef"[value] as usize] = value as u8;
        value += 1;
    }
    values
};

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
        for (word, part) in words.iter_mut().zip(text.chunks(DIGITS)) {
            let (mut number, mut all) = (0, 0);
            for byte in part {
                let value = VALUES[usize::from(*byte)];
                all |= value;
                number = number << 4 | u64::from(value & 15);
            }
            if all > 15 {
                return None;
            }
            *word = number << (4 * (DIGITS - part.len()));
        }
        Some(Id(words))
    }

    /// Of a number.
    pub(super) fn of_number(number: u64) -> Id {
        let mut words = [0; WORDS];
        words[0] = number;
        Id(words)
    }

    /// The first `digits` digits.
    pub(super) fn text(self, digits: usize) -> String {
        let mut text: String = self.0.iter().map(|word| format!("{word:016x}")).collect();
        text.truncate(digits);
        text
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
