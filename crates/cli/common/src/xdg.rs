//! The user's folders, by the XDG Base Directory rules. Each is `None` if neither its variable nor a home folder says where it is.

use std::path::PathBuf;

use xdg::BaseDirectories;

pub fn config_folder() -> Option<PathBuf> {
    BaseDirectories::new().config_home
}

pub fn cache_folder() -> Option<PathBuf> {
    BaseDirectories::new().cache_home
}

/// The folder for what has to outlive a reboot and a clean-up of caches.
pub fn state_folder() -> Option<PathBuf> {
    BaseDirectories::new().state_home
}

/// The folder for sockets and locks. `su` and batch jobs can inherit the name of one that doesn't exist.
pub fn runtime_folder() -> Option<PathBuf> {
    BaseDirectories::new().runtime_dir.filter(|folder| folder.is_dir())
}
