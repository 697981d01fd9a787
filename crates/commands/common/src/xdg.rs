//! The user's folders, by the XDG Base Directory rules. Each is `None` for a user without a home folder.

use std::path::PathBuf;

use etcetera::{BaseStrategy, choose_base_strategy};

pub fn config_folder() -> Option<PathBuf> {
    Some(choose_base_strategy().ok()?.config_dir())
}

pub fn cache_folder() -> Option<PathBuf> {
    Some(choose_base_strategy().ok()?.cache_dir())
}

/// The folder for what has to outlive a reboot and a clean-up of caches.
pub fn state_folder() -> Option<PathBuf> {
    choose_base_strategy().ok()?.state_dir()
}

/// The folder for sockets and locks. `su` and batch jobs can inherit the name of one that doesn't exist.
pub fn runtime_folder() -> Option<PathBuf> {
    choose_base_strategy().ok()?.runtime_dir().filter(|folder| folder.is_dir())
}
