//! The faults that a run on real sockets (`splay run`) supports. A simulation supports all.

use super::{CrashMode, Fault};

impl<S> Fault<S> {
    /// Whether it acts on the files of a node, which are its own only in the sandbox.
    pub fn needs_sandbox(&self) -> bool {
        match self {
            Fault::FullDisk(_) | Fault::SlowDisk(..) | Fault::ReadErrors(..) | Fault::WriteErrors(..) => true,
            Fault::Crash { keeps_files, .. } | Fault::Restart { keeps_files, .. } => !keeps_files,
            _ => false,
        }
    }

    /// Whether it gives `job.on_stop` time to run.
    pub fn is_graceful(&self) -> bool {
        use CrashMode::Gracefully;
        matches!(
            self,
            Fault::Crash { mode: Gracefully, .. }
                | Fault::Restart { mode: Gracefully, .. }
                | Fault::Leave(_, Gracefully)
        )
    }

    /// Returns why `splay run` cannot execute the fault; `None`: it can. `sandbox`: each instance has files of
    /// its own.
    pub fn unsupported_in_real_run(&self, sandbox: bool) -> Option<&'static str> {
        const FILES: &str = "in a real run, instances only have separate files with --sandbox";
        match self {
            Fault::Crash { mode: CrashMode::Silently, .. }
            | Fault::Restart { mode: CrashMode::Silently, .. } => Some(
                "only `splay sim` can do this silently; in a real run, the operating system closes the connections",
            ),
            Fault::Bandwidth(..) => Some("only `splay sim` can change it; in a real run, use --topology"),
            Fault::FullBacklog(_) => {
                Some("only `splay sim` can do this; in a real run, the operating system accepts connections")
            }
            Fault::SlowNames(..) => {
                Some("only `splay sim` can do this; in a real run, the operating system resolves names")
            }
            Fault::Twin(..) => Some("only `splay sim` can give two instances one address"),
            Fault::SlowDisk(..) => Some("only `splay sim` can do this; a real run uses real disks"),
            _ if self.needs_sandbox() && !sandbox => Some(FILES),
            _ => None,
        }
    }
}
