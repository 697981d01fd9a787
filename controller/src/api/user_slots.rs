//! Bounds what each user has open at the same time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A user holds it until it is dropped.
pub type Slot = OwnedSemaphorePermit;

/// The same number of slots for each user.
pub struct UserSlots {
    most: u32,
    users: Mutex<HashMap<String, Arc<Semaphore>>>,
}

impl UserSlots {
    pub fn new(most: u32) -> UserSlots {
        UserSlots { most, users: Mutex::default() }
    }

    fn of(&self, user: &str) -> Arc<Semaphore> {
        let mut users = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        users.entry(user.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(self.most as usize))).clone()
    }

    /// Returns `None` if the user holds all slots.
    pub fn try_take(&self, user: &str) -> Option<Slot> {
        self.of(user).try_acquire_owned().ok()
    }

    /// Waits until the user has a free slot.
    pub async fn take(&self, user: &str) -> Slot {
        self.of(user).acquire_owned().await.expect("the semaphore is never closed")
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_user_waits_for_own_slots_alone() {
        let slots = UserSlots::new(1);
        let held = slots.take("ann").await;
        assert!(slots.take("ann").now_or_never().is_none());
        assert!(slots.take("bob").now_or_never().is_some());
        drop(held);
        assert!(slots.take("ann").now_or_never().is_some());
    }
}
