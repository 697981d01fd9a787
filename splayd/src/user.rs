//! The account that jobs run as: chooses it, gives it a job's folders, and switches to it.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::Path;

use nix::unistd::User;
use rustix::thread::{CapabilitySet, capabilities};
use serde::{Deserialize, Serialize};

/// Linux's own numbers for `nobody`, in case a small container image lacks the name.
const NOBODY: Account = Account { uid: 65_534, gid: 65_534 };

/// What root needs to start a process of another user, to give it files, to read its results and to stop it.
const CAPABILITIES: CapabilitySet = CapabilitySet::SETUID
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::CHOWN)
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::KILL);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
}

/// Who has started splayd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    User,
    /// A root that only exists in a user namespace.
    NamespaceRoot,
    Root,
}

impl Caller {
    pub fn of_process() -> Caller {
        if !rustix::process::geteuid().is_root() {
            return Caller::User;
        }
        // The machine's own namespace maps every number to itself. A kernel without user namespaces has no such file.
        match fs::read_to_string("/proc/self/uid_map") {
            Ok(map) if !map.split_whitespace().eq(["0", "0", "4294967295"]) => Caller::NamespaceRoot,
            _ => Caller::Root,
        }
    }
}

/// Asks the C library, which also knows the users of LDAP and the like.
fn look_up(name: &str) -> Result<Option<Account>, String> {
    let user = User::from_name(name).map_err(|error| format!("look up the user `{name}`: {error}"))?;
    Ok(user.map(|user| Account { uid: user.uid.as_raw(), gid: user.gid.as_raw() }))
}

/// Returns the account to which jobd switches; `None`: it keeps splayd's. The jobs of a temporary testbed are its caller's own.
pub fn choose(name: Option<&str>, caller: Caller, is_temporary: bool) -> Result<Option<Account>, String> {
    let account = match name {
        Some(name) => look_up(name)?.ok_or_else(|| format!("there is no user `{name}`"))?,
        None if caller == Caller::Root && !is_temporary => look_up("nobody")?.unwrap_or(NOBODY),
        None => return Ok(None),
    };
    Ok((caller != Caller::User && account.uid != 0).then_some(account))
}

/// Fails if this process is root by name only, as in a container without capabilities.
pub fn check_can_switch(account: Account) -> Result<(), String> {
    let own = capabilities(None).map_err(|error| format!("read splayd's capabilities: {error}"))?;
    if own.effective.contains(CAPABILITIES) {
        return Ok(());
    }
    Err(format!(
        "splayd lacks the capabilities to run jobs as user {}: start it as another user than root, or give it SETUID, SETGID, \
         CHOWN, DAC_OVERRIDE and KILL",
        account.uid
    ))
}

impl Account {
    /// Makes this account the owner of a folder. Splayd must not write there afterwards, because the folder may contain links.
    pub fn give_folder(self, folder: &Path) -> io::Result<()> {
        lchown(folder, Some(self.uid), Some(self.gid))
    }

    /// Lets this account read a file or a whole folder.
    pub fn give_read_only(self, path: &Path) -> io::Result<()> {
        let is_folder = path.symlink_metadata()?.is_dir();
        if is_folder {
            for entry in fs::read_dir(path)? {
                self.give_read_only(&entry?.path())?;
            }
        }
        fs::set_permissions(path, Permissions::from_mode(if is_folder { 0o500 } else { 0o400 }))?;
        lchown(path, Some(self.uid), Some(self.gid))
    }

    /// Switches to this user permanently, with its group and no others. The process must have one thread.
    pub fn enter(self) -> io::Result<()> {
        let Account { uid, gid } = self;
        let check = |status: libc::c_int| if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) };
        // SAFETY: the system calls take numbers; the list of groups is empty, so its pointer is not
        // read.
        unsafe {
            check(libc::setgroups(0, std::ptr::null()))?;
            check(libc::setresgid(gid, gid, gid))?;
            check(libc::setresuid(uid, uid, uid))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_permanent_splayd_of_a_real_root_switches_by_default() {
        let nobody = look_up("nobody").unwrap().unwrap_or(NOBODY);
        assert_ne!(nobody.uid, 0);
        for caller in [Caller::User, Caller::NamespaceRoot, Caller::Root] {
            for is_temporary in [false, true] {
                let expected = (caller == Caller::Root && !is_temporary).then_some(nobody);
                assert_eq!(choose(None, caller, is_temporary), Ok(expected), "{caller:?} {is_temporary}");
                assert_eq!(choose(Some("root"), caller, is_temporary), Ok(None));
                let unknown = choose(Some("no-such-worker"), caller, is_temporary);
                assert_eq!(unknown, Err("there is no user `no-such-worker`".to_owned()));
            }
        }
    }
}
