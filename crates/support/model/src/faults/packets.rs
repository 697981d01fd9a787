//! The effect of active faults on a packet from one node to another, for the simulated and the emulated
//! network. Random choices use the generator that the caller passes.

use std::time::Duration;

use super::{BurstyLoss, Fault, LinkSet};
use crate::message_kind;
use crate::seed::SplitMix64;

/// Selects the faults that apply to a packet with this datagram. That of other packets is empty.
pub fn applying<'a>(
    faults: impl IntoIterator<Item = &'a Fault, IntoIter: Clone>,
    datagram: &[u8],
) -> impl Iterator<Item = &'a Fault> + Clone {
    faults.into_iter().filter_map(move |fault| match fault {
        Fault::OfKind(fault, kind) => message_kind::selects_datagram(kind, datagram).then_some(&**fault),
        _ => Some(fault),
    })
}

/// Combines the shares of all faults that cover the packet: the probability that at least one of them
/// applies.
fn any<'a>(
    faults: impl IntoIterator<Item = &'a Fault>,
    (from, to): (u32, u32),
    share: impl Fn(&'a Fault) -> Option<(&'a LinkSet, f64)>,
) -> f64 {
    let none = |none: f64, fault| match share(fault) {
        Some((between, share)) if between.covers(from, to) => none * (1.0 - share),
        _ => none,
    };
    1.0 - faults.into_iter().fold(1.0, none)
}

/// Probability that a packet is lost, apart from [`bursts`].
pub fn loss<'a>(faults: impl IntoIterator<Item = &'a Fault> + Clone, way: (u32, u32)) -> f64 {
    if faults.clone().into_iter().any(|fault| fault.cuts(way.0, way.1)) {
        return 1.0;
    }
    any(faults, way, |fault| match fault {
        Fault::Loss(between, share) => Some((between, *share)),
        _ => None,
    })
}

/// The bursty losses that a packet with this datagram meets, each with the kind of message that it's limited to, if any.
pub fn bursts<'a>(
    faults: impl IntoIterator<Item = &'a Fault>,
    (from, to): (u32, u32),
    datagram: &[u8],
) -> impl Iterator<Item = (BurstyLoss, &'a str)> {
    faults.into_iter().filter_map(move |fault| match applying([fault], datagram).next()? {
        Fault::BurstyLoss(between, loss) if between.covers(from, to) => {
            Some((*loss, if let Fault::OfKind(_, kind) = fault { kind.as_str() } else { "" }))
        }
        _ => None,
    })
}

/// Probability that a datagram is duplicated.
pub fn duplicates<'a>(faults: impl IntoIterator<Item = &'a Fault>, way: (u32, u32)) -> f64 {
    any(faults, way, |fault| match fault {
        Fault::Duplicate(between, share) => Some((between, *share)),
        _ => None,
    })
}

/// Changes a byte of a datagram with the probability of its faults. Returns whether it did.
pub fn corrupt<'a>(
    faults: impl IntoIterator<Item = &'a Fault, IntoIter: Clone>,
    way: (u32, u32),
    random: &mut SplitMix64,
    bytes: &mut [u8],
) -> bool {
    let share = any(applying(faults, bytes), way, |fault| match fault {
        Fault::Corrupt(between, share) => Some((between, *share)),
        _ => None,
    });
    let changes = share > 0.0 && !bytes.is_empty() && random.unit() >= 1.0 - share;
    if changes {
        let place = random.below_u64(bytes.len() as u64) as usize;
        // XOR with 1 to 255 always changes the byte.
        bytes[place] ^= 1 + random.below(255) as u8;
    }
    changes
}

/// Returns the extra delay of a packet in nanoseconds. Jitter can make it negative.
pub fn late<'a>(
    faults: impl IntoIterator<Item = &'a Fault>,
    (from, to): (u32, u32),
    random: &mut SplitMix64,
) -> i128 {
    let nanoseconds = |time: Duration| time.as_nanos() as f64;
    let late = |fault: &Fault| match fault {
        // A constant delay takes nothing from the random generator.
        Fault::Delay(between, least, most) if between.covers(from, to) => {
            if least == most {
                least.as_nanos() as i128
            } else {
                (nanoseconds(*least) + random.unit() * nanoseconds(*most - *least)) as i128
            }
        }
        Fault::Jitter(between, deviation) if between.covers(from, to) => {
            (nanoseconds(*deviation) * random.normal()) as i128
        }
        Fault::Reorder(between, share, by) if between.covers(from, to) => {
            i128::from(random.unit() < *share) * by.as_nanos() as i128
        }
        _ => 0,
    };
    faults.into_iter().map(late).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::NodeSet;

    fn faults() -> Vec<Fault> {
        let ahead = || LinkSet::one_way(NodeSet::numbers([1]), NodeSet::numbers([2]));
        vec![
            Fault::Loss(ahead(), 0.5),
            Fault::Loss(LinkSet::all(), 0.2),
            Fault::Duplicate(ahead(), 0.1),
            Fault::Delay(ahead(), Duration::from_millis(5), Duration::from_millis(5)),
            Fault::Delay(LinkSet::all(), Duration::from_millis(1), Duration::from_millis(3)),
            Fault::Corrupt(ahead(), 1.0),
        ]
    }

    #[test]
    fn faults_of_one_way_add_up() {
        let (faults, near) = (faults(), |a: f64, b: f64| (a - b).abs() < 1e-9);
        assert!(near(loss(&faults, (1, 2)), 0.6) && near(loss(&faults, (2, 1)), 0.2));
        assert!(near(duplicates(&faults, (1, 2)), 0.1) && near(duplicates(&faults, (2, 1)), 0.0));
        let cut = [Fault::Drop(LinkSet::one_way(NodeSet::numbers([2]), NodeSet::All))];
        assert_eq!((loss(&cut, (2, 1)), loss(&cut, (1, 2))), (1.0, 0.0));
        let mut random = SplitMix64::new(4);
        for _ in 0..100 {
            assert!((6_000_000..8_000_000).contains(&late(&faults, (1, 2), &mut random)));
            assert!((1_000_000..3_000_000).contains(&late(&faults, (2, 1), &mut random)));
        }
    }

    #[test]
    fn one_byte_is_another() {
        let (faults, mut random) = (faults(), SplitMix64::new(4));
        for _ in 0..100 {
            let mut bytes = *b"12345678";
            corrupt(&faults, (1, 2), &mut random, &mut bytes);
            assert_eq!(bytes.iter().zip(b"12345678").filter(|(a, b)| a != b).count(), 1);
            let sound = bytes;
            corrupt(&faults, (2, 1), &mut random, &mut bytes);
            assert_eq!(bytes, sound);
        }
        corrupt(&faults, (1, 2), &mut random, &mut []);
    }
}
