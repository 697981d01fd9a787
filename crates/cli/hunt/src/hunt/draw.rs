//! Random choices that the generators of faults share.

use splay_model::seed::SplitMix64;

/// A number between two positive ones. Each order of magnitude is equally likely.
pub fn log_uniform(low: f64, high: f64, random: &mut SplitMix64) -> f64 {
    low * (high / low).powf(random.unit())
}

/// One of at least one item.
pub fn one_of<T: Clone>(items: &[T], random: &mut SplitMix64) -> T {
    items[random.below(items.len() as u32) as usize].clone()
}

/// Up to `count` different items, in ascending order.
pub fn some_of<T: Ord>(items: impl IntoIterator<Item = T>, count: u32, random: &mut SplitMix64) -> Vec<T> {
    let mut left = Vec::from_iter(items);
    let draws = 0..count.min(left.len() as u32);
    let mut chosen: Vec<T> =
        draws.map(|_| left.swap_remove(random.below(left.len() as u32) as usize)).collect();
    chosen.sort();
    chosen
}
