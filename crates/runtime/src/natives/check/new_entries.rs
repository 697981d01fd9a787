//! Reduces an exposed state to the entries that its set has gained.
//!
//! Until its deadline, `check.set` only has to confirm that somebody added each element that shows up. Decoding and scanning every
//! node's whole set after every change would dwarf the cost of the simulation. Encoded tables are sorted, so a single pass over
//! the old and the new bytes finds the few entries that need a look.

use crate::codec::benc;

/// Remembers one node's set.
#[derive(Default)]
pub struct NewEntries {
    /// The encoded set.
    previous: Vec<u8>,
    /// The offset at which each of its entries ends.
    ends: Vec<usize>,
}

impl NewEntries {
    /// Encodes a state whose set has at least the entries that weren't there last time. The set is the state's `field`, or else the
    /// state itself. `None`: there's no table in that place.
    pub fn take(&mut self, state: &[u8], field: Option<&str>) -> Option<Vec<u8>> {
        let Some(field) = field else { return self.take_from_table(state) };
        let mut reduced = vec![b'd'];
        benc::write_string(&mut reduced, field.as_bytes());
        reduced.extend(self.take_from_table(rest_from(state, &reduced[1..])?)?);
        reduced.push(b'e');
        Some(reduced)
    }

    /// `table` may be followed by other bytes.
    fn take_from_table(&mut self, table: &[u8]) -> Option<Vec<u8>> {
        let is_list = *table.first().filter(|first| b"ld".contains(first))? == b'l';
        let old_ends = if self.previous.first() == table.first() { &self.ends[..] } else { &[] };
        let (mut gained, mut ends) = (vec![b'd'], Vec::with_capacity(old_ends.len() + 16));
        let (mut at, mut old_at, mut old_index) = (1, 1, 0);
        loop {
            // Skip the entries that both have in common, without parsing them.
            let common = common_length(&table[at..], self.previous.get(old_at..).unwrap_or_default());
            let same = &old_ends[old_index..];
            let same = &same[..same.partition_point(|end| *end <= old_at + common)];
            ends.extend(same.iter().map(|end| end - old_at + at));
            if let Some(&last) = same.last() {
                (at, old_at, old_index) = (at + last - old_at, last, old_index + same.len());
            }
            if *table.get(at)? == b'e' {
                break;
            }
            let mut end = at + benc::skip(&table[at..]).ok()?;
            if is_list {
                // In a list of booleans, the indices are the elements, so both lists have to stay in step.
                benc::write_integer(&mut gained, ends.len() as i64 + 1);
                if let Some(&old_end) = old_ends.get(old_index) {
                    (old_at, old_index) = (old_end, old_index + 1);
                }
            } else {
                end += benc::skip(&table[end..]).ok()?;
            }
            gained.extend_from_slice(&table[at..end]);
            ends.push(end);
            at = end;
        }
        table[..at].clone_into(&mut self.previous);
        self.ends = ends;
        gained.push(b'e');
        Some(gained)
    }
}

/// The encoded value of a field in an encoded state.
pub(super) fn field_of<'a>(state: &'a [u8], field: &str) -> Option<&'a [u8]> {
    let mut key = Vec::new();
    benc::write_string(&mut key, field.as_bytes());
    let rest = rest_from(state, &key)?;
    Some(&rest[..benc::skip(rest).ok()?])
}

/// The bytes of a dictionary from the value of an encoded key onwards.
fn rest_from<'a>(dictionary: &'a [u8], key: &[u8]) -> Option<&'a [u8]> {
    let mut rest = dictionary.strip_prefix(b"d")?;
    while !rest.starts_with(key) {
        for _key_and_value in 0..2 {
            rest = &rest[benc::skip(rest).ok()?..];
        }
    }
    Some(&rest[key.len()..])
}

fn common_length(a: &[u8], b: &[u8]) -> usize {
    let blocks = a.as_chunks::<16>().0.iter().zip(b.as_chunks::<16>().0);
    let whole = 16 * blocks.take_while(|(a, b)| a == b).count();
    whole + a[whole..].iter().zip(&b[whole..]).take_while(|(a, b)| a == b).count()
}
