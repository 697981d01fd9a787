//! IPv4 addresses as text. Every datagram names one or two, and the standard library takes several times as
//! long.

use std::net::Ipv4Addr;

/// Longest text of an address, in bytes.
pub const MAX_BYTES: usize = 15;

/// Parses an address: four decimal numbers without leading zeros.
pub fn read(text: &[u8]) -> Option<Ipv4Addr> {
    let (mut bits, mut rest) = (0, text);
    for _ in 0..3 {
        let octet;
        (octet, rest) = octet_of(rest)?;
        rest = rest.strip_prefix(b".")?;
        bits = bits << 8 | octet;
    }
    let (octet, rest) = octet_of(rest)?;
    rest.is_empty().then(|| Ipv4Addr::from_bits(bits << 8 | octet))
}

/// Parses the number that a text begins with, of at most three digits. Returns it and the rest.
#[inline(always)]
fn octet_of(text: &[u8]) -> Option<(u32, &[u8])> {
    let digit =
        |at: usize| text.get(at).map(|byte| u32::from(byte.wrapping_sub(b'0'))).filter(|&digit| digit < 10);
    let first = digit(0)?;
    // A leading 0 is the whole number.
    let Some(second) = digit(1).filter(|_| first > 0) else { return Some((first, &text[1..])) };
    let Some(third) = digit(2) else { return Some((first * 10 + second, &text[2..])) };
    let octet = first * 100 + second * 10 + third;
    (octet < 256).then(|| (octet, &text[3..]))
}

/// Writes an address at the beginning of `text`. Returns its length.
pub fn write(text: &mut [u8; MAX_BYTES + 1], address: Ipv4Addr) -> usize {
    let mut at = 0;
    for octet in address.octets() {
        for (least, digit) in [(100, octet / 100), (10, octet / 10 % 10), (0, octet % 10)] {
            if octet >= least {
                text[at] = b'0' + digit;
                at += 1;
            }
        }
        text[at] = b'.';
        at += 1;
    }
    at - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_as_the_standard_library_has_them() {
        for octets in [[0, 0, 0, 0], [10, 0, 9, 99], [100, 101, 110, 199], [255, 200, 1, 20]] {
            let address = Ipv4Addr::from(octets);
            let mut text = [0; MAX_BYTES + 1];
            let length = write(&mut text, address);
            assert_eq!(&text[..length], address.to_string().as_bytes());
            assert_eq!(read(&text[..length]), Some(address));
        }
        for other in [
            "",
            "10.0.0",
            "10.0.0.",
            "10.0.0.01",
            "00.0.0.1",
            "10.0.0.256",
            "256.0.0.1",
            "10.0.0.1.1",
            "10.0..1",
            ".1.2.3",
            "10.0.0.x",
            "10.0.0.1 ",
            "1111.1.1.1",
            "10.999999999999",
            "::1",
        ] {
            assert_eq!((read(other.as_bytes()), other.parse::<Ipv4Addr>().ok()), (None, None), "{other}");
        }
    }
}
