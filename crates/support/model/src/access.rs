//! How a node is attached to the network: its uplink, its downlink, and whether it is behind NAT. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use crate::quantity::{exact_rate_text, rate};

/// The environment variable that holds the access links of a job's groups.
pub const ACCESS_VARIABLE: &str = "SPLAY_ACCESS";

/// How long a NAT keeps a UDP mapping after the last outgoing datagram: the minimum that RFC 4787 allows.
pub const MAPPING_LIFETIME: Duration = Duration::from_secs(120);

/// A node's access link, written as `up=20Mbps:down=50Mbps:nat`. All of the node's flows share it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Access {
    /// Bits per second; `None` means unlimited.
    pub up_bps: Option<u64>,
    pub down_bps: Option<u64>,
    /// The node refuses connections, and only receives datagrams from addresses that it has recently sent to.
    pub is_behind_nat: bool,
}

impl Access {
    /// The rate of a link that exists, but doesn't limit anything at the moment.
    pub const UNLIMITED: u64 = u64::MAX;

    /// Whether it has no effect.
    pub fn is_open(&self) -> bool {
        *self == Access::default()
    }
}

impl FromStr for Access {
    type Err = String;

    fn from_str(text: &str) -> Result<Access, String> {
        let mut access = Access::default();
        for setting in text.split(':').map(str::trim) {
            let set = |field: &mut Option<u64>, value: &str| match field.replace(rate(value)?) {
                Some(_) => Err(format!("`{setting}` sets a rate that is already set")),
                None => Ok(()),
            };
            match setting.split_once('=') {
                Some(("up", value)) => set(&mut access.up_bps, value)?,
                Some(("down", value)) => set(&mut access.down_bps, value)?,
                Some(("bandwidth", value)) => {
                    set(&mut access.up_bps, value)?;
                    set(&mut access.down_bps, value)?;
                }
                None if setting == "nat" => access.is_behind_nat = true,
                _ => {
                    return Err(format!(
                        "`{setting}` is not one of up=RATE, down=RATE, bandwidth=RATE, nat and cores=N"
                    ));
                }
            }
        }
        Ok(access)
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rates = match (self.up_bps, self.down_bps) {
            (up, down) if up == down => [("bandwidth", up), ("", None)],
            (up, down) => [("up", up), ("down", down)],
        };
        let rates =
            rates.into_iter().filter_map(|(name, bits)| Some(format!("{name}={}", exact_rate_text(bits?))));
        f.write_str(&rates.chain(self.is_behind_nat.then(|| "nat".to_owned())).collect::<Vec<_>>().join(":"))
    }
}

/// The UDP mappings of a NAT that filters by address and port (RFC 4787, section 5), as Linux does. `K` identifies the
/// inner socket.
#[derive(Debug)]
pub struct NatMappings<K> {
    last_sent: BTreeMap<(K, SocketAddr), Duration>,
    /// The number of mappings at which the expired ones are removed.
    sweep_at: usize,
}

impl<K> Default for NatMappings<K> {
    fn default() -> Self {
        NatMappings { last_sent: BTreeMap::new(), sweep_at: 0 }
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

impl<K: Ord> NatMappings<K> {
    /// Records an outgoing datagram.
    pub fn open(&mut self, inner: K, outer: SocketAddr, now: Duration) {
        if self.last_sent.len() > self.sweep_at {
            self.last_sent.retain(|_, sent| now < *sent + MAPPING_LIFETIME);
            self.sweep_at = 2 * self.last_sent.len() + 64;
        }
        self.last_sent.insert((inner, canonical(outer)), now);
    }

    /// Whether an incoming datagram gets through.
    pub fn admits(&self, inner: K, outer: SocketAddr, now: Duration) -> bool {
        self.last_sent.get(&(inner, canonical(outer))).is_some_and(|sent| now < *sent + MAPPING_LIFETIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_survives_a_round_trip() {
        for text in ["up=20Mbps:down=50Mbps:nat", "bandwidth=1Gbps", "down=1234567bps", "nat"] {
            assert_eq!(text.parse::<Access>().unwrap().to_string(), text);
        }
        for (text, expected) in [
            ("uplink=1Mbps", "`uplink=1Mbps` is not one of up=RATE"),
            ("bandwidth=1Mbps:up=2Mbps", "`up=2Mbps` sets a rate that is already set"),
            ("", "is not one of"),
        ] {
            assert!(text.parse::<Access>().unwrap_err().contains(expected), "{text}");
        }
    }

    #[test]
    fn a_mapping_admits_one_peer_until_it_expires() {
        let (mut mappings, at) = (NatMappings::default(), Duration::from_secs);
        let [peer, other_port] = ["192.0.2.1:7", "192.0.2.1:8"].map(|text| text.parse().unwrap());
        mappings.open(1, peer, at(10));
        assert!(mappings.admits(1, peer, at(129)) && !mappings.admits(1, peer, at(130)));
        assert!(!mappings.admits(1, other_port, at(11)) && !mappings.admits(2, peer, at(11)));
    }
}
