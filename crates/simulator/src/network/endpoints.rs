//! Source and destination of a packet.

use std::net::{SocketAddr, SocketAddrV4};

/// The two addresses of a packet. IPv4, the usual case, takes little room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Endpoints {
    V4 { from: SocketAddrV4, to: SocketAddrV4 },
    Other(Box<[SocketAddr; 2]>),
}

impl Endpoints {
    #[inline]
    pub(super) fn new(from: SocketAddr, to: SocketAddr) -> Endpoints {
        match (from, to) {
            (SocketAddr::V4(from), SocketAddr::V4(to)) => Endpoints::V4 { from, to },
            _ => Endpoints::Other(Box::new([from, to])),
        }
    }

    #[inline]
    pub(super) fn from(&self) -> SocketAddr {
        match self {
            Endpoints::V4 { from, .. } => SocketAddr::V4(*from),
            Endpoints::Other(ends) => ends[0],
        }
    }

    #[inline]
    pub(super) fn to(&self) -> SocketAddr {
        match self {
            Endpoints::V4 { to, .. } => SocketAddr::V4(*to),
            Endpoints::Other(ends) => ends[1],
        }
    }

    /// Encodes the addresses for a recording. Each has the length of the IP address (4 or 16), its bytes, and
    /// the port (big-endian).
    #[inline]
    pub(super) fn encode(&self) -> EncodedEndpoints {
        let mut packed = EncodedEndpoints { bytes: [0; 38], length: 0 };
        match self {
            Endpoints::V4 { from, to } => {
                packed.add(from.ip().octets(), from.port());
                packed.add(to.ip().octets(), to.port());
            }
            Endpoints::Other(ends) => {
                for end in &**ends {
                    match end {
                        SocketAddr::V4(end) => packed.add(end.ip().octets(), end.port()),
                        SocketAddr::V6(end) => packed.add(end.ip().octets(), end.port()),
                    }
                }
            }
        }
        packed
    }
}

/// See [`Endpoints::encode`].
pub(super) struct EncodedEndpoints {
    bytes: [u8; 38],
    length: usize,
}

impl EncodedEndpoints {
    #[inline]
    fn add<const N: usize>(&mut self, ip: [u8; N], port: u16) {
        let [length, address @ ..] = &mut self.bytes[self.length..self.length + N + 3] else { return };
        *length = N as u8;
        address[..N].copy_from_slice(&ip);
        address[N..].copy_from_slice(&port.to_be_bytes());
        self.length += N + 3;
    }

    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

#[cfg(test)]
mod tests {
    use super::Endpoints;

    #[test]
    fn addresses_of_both_families_come_back() {
        for (from, to, bytes) in [
            ("10.0.0.1:258", "10.0.0.2:3", &b"\x04\x0a\0\0\x01\x01\x02\x04\x0a\0\0\x02\0\x03"[..]),
            (
                "[::1]:1",
                "1.2.3.4:2",
                b"\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\0\x01\x04\x01\x02\x03\x04\0\x02",
            ),
        ] {
            let (from, to) = (from.parse().unwrap(), to.parse().unwrap());
            let ends = Endpoints::new(from, to);
            assert_eq!((ends.from(), ends.to(), ends.encode().bytes()), (from, to, bytes));
        }
    }
}
