//! The keys of a submission: names, names in the original SPLAY, and help texts.

use splay_model::similarity::most_similar;

/// A key of headers and TOML files, and an option of the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key {
    /// Name in files.
    pub name: &'static str,
    /// Name of the option on the command line, without `--`.
    pub flag: &'static str,
    /// Placeholder for the value in help; empty: a switch.
    pub value: &'static str,
    /// Names in the original SPLAY.
    pub old: &'static [&'static str],
    /// The key may be repeated, or have a list.
    pub list: bool,
    /// Help text.
    pub help: &'static str,
}

const fn one(name: &'static str, flag: &'static str, value: &'static str, help: &'static str) -> Key {
    Key { name, flag, value, old: &[], list: false, help }
}

const fn many(name: &'static str, flag: &'static str, value: &'static str, help: &'static str) -> Key {
    Key { name, flag, value, old: &[], list: true, help }
}

const fn old(key: Key, old: &'static [&'static str]) -> Key {
    Key { old, ..key }
}

/// All keys in the order of the help.
pub const KEYS: &[Key] = &[
    old(
        one(
            "instances",
            "instances",
            "N",
            "Number of instances [default: 1; with churn as many as it needs]",
        ),
        &["nb_splayds"],
    ),
    one("name", "name", "NAME", "Name of the job [default: the file's, without .lua]"),
    one("description", "description", "TEXT", "Purpose of the job"),
    old(
        many(
            "arguments",
            "argument",
            "ARG",
            "An argument of the program, in `arg`; arguments behind `--` follow",
        ),
        &["args"],
    ),
    old(many("environment", "env", "NAME=VALUE", "job.env.NAME"), &["env"]),
    one(
        "seed",
        "seed",
        "S",
        "Seed of placement, node lists, churn and math.random [default: the controller's choice]",
    ),
    old(one("churn", "churn", "FILE", "Churn trace or script"), &["scheduler_description"]),
    one(
        "topology",
        "topology",
        "FILE|SPEC",
        "Emulated network between the instances: a file, or star:latency=20ms (see `splay topology`)",
    ),
    one(
        "topology_places",
        "topology-places",
        "ORDER",
        "ordered: position n is at place n; shuffled: by the seed [default: ordered]",
    ),
    one("etcd", "etcd", "", "A key store that the instances share: `etcd.new()`, job.etcd"),
    one(
        "list_type",
        "list-type",
        "TYPE",
        "head: every instance gets the first nodes; random: each gets random others",
    ),
    one("list_size", "list-size", "K", "Greatest length of a node list [default: all]"),
    one("max_time", "max-time", "TIME", "Greatest running time; then the job is killed [default: 10000s]"),
    one(
        "keep_broken",
        "keep-broken",
        "",
        "Keep the job when the first thread of every instance has died of an error and the others send nothing",
    ),
    one(
        "grace_time",
        "grace-time",
        "TIME",
        "Time for job.on_stop hooks when the job is killed [default: 5s]",
    ),
    one(
        "scheduled_at",
        "at",
        "TIME",
        "Time of the start: seconds since 1970, 18:30:00, +2h, 2026-03-01 18:30, or 2026-03-01T18:30:00Z",
    ),
    one(
        "strict",
        "strict",
        "",
        "Refuse the job if it cannot start at once, or at --at, instead of queueing it",
    ),
    one("queue_timeout", "queue-timeout", "TIME", "Greatest time in the queue [default: 1h]"),
    one(
        "factor",
        "factor",
        "F",
        "Request F times as many seats as needed; the others are spares, 1 to 10 [default: 1.25]",
    ),
    one(
        "exclusive",
        "exclusive",
        "",
        "Keep other jobs away from the job's machines while it runs: for measurements",
    ),
    one("per_splayd", "per-splayd", "N", "Greatest number of instances on one splayd [default: its seats]"),
    many("designated", "splayd", "SPLAYD", "Only on these splayds (names or identifiers)"),
    many("mandatory", "mandatory", "SPLAYD", "These splayds must take part"),
    old(
        one("same_nodes_as", "same-nodes-as", "JOB", "Only on the splayds of an earlier job"),
        &["splayds_as_job"],
    ),
    many("labels", "label", "KEY=VALUE", "Only splayds with this label (KEY alone: any value)"),
    old(
        many("hosts", "host", "MASK", "Only splayds whose address or name matches: 192.0.2.*, *.example.org"),
        &["hostmasks"],
    ),
    old(
        many(
            "countries",
            "country",
            "CODE",
            "Only in these countries (ch, de ...) or continents (europe, asia ...)",
        ),
        &["localization"],
    ),
    one("latitude", "latitude", "DEGREES", "Only within --distance of a place: degrees north"),
    one("longitude", "longitude", "DEGREES", "Degrees east of that place"),
    one("distance", "distance", "KM", "Kilometres around that place"),
    one("max_load", "max-load", "L", "Only splayds with a 5-minute load average of at most L"),
    one("min_uptime", "min-uptime", "TIME", "Only machines with at least this uptime"),
    one("min_free_memory_bytes", "min-free-memory", "SIZE", "Only machines with at least this free memory"),
    one("splayd_version", "splayd-version", "VERSION", "Only splayds of exactly this version"),
    many("native", "native", "LIB", "Native library that the program requires (see `splay libs`)"),
    old(
        one("max_memory_bytes", "max-memory", "SIZE", "Lua memory of an instance [default: 20MiB]"),
        &["max_mem"],
    ),
    old(
        one("max_disk_bytes", "max-disk", "SIZE", "All files of an instance [default: 64MiB]"),
        &["disk_max_size"],
    ),
    old(one("max_files", "max-files", "N", "Files of an instance [default: 1024]"), &["disk_max_files"]),
    old(
        one("max_file_descriptors", "max-file-descriptors", "N", "Open files of an instance [default: 1024]"),
        &["disk_max_file_descriptors"],
    ),
    old(
        one(
            "max_send_bytes",
            "max-send",
            "SIZE",
            "Payload that an instance may send in total [default: 128MiB]",
        ),
        &["network_max_send"],
    ),
    old(
        one(
            "max_receive_bytes",
            "max-receive",
            "SIZE",
            "Payload that an instance may receive in total [default: 128MiB]",
        ),
        &["network_max_receive"],
    ),
    one(
        "send_bytes_per_second",
        "send-rate",
        "SIZE",
        "Payload that an instance may send per second [default: no limit]",
    ),
    one(
        "receive_bytes_per_second",
        "receive-rate",
        "SIZE",
        "Payload that an instance may receive per second [default: no limit]",
    ),
    one(
        "job_send_bytes_per_second",
        "job-send-rate",
        "SIZE",
        "Payload that all instances on one splayd may send per second [default: no limit]",
    ),
    one(
        "job_receive_bytes_per_second",
        "job-receive-rate",
        "SIZE",
        "Payload that all instances on one splayd may receive per second [default: no limit]",
    ),
    old(
        one(
            "max_sockets",
            "max-sockets",
            "N",
            "TCP sockets of an instance, and as many UDP sockets [default: 1024]",
        ),
        &["network_max_sockets"],
    ),
    old(one("ports", "ports", "N", "Consecutive ports of an instance [default: 1]"), &["network_nb_ports"]),
    one("slice_milliseconds", "slice-milliseconds", "MS", "Longest slice of a thread [default: 10000]"),
    one(
        "cpu_permille",
        "cpu-permille",
        "P",
        "Share of a processor core for an instance, in thousandths [default: no limit]",
    ),
    one("udp_drop_ratio", "udp-drop-ratio", "R", "Share of outgoing datagrams that are dropped, 0 to 1"),
    one(
        "traffic_threads",
        "traffic-threads",
        "N",
        "Threads of splay.traffic for an instance [default: none, it may not use it]",
    ),
    one("max_log_bytes", "max-log", "SIZE", "Log lines of an instance [default: 100MiB]"),
];

/// Keys of the original SPLAY that have no effect, and the reason.
pub(super) const OBSOLETE: &[(&str, &str)] = &[
    ("bits", "programs are sent as source"),
    ("endianness", "programs are sent as source"),
    ("die_free", "churn decides whether a seat is kept"),
    ("keep_files", "what an instance leaves in results/ is kept"),
    ("multifile", "modules beside the program are sent with it"),
    ("network_send_speed", "splayds declare no speed; use max_load or send_bytes_per_second"),
    ("network_receive_speed", "splayds declare no speed; use max_load or receive_bytes_per_second"),
    ("scheduler", "churn decides it"),
];

impl Key {
    /// Finds a key by its new or old name.
    pub fn find(name: &str) -> Option<&'static Key> {
        KEYS.iter().find(|key| key.name == name || key.old.contains(&name))
    }

    /// Returns the name that is most similar to an unknown one.
    pub(super) fn like(name: &str) -> Option<&'static str> {
        most_similar(
            name,
            KEYS.iter().flat_map(|key| std::iter::once(key.name).chain(key.old.iter().copied())),
        )
    }
}
