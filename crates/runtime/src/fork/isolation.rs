//! Keeps a copy of the process from changing the files, pipes and sockets of the original. It guards against accidents, and is no
//! sandbox.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io;
use std::os::fd::RawFd;
use std::sync::LazyLock;

use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

use super::SingleThread;
use super::descriptors::{Descriptor, replace_descriptor};

/// System calls that change files by name, or that reach another program.
const REFUSED: &[libc::c_long] = &[
    libc::SYS_unlinkat,
    libc::SYS_renameat,
    libc::SYS_renameat2,
    libc::SYS_mkdirat,
    libc::SYS_mknodat,
    libc::SYS_linkat,
    libc::SYS_symlinkat,
    libc::SYS_truncate,
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_socket,
];

/// The same under names that newer architectures do not have.
#[cfg(target_arch = "x86_64")]
const REFUSED_LEGACY: &[libc::c_long] = &[
    libc::SYS_unlink,
    libc::SYS_rename,
    libc::SYS_mkdir,
    libc::SYS_rmdir,
    libc::SYS_mknod,
    libc::SYS_link,
    libc::SYS_symlink,
    libc::SYS_creat,
];
#[cfg(not(target_arch = "x86_64"))]
const REFUSED_LEGACY: &[libc::c_long] = &[];

/// System calls that open a file, with the index of their flags among the arguments.
const OPENING: &[(libc::c_long, u8)] = &[
    (libc::SYS_openat, 2),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, 1),
];

const WRITING_FLAGS: [libc::c_int; 4] = [libc::O_WRONLY, libc::O_RDWR, libc::O_CREAT, libc::O_TRUNC];

/// `None`: the architecture is unknown to the compiler of filters.
static FILTER: LazyLock<Option<BpfProgram>> = LazyLock::new(|| compile_filter().ok());

/// Does the work that all copies have in common, in the original.
pub(super) fn prepare() {
    LazyLock::force(&FILTER);
}

/// Leaves this process only the reading of regular files, standard error and the descriptor `kept`.
pub(super) fn isolate(single_thread: &SingleThread, kept: RawFd) -> io::Result<()> {
    let descriptors = Descriptor::list(single_thread)?;
    let null = OpenOptions::new().read(true).write(true).open("/dev/null")?;
    for descriptor in descriptors {
        if descriptor.kind.is_dir() || [kept, libc::STDERR_FILENO].contains(&descriptor.number) {
            continue;
        }
        if !descriptor.kind.is_file() || descriptor.reopen_for_reading().is_err() {
            replace_descriptor(descriptor.number, &null)?;
        }
    }
    // Emulators of processors have no seccomp. There the simulated disk still refuses the changes by `io` and `os`.
    if let Some(filter) = &*FILTER {
        let _ = seccompiler::apply_filter(filter);
    }
    Ok(())
}

fn compile_filter() -> Result<BpfProgram, BackendError> {
    let mut rules: BTreeMap<_, _> =
        REFUSED.iter().chain(REFUSED_LEGACY).map(|&call| (call, Vec::new())).collect();
    for &(call, argument) in OPENING {
        let has_flag = |flag| {
            let has_bit = SeccompCmpOp::MaskedEq(flag as u64);
            SeccompRule::new(vec![SeccompCondition::new(
                argument,
                SeccompCmpArgLen::Dword,
                has_bit,
                flag as u64,
            )?])
        };
        rules.insert(call, WRITING_FLAGS.into_iter().map(has_flag).collect::<Result<_, _>>()?);
    }
    let refusal = SeccompAction::Errno(libc::EROFS as u32);
    SeccompFilter::new(rules, SeccompAction::Allow, refusal, std::env::consts::ARCH.try_into()?)?.try_into()
}
