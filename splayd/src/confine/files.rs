//! Landlock rules: files and Unix sockets that jobd can reach, ports that it can bind, processes that it can signal.

use std::path::Path;

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, BitFlags, CompatLevel, Compatible as _, NetPort, PathBeneath,
    PathFd, Ruleset, RulesetAttr as _, RulesetCreatedAttr as _, RulesetStatus, Scope,
};

use super::{Confinement, UnixSockets};
use crate::facts::landlock_abi;

/// Newest version that the rules below use. Older kernels apply the part that they support.
const LANDLOCK_VERSION: ABI = ABI::V10;

/// Files for name resolution and time zones. A file of `/etc` that another one replaces is lost for jobd, since rules
/// belong to files and not to names: see [`crate::names`].
const SYSTEM_FILES: [&str; 10] = [
    "/etc/hosts",
    "/etc/host.conf",
    "/etc/resolv.conf",
    "/run/systemd/resolve",
    "/etc/nsswitch.conf",
    "/etc/gai.conf",
    "/etc/services",
    "/etc/localtime",
    "/usr/share/zoneinfo",
    "/etc/ld.so.cache",
];

/// Folders of shared libraries, for native libraries of jobs.
const LIBRARY_FOLDERS: [&str; 5] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64", "/usr/local/lib"];

/// True if the kernel has [`AccessFs::ResolveUnix`].
pub fn confines_unix_sockets() -> bool {
    landlock_abi().is_some_and(|version| version >= ABI::V9 as u32)
}

/// Confines this process and its later threads.
pub fn confine(confinement: &Confinement) -> Result<(), String> {
    let text = |error: landlock::RulesetError| error.to_string();
    let read = AccessFs::from_read(LANDLOCK_VERSION);
    // In the folders of instances, jobd may not create devices, pipes, sockets or links.
    let change: BitFlags<AccessFs> = AccessFs::ReadFile
        | AccessFs::ReadDir
        | AccessFs::WriteFile
        | AccessFs::Truncate
        | AccessFs::MakeReg
        | AccessFs::MakeDir
        | AccessFs::RemoveFile
        | AccessFs::RemoveDir;
    let plain: BitFlags<AccessFs> = AccessFs::ReadFile | AccessFs::ReadDir;
    let (mut handled, connect) =
        (AccessFs::from_all(LANDLOCK_VERSION), BitFlags::from(AccessFs::ResolveUnix));
    let unix_sockets: &[_] = match &confinement.unix_sockets {
        UnixSockets::All => {
            handled.remove(connect);
            &[]
        }
        UnixSockets::Only(paths) => paths,
    };
    // UDP takes a rule for each of some 55,000 ports, and so is left to the sandbox where there is no way around that.
    let bind: BitFlags<AccessNet> = match confinement.native {
        Some(_) => AccessNet::BindTcp | AccessNet::BindUdp,
        None => AccessNet::BindTcp.into(),
    };
    let mut rules = Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(handled)
        .map_err(text)?
        .handle_access(bind)
        .map_err(text)?
        .scope(Scope::from_all(LANDLOCK_VERSION))
        .map_err(text)?
        .create()
        .map_err(text)?;
    let system = (SYSTEM_FILES.iter().map(|path| (Path::new(path), plain)))
        .chain(LIBRARY_FOLDERS.iter().map(|path| (Path::new(path), read)));
    let own = confinement.read.iter().map(|path| (path.as_path(), plain));
    let instances = confinement.write.iter().map(|path| (path.as_path(), change));
    let services = unix_sockets.iter().map(|path| (path.as_path(), connect));
    for (path, access) in system.chain(own).chain(instances).chain(services) {
        // Landlock has no rule for a path that does not exist.
        let Ok(opened) = PathFd::new(path) else { continue };
        let access = if path.is_dir() { access } else { access & AccessFs::from_file(LANDLOCK_VERSION) };
        rules = rules.add_rule(PathBeneath::new(opened, access)).map_err(text)?;
    }
    for &(first, count) in &confinement.ports {
        for port in first..=first.saturating_add(count.max(1) - 1) {
            rules = rules.add_rule(NetPort::new(port, bind)).map_err(text)?;
        }
    }
    if let Some(native) = confinement.native {
        let (first, last) = native.machine_ports;
        for port in (0..first).chain((last..=u16::MAX).skip(1)) {
            rules = rules.add_rule(NetPort::new(port, AccessNet::BindUdp)).map_err(text)?;
        }
    }
    match rules.restrict_self().map_err(text)?.ruleset {
        // Splayd has listed what an older kernel lacks.
        RulesetStatus::FullyEnforced | RulesetStatus::PartiallyEnforced => Ok(()),
        RulesetStatus::NotEnforced => Err("the kernel does not support it".to_owned()),
    }
}
