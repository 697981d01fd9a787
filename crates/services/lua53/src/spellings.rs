//! Finds data whose name spells a whole number differently.
//!
//! Scripts build file names and keys from numbers, as in `"blocks/" .. offset / 4096`. LuaJIT writes that as `blocks/2`, and
//! Lua 5.3 as `blocks/2.0`. A script that moves between the two would take its own data for absent.
//!
//! The two names can't simply be merged, because `v1` and `v1.0` may well be different things. So the interpreter reports
//! the floats that it turns into text. If a missing name got its `.0` that way, it stands for the stored name without it.
//! In any other case, a stored name with the other spelling is only worth a warning.

use std::cell::RefCell;
use std::collections::BTreeSet;

/// A name is normally used right after it's built, but a large request may build a few thousand of them first.
const REMEMBERED_FLOATS: usize = 16_384;

/// Lua writes larger floats with an exponent.
const MAX_DIGITS: usize = 14;

/// Longer names are data rather than names, and searching their spellings would be expensive.
const MAX_NAME_BYTES: usize = 4096;

/// How many of a name's numbers are respelled, counting from its end: singly or all at once, and in every combination.
const SINGLE_NUMBERS: usize = 16;
const COMBINED_NUMBERS: usize = 4;

thread_local! {
    /// The whole floats that were turned into text, without their signs: the latest ones, and the batch before them.
    static FLOATS: RefCell<[BTreeSet<u64>; 2]> = const { RefCell::new([BTreeSet::new(), BTreeSet::new()]) };
}

#[unsafe(no_mangle)]
extern "C" fn l53_note_float(number: f64) {
    if number.fract() == 0.0 {
        FLOATS.with_borrow_mut(|[latest, earlier]| {
            if latest.len() == REMEMBERED_FLOATS {
                *earlier = std::mem::take(latest);
            }
            latest.insert(number.abs() as u64);
        });
    }
}

/// Runs `body` with a memory of its own, so that nothing leaks into or out of a sandbox's run.
pub(crate) fn isolated<T>(body: impl FnOnce() -> T) -> T {
    let outer = FLOATS.take();
    let result = body();
    FLOATS.set(outer);
    result
}

/// Whether the digits at the end of `text` could come from a float. Some of them may belong to a prefix, as in `disk1`.
fn ends_with_float(text: &[u8]) -> bool {
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit()).take(MAX_DIGITS);
    let (mut number, mut scale) = (0, 1);
    FLOATS.with_borrow(|floats| {
        for digit in digits {
            number += u64::from(digit - b'0') * scale;
            scale *= 10;
            if floats.iter().any(|batch| batch.contains(&number)) {
                return true;
            }
        }
        false
    })
}

/// Returns the positions that follow a run of digits.
fn ends_of_numbers(name: &[u8]) -> Vec<usize> {
    let is_digit = |at: usize| name.get(at).is_some_and(u8::is_ascii_digit);
    let length = if name.len() > MAX_NAME_BYTES { 0 } else { name.len() };
    (1..=length).filter(|&at| is_digit(at - 1) && !is_digit(at)).collect()
}

/// Returns the positions of each `.0` that ends a number.
fn zero_fractions(name: &[u8]) -> Vec<usize> {
    let mut ends = ends_of_numbers(name);
    ends.retain(|&at| name[at..].starts_with(b".0") && !name.get(at + 2).is_some_and(u8::is_ascii_digit));
    ends
}

/// Returns copies of a name in which `removed` bytes give way to `inserted`, at one or more of the positions.
fn respell(name: &[u8], positions: &[usize], removed: usize, inserted: &[u8]) -> Vec<Vec<u8>> {
    let last = |count: usize| &positions[positions.len().saturating_sub(count)..];
    let mut choices: Vec<Vec<usize>> = vec![last(SINGLE_NUMBERS).to_vec()];
    choices.extend(last(SINGLE_NUMBERS).iter().map(|&at| vec![at]));
    let combined = last(COMBINED_NUMBERS);
    for mask in 1..1 << combined.len() {
        choices
            .push((0..combined.len()).filter(|bit| mask >> bit & 1 == 1).map(|bit| combined[bit]).collect());
    }
    let mut names = Vec::new();
    for choice in choices.iter().filter(|choice| !choice.is_empty()) {
        let mut other = name.to_vec();
        for &at in choice.iter().rev() {
            other.splice(at..at + removed, inserted.iter().copied());
        }
        if !names.contains(&other) {
            names.push(other);
        }
    }
    names
}

/// Returns the names that differ from this one only in how they spell whole numbers.
pub fn other_spellings(name: &[u8]) -> Vec<Vec<u8>> {
    [respell(name, &zero_fractions(name), 2, b""), respell(name, &ends_of_numbers(name), 0, b".0")].concat()
}

/// Returns the names that LuaJIT could have built where Lua 5.3 has just built this one.
pub fn luajit_spellings(name: &[u8]) -> Vec<Vec<u8>> {
    let mut floats = zero_fractions(name);
    floats.retain(|&at| ends_with_float(&name[..at]));
    respell(name, &floats, 2, b"")
}

/// Tells the user that a script got the data of `stored` in place of `name`.
pub fn substitution_notice(name: &[u8], stored: &[u8]) -> String {
    let (name, stored) = (String::from_utf8_lossy(name), String::from_utf8_lossy(stored));
    format!(
        "using `{stored}`, because `{name}` doesn't exist; to get names without `.0`, divide with `//` and rename what is already stored"
    )
}

/// Tells the user that a script may have got an old version of its data.
pub fn stale_warning(name: &[u8], newer: &[u8]) -> String {
    let (name, newer) = (String::from_utf8_lossy(name), String::from_utf8_lossy(newer));
    format!(
        "`{name}` is older than `{newer}`, which is how LuaJIT spells its name; remove the one that is out of date"
    )
}

/// Tells the user that a script may have missed its data.
pub fn miss_warning(name: &[u8], stored: &[u8]) -> String {
    let (name, stored) = (String::from_utf8_lossy(name), String::from_utf8_lossy(stored));
    format!(
        "`{name}` doesn't exist, but `{stored}` does; 10 / 2 is written as 5.0 on Lua 5.3, and as 5 on LuaJIT"
    )
}
