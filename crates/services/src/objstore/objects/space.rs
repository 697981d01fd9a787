//! Accounting of a store's bytes.

use std::cell::Cell;

/// Counts the bytes of a store, possibly together with those of others.
pub trait Space {
    /// Bytes that are free.
    fn room(&self) -> u64;
    /// Reserves bytes; false: there are not enough, and none are reserved.
    fn reserve(&self, bytes: u64) -> bool;
    /// Frees bytes.
    fn release(&self, bytes: u64);
}

/// A number of bytes for a single store.
#[derive(Debug)]
pub struct Bounded(Cell<u64>);

impl Bounded {
    /// Makes a space of this size; `u64::MAX`: no bound.
    pub fn new(bytes: u64) -> Bounded {
        Bounded(Cell::new(bytes))
    }
}

impl Space for Bounded {
    fn room(&self) -> u64 {
        self.0.get()
    }

    fn reserve(&self, bytes: u64) -> bool {
        match self.0.get().checked_sub(bytes) {
            Some(left) => {
                self.0.set(left);
                true
            }
            None => false,
        }
    }

    fn release(&self, bytes: u64) {
        self.0.set(self.0.get().saturating_add(bytes));
    }
}
