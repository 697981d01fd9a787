//! The programs. A new feature adds a file and a row to `PROGRAMS`; the examples of a new library are found by themselves.

/// Both sides of a batch of runs (32), and of `--lua-states auto` and `--jit auto` (64).
pub const SIZES: &[u32] = &[3, 32, 33, 64, 65];

pub struct Program {
    /// A file of this folder.
    pub name: &'static str,
    /// The line that each instance prints, by the number of instances.
    pub answer: fn(u32) -> String,
    /// Further thresholds: judges and snapshots (100), complete node lists (256), prefetching (2,000), the collector (5,000).
    pub more_sizes: &'static [u32],
}

pub const PROGRAMS: &[Program] = &[
    Program { name: "calls", answer: |n| (3 * n).to_string(), more_sizes: &[1000] },
    Program { name: "links", answer: |_| "1 2 3".to_owned(), more_sizes: &[1000] },
    Program { name: "lockstep", answer: |_| "3".to_owned(), more_sizes: &[100, 101, 1000] },
    Program {
        name: "node_list",
        answer: |n| format!("{n} true true"),
        more_sizes: &[256, 257, 1999, 2000, 4999, 5000],
    },
    Program { name: "node_forms", answer: |_| "1".to_owned(), more_sizes: &[1000] },
    Program { name: "payloads", answer: |_| "1.25 9000 block".to_owned(), more_sizes: &[1000] },
    Program { name: "set_up", answer: |n| n.to_string(), more_sizes: &[1000] },
    Program { name: "streams", answer: |_| "late".to_owned(), more_sizes: &[1000] },
    Program { name: "vote_once", answer: |_| "1".to_owned(), more_sizes: &[1000] },
];

/// The programs of the guide that run as instances, and their number. The guide's own test has their answers.
pub const GUIDE: &[(&str, u32)] = &[
    ("byzantine/broadcast", 5),
    ("calls/calc", 2),
    ("calls/pace", 2),
    ("calls/relay", 6),
    ("calls/silence", 2),
    ("etcd/leader", 4),
    ("experiment/gossip", 8),
    ("failures/death", 2),
    ("gossip/average", 8),
    ("gossip/rounds", 65),
    ("gossip/rumor", 65),
    ("hello/hello", 65),
    ("hunting/fence", 3),
    ("hunting/lock", 3),
    ("hunting/spread", 5),
    ("measuring/delays", 5),
    ("objstore/votes", 5),
    ("old-splay/old", 3),
    ("ring/fingers", 8),
    ("ring/join", 8),
    ("ring/ring", 8),
    ("ring/stabilize", 8),
    ("tests/counter", 3),
    ("threads/periodic", 1),
    ("threads/race", 1),
    ("threads/signals", 1),
    ("threads/ticks", 1),
];

/// Programs and examples that need what the sandbox refuses: further ports, removed functions, or limits of their own.
pub const OUTSIDE_THE_SANDBOX: &[&str] = &[
    "calls/silence",
    "ltn12",
    "rados",
    "socket.ftp",
    "socket.http",
    "socket.smtp",
    "socket.tp",
    "splay.benc",
    "splay.etcd",
    "splay.etcd.patterns",
    "splay.json",
    "splay.llenc",
    "splay.misc",
    "splay.nbd",
    "splay.net",
    "splay.objstore",
    "splay.out",
    "splay.parallel",
    "splay.restricted_io",
    "splay.restricted_socket",
    "splay.rpc",
    "splay.rpcq",
    "splay.socket",
    "splay.traffic",
    "ssl",
];

/// Libraries whose examples depend on the size of the job.
pub const FOR_ONE_INSTANCE: &[&str] =
    &["splay.groups", "splay.nodes", "splay.observer", "splay.setup", "splay.signatures"];
