//! The applications of `apps/`, and the runs that prove their property. A new application is a new row here, and a name in
//! `main.rs`.

pub struct Application {
    /// Name of the file without `.lua`.
    pub name: &'static str,
    /// Beginning of its verdict; the number of instances follows.
    pub verdict: &'static str,
    /// Numbers of instances that are simulated with its default options.
    pub simulated: &'static [u32],
    /// The same with real sockets.
    pub real: &'static [u32],
    /// What else the verdict says, by the number of instances.
    pub details: &'static [(u32, &'static str)],
    /// Simulations with arguments: a number of instances, and the beginning of the verdict.
    pub variants: &'static [(&'static [&'static str], u32, &'static str)],
    /// The largest simulation and the largest run, in the long tests.
    pub largest: (u32, u32),
    /// The arguments of those two, which slow the protocol down so that one machine can keep up.
    pub when_large: (&'static [&'static str], &'static [&'static str]),
}

const fn row(name: &'static str, verdict: &'static str) -> Application {
    Application {
        name,
        verdict,
        simulated: &[1, 2, 5, 50],
        real: &[5],
        details: &[],
        variants: &[],
        largest: (1000, 500),
        when_large: (&[], &[]),
    }
}

pub const APPLICATIONS: &[Application] = &[
    Application {
        variants: &[(&["crash=0.1"], 50, "copies correct: "), (&["keep=2"], 50, "copies correct: 50 nodes")],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("antientropy", "copies correct: ")
    },
    Application {
        real: &[5, 50],
        largest: (10_000, 2000),
        when_large: (&["period=4"], &["period=0.8"]),
        ..row("chord", "ring correct: ")
    },
    Application {
        real: &[5, 50],
        variants: &[(&["crash=0.1"], 50, "overlay correct: ")],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("cyclon", "overlay correct: ")
    },
    Application {
        real: &[5, 50],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("epidemic", "all infected: ")
    },
    Application {
        simulated: &[5, 50],
        variants: &[(&["crash=0.5"], 30, "service correct: ")],
        when_large: (&["ttl=10"], &["ttl=5"]),
        ..row("etcd_registry", "service correct: ")
    },
    Application {
        details: &[(5, "5 replicas, 15 requests"), (50, "7 replicas, 150 requests")],
        variants: &[
            (&["crash=2"], 7, "log correct: 5 nodes, 7 replicas"),
            (&["replicas=4", "crash=1", "turn=4"], 50, "log correct: 49 nodes, 4 replicas"),
        ],
        ..row("hotstuff", "log correct: ")
    },
    Application {
        variants: &[
            (&["crash=0.1"], 50, "topics correct: "),
            (&["flood"], 50, "topics correct: 50 nodes"),
            (&["d=3", "d_low=2", "d_high=4"], 50, "topics correct: 50 nodes"),
            // Gossip alone delivers the messages.
            (&["d=0", "d_low=0", "d_high=0"], 50, "topics correct: 50 nodes, 10 messages, 0.0 peers"),
        ],
        largest: (1000, 200), // a node has 40 sockets
        ..row("gossipsub", "topics correct: ")
    },
    Application {
        variants: &[
            (&["crash=0.1"], 50, "broadcast correct: "),
            (&["tcp=false", "crash=0.1"], 50, "broadcast correct: "),
        ],
        when_large: (&["period=3.3"], &["period=1.7"]),
        ..row("hyparview", "broadcast correct: ")
    },
    Application { when_large: (&["period=3.3"], &["period=1.7"]), ..row("plumtree", "broadcast correct: ") },
    Application {
        variants: &[(&["crash=0.1"], 50, "table correct: ")],
        ..row("kademlia", "table correct: ")
    },
    Application {
        details: &[(5, "6 keys, 50 writes"), (50, "60 keys, 500 writes")],
        variants: &[(&["crash=0.1"], 50, "store correct: ")],
        ..row("kvstore", "store correct: ")
    },
    Application {
        details: &[(5, "5 of them alive, 60 writes")],
        variants: &[
            (&["kill=2"], 5, "disk correct: 5 replicas, 3 of them alive, 60 writes"),
            (&["crash=0.3"], 9, "disk correct: 9 replicas, "),
        ],
        ..row("nbd_replicas", "disk correct: ")
    },
    Application {
        details: &[(5, "9 objects, 100 counts"), (50, "54 objects, 1000 counts")],
        variants: &[
            (&["crash=0.1"], 50, "objects correct: "),
            (&["crash=0.3", "n=5"], 50, "objects correct: "),
        ],
        ..row("objstore", "objects correct: ")
    },
    Application { variants: &[(&["crash=0.1"], 50, "ring correct: ")], ..row("pastry", "ring correct: ") },
    Application {
        details: &[(5, "5 replicas, 15 requests"), (50, "7 replicas, 150 requests")],
        variants: &[
            (&["crash=2"], 7, "log correct: 5 nodes, 7 replicas"),
            (&["replicas=4", "crash=1", "checkpoint=2"], 50, "log correct: 49 nodes, 4 replicas"),
            // The new-view message is too large for a datagram.
            (&["replicas=13", "crash=1", "checkpoint=100"], 50, "log correct: 49 nodes, 13 replicas"),
        ],
        ..row("pbft", "log correct: ")
    },
    Application {
        variants: &[(&["crash=0.1"], 50, "views correct: ")],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("peersampling", "views correct: ")
    },
    Application {
        details: &[(5, "100 requests"), (50, "1000 requests")],
        variants: &[(&["crash=0.1"], 50, "log correct: ")],
        ..row("raft", "log correct: ")
    },
    Application {
        simulated: &[5, 50],
        variants: &[
            (&["seconds=5", "size=524288"], 1, "disk correct: 1 nodes, 8 extents"),
            (&["seconds=5", "size=524288"], 2, "disk correct: 2 nodes, 8 extents"),
            (&["seconds=5", "size=524288", "load=0.2"], 5, "disk correct: 5 nodes, 8 extents"),
        ],
        when_large: (&["ttl=10"], &["ttl=5"]),
        ..row("rbd", "disk correct: ")
    },
    Application {
        simulated: &[2, 5, 50],
        variants: &[
            (&["crash=0.1"], 50, "rumors correct: "),
            (&["mode=pull"], 50, "rumors correct: 50 nodes"),
            (&["mode=both", "k=2"], 50, "rumors correct: 50 nodes"),
            (&["mode=pull", "feedback=false", "counter=false"], 50, "rumors correct: 50 nodes"),
        ],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("rumor", "rumors correct: ")
    },
    Application {
        variants: &[(&["crash=0.1"], 50, "groups correct: ")],
        ..row("scribe", "groups correct: ")
    },
    Application {
        details: &[(5, "524288 bytes")],
        variants: &[
            (
                &[concat!("file=", env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock")],
                50,
                "file correct: 50 nodes",
            ),
            (&["rate=64", "crash=0.1"], 50, "file correct: "),
        ],
        when_large: (&["rate=32"], &["rate=64"]),
        ..row("splitstream", "file correct: ")
    },
    Application {
        details: &[(5, "16 pieces"), (50, "16 pieces")],
        variants: &[(&["crash=0.1"], 50, "file correct: ")],
        largest: (1000, 300), // 500 nodes need more than 20,000 descriptors
        when_large: (&["rate=51"], &["rate=170"]),
        ..row("swarm", "file correct: ")
    },
    Application {
        variants: &[
            (&["crash=0.1"], 50, "ring correct: "),
            (&["shape=torus"], 50, "torus correct: 50 nodes"),
        ],
        when_large: (&["period=1"], &["period=0.5"]),
        ..row("tman", "ring correct: ")
    },
    Application {
        simulated: &[5, 50],
        // 20 ms to the node and 20 ms back.
        variants: &[
            (&["latency=0.04"], 1, "matrix correct: 1 nodes, 0 pairs"),
            (&["latency=0.04"], 2, "matrix correct: 2 nodes, 2 pairs"),
            (&["latency=0.04", "length=0.2"], 8, "matrix correct: 8 nodes, 56 pairs"),
        ],
        real: &[3], // each pair keeps a core busy for two seconds
        ..row("traffic_matrix", "matrix correct: ")
    },
    Application {
        details: &[(5, "16 blocks"), (50, "16 blocks")],
        variants: &[(&["trees=1", "size=100", "block=32"], 50, "file correct: 50 nodes, 4 blocks")],
        ..row("trees", "file correct: ")
    },
    Application {
        simulated: &[2, 5, 50],
        variants: &[(&["crash=0.1"], 50, "coordinates correct: ")],
        when_large: (&["period=0.33"], &["period=0.17"]),
        ..row("vivaldi", "coordinates correct: ")
    },
    Application {
        variants: &[(&["crash=0.1", "entries=10"], 50, "cache correct: ")],
        ..row("webcache", "cache correct: ")
    },
];
