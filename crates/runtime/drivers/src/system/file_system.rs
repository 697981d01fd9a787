//! Identifies the file system that holds a file. Syncing means nothing in memory, and shared memory maps don't work over a
//! network, but neither gives an error. So we look at the magic number that statfs(2) returns.

use std::fmt;
use std::os::fd::AsFd;
use std::path::Path;

const IN_MEMORY: &[(u32, &str)] = &[(0x0102_1994, "tmpfs"), (0x8584_58f6, "ramfs")];

/// FUSE is here because of sshfs and GlusterFS.
const REMOTE: &[(u32, &str)] = &[
    (0x6969, "nfs"),
    (0xff53_4d42, "cifs"),
    (0xfe53_4d42, "smb2"),
    (0x0102_1997, "9p"),
    (0x00c3_6400, "ceph"),
    (0x5346_414f, "afs"),
    (0x6b41_4653, "afs"),
    (0x0bd0_0bd0, "lustre"),
    (0x4750_4653, "gpfs"),
    (0x1983_0326, "beegfs"),
    (0x6573_5546, "fuse"),
];

const LOCAL: &[(u32, &str)] = &[
    (0xef53, "ext2/3/4"),
    (0x5846_5342, "xfs"),
    (0x9123_683e, "btrfs"),
    (0x2fc1_2fc1, "zfs"),
    (0xf2f5_2010, "f2fs"),
    (0x794c_7630, "overlay"),
];

/// A magic number, or 0 if the system wouldn't tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileSystem(u32);

impl FileSystem {
    /// The file doesn't have to exist yet.
    pub fn of(path: &Path) -> FileSystem {
        let found = Path::new(".").join(path).ancestors().find_map(|path| rustix::fs::statfs(path).ok());
        FileSystem(found.map_or(0, |found| found.f_type as u32))
    }

    pub fn of_open(file: impl AsFd) -> FileSystem {
        FileSystem(rustix::fs::fstatfs(file).map_or(0, |found| found.f_type as u32))
    }

    pub fn is_memory(self) -> bool {
        self.name_in(IN_MEMORY).is_some()
    }

    pub fn is_remote(self) -> bool {
        self.name_in(REMOTE).is_some()
    }

    fn name_in(self, table: &[(u32, &'static str)]) -> Option<&'static str> {
        table.iter().find(|(magic, _)| *magic == self.0).map(|(_, name)| *name)
    }
}

impl fmt::Display for FileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match [IN_MEMORY, REMOTE, LOCAL].into_iter().find_map(|table| self.name_in(table)) {
            Some(name) => f.write_str(name),
            None => write!(f, "unknown ({:#x})", self.0),
        }
    }
}
