//! `splayd confine-probe`, for tests: confines itself like jobd, tries allowed and forbidden
//! operations, and prints the results.

use std::fs;
use std::io::{self, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::{Duration, Instant};

use splay_drivers::driver::Query;
use splay_drivers::real;

use crate::confine::{Confinement, NativeRules, UnixSockets, enter};
use crate::facts::landlock_abi;
use crate::names::NamesProcess;

/// Tries each operation below a folder with `files/a` and `instances`, and prints one result per
/// line.
pub fn main(folder: &Path, port: u16) -> io::Result<()> {
    let (files, instances) = (folder.join("files"), folder.join("instances"));
    // The path of a Unix socket has to be short.
    #[expect(clippy::disallowed_methods, reason = "the probe hosts no instances")]
    std::env::set_current_dir(folder)?;
    let _services = [UnixListener::bind("allowed")?, UnixListener::bind("other")?];
    let confinement = Confinement {
        parent: rustix::process::getppid().map_or(0, |pid| pid.as_raw_nonzero().get() as u32),
        user: None,
        read: vec![files.clone()],
        write: vec![instances.clone()],
        ports: vec![(port, 1)],
        unix_sockets: UnixSockets::Only(vec!["allowed".into()]),
        native: Some(NativeRules { machine_ports: (port, port + 1), required: 0 }),
        data_bytes: 256 << 20,
        descriptors: 64,
        file_bytes: 1 << 20,
        processes: 1000,
        user_processes: 4096,
    };
    let names = NamesProcess::start(&confinement)?;
    let mut out = io::stdout().lock();
    writeln!(out, "landlock {}", landlock_abi().unwrap_or(0))?;
    for missing in enter(&confinement)? {
        writeln!(out, "missing {missing}")?;
    }
    let mut print = |what: &str, worked: bool| writeln!(out, "{what} {}", if worked { "yes" } else { "no" });
    print("read-files", fs::read(files.join("a")).is_ok())?;
    print("change-files", fs::write(files.join("a"), "x").is_ok())?;
    print("make-file", fs::write(instances.join("b"), "x").is_ok())?;
    print("make-link", std::os::unix::fs::symlink("/etc/passwd", instances.join("l")).is_ok())?;
    print("large-file", fs::write(instances.join("c"), vec![0; 2 << 20]).is_ok())?;
    print("read-elsewhere", fs::read("/etc/passwd").is_ok())?;
    print("write-elsewhere", fs::write(folder.join("x"), "x").is_ok())?;
    print("list-processes", fs::read_dir("/proc").is_ok())?;
    print("run-program", std::process::Command::new("/bin/true").status().is_ok())?;
    // SAFETY: these system calls fail and access no memory of this process.
    unsafe {
        print("fork", libc::syscall(libc::SYS_clone, libc::SIGCHLD, 0, 0, 0, 0) > 0)?;
        print("trace", libc::ptrace(libc::PTRACE_TRACEME, 0, 0, 0) == 0)?;
        print("raw-socket", libc::socket(libc::AF_PACKET, libc::SOCK_RAW, 0) >= 0)?;
        print("namespace", libc::unshare(libc::CLONE_NEWUSER) == 0)?;
        print("signal-parent", libc::kill(libc::getppid(), 0) == 0)?;
        print("become-root", libc::setuid(0) == 0)?;
        let is_unknown = |call: libc::c_long| {
            libc::syscall(call, -1, 0, 0, 0) < 0
                && io::Error::last_os_error().raw_os_error() == Some(libc::ENOSYS)
        };
        print(
            "recent-calls-unknown",
            [libc::SYS_clone3, libc::SYS_openat2, 1000].into_iter().all(is_unknown),
        )?;
        print("old-call-unknown", is_unknown(libc::SYS_fchmod))?;
    }
    print("change-limits", changes_limits())?;
    let libraries = Path::new("/lib64");
    print("list-libraries", !libraries.is_dir() || fs::read_dir(libraries).is_ok())?;
    print("thread", std::thread::Builder::new().spawn(|| 1).is_ok_and(|thread| thread.join().is_ok()))?;
    print("bind-own-port", TcpListener::bind(("127.0.0.1", port)).is_ok())?;
    print("bind-other-port", TcpListener::bind(("127.0.0.1", port + 1)).is_ok())?;
    print("udp", UdpSocket::bind(("127.0.0.1", port)).is_ok())?;
    print("udp-any-port", UdpSocket::bind(("127.0.0.1", 0)).is_ok())?;
    print("udp-other-port", UdpSocket::bind(("127.0.0.1", port + 1)).is_ok())?;
    print("allowed-unix-socket", UnixStream::connect("allowed").is_ok())?;
    print("other-unix-socket", UnixStream::connect("other").is_ok())?;
    // SAFETY: the block is never used. Rust's allocator would end the process instead of failing.
    let memory = std::hint::black_box(unsafe { libc::malloc(512 << 20) });
    print("much-memory", !memory.is_null())?;
    let many: Vec<_> = (0..100).map_while(|_| fs::File::open(files.join("a")).ok()).collect();
    print("many-descriptors", many.len() == 100)?;
    drop(many);
    names.serve()?;
    let resolves = |name: &str| real::look_up(&Query::Addresses(name.to_owned())).is_ok();
    print("resolve", resolves("localhost"))?;
    // A test may add this name to a new `/etc/hosts` meanwhile.
    let late = std::env::var("SPLAY_LATE_NAME").unwrap_or_else(|_| "localhost".to_owned());
    let until = Instant::now() + Duration::from_secs(10);
    while !resolves(&late) && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(20));
    }
    print("resolve-late", resolves(&late))
}

/// Tries to set a resource limit from an address whose lower half is 0.
fn changes_limits() -> bool {
    const ADDRESS: usize = 1 << 32;
    // SAFETY: a new page at an address that nothing has, for a limit that stays as it is.
    unsafe {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        let page =
            libc::mmap(ADDRESS as *mut libc::c_void, 4096, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0);
        if page as usize != ADDRESS {
            return false;
        }
        let limit = page.cast::<libc::rlimit>();
        libc::getrlimit(libc::RLIMIT_CORE, limit) == 0
            && libc::prlimit(0, libc::RLIMIT_CORE, limit, std::ptr::null_mut()) == 0
    }
}
