//! Removed users: their jobs end, and keep an owner whom no later user can be.

use super::{JobState, Micros, State};

/// Owner of a removed user's jobs. Names of users have no blank, so a new user of the same name has no part in them.
pub fn removed_owner(name: &str) -> String {
    format!("{name} (removed)")
}

impl State {
    /// Ends the jobs of a removed user. The caller also renames the owner of the jobs that are not in memory.
    pub(super) fn remove_user(&mut self, now: Micros, name: &str) {
        self.user_limits.remove(name);
        let owner = removed_owner(name);
        self.past_use.rename(name, &owner);
        self.storage.rename_user(name, &owner);
        let mine = |id: &&String| self.jobs[*id].spec.owner == name;
        let ids: Vec<String> = self.jobs.keys().filter(mine).cloned().collect();
        for id in ids {
            let job = self.jobs.get_mut(&id).expect("listed above");
            job.spec.owner.clone_from(&owner);
            let state = job.progress.state;
            self.changed.specs.insert(id.clone());
            if state < JobState::Stopping {
                let ended = self.kill(now, &id, &format!("the user {name} was removed"), None);
                if splay_model::invariants::are_checked() {
                    assert_eq!(ended, Ok(()));
                }
            }
        }
        self.review_queue_soon(now);
    }
}
