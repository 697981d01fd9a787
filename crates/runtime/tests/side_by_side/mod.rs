//! Runs programs that mostly wait for real time to pass, several at once.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Programs at a time: they keep two cores busy for about half of the time.
const AT_ONCE: usize = 6;

/// Calls `run` for every item, several at once. Returns the results in the order of the items.
pub fn side_by_side<T: Sync, R: Send>(items: &[T], run: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(at) else { break };
                    let result = run(item);
                    results.lock().expect("no run has panicked").push((at, result));
                }
            });
        }
    });
    let mut results = results.into_inner().expect("no run has panicked");
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}
