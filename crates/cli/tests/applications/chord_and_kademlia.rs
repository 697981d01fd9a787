//! Rules of Chord and Kademlia that their verdicts do not show. Fault scripts run Lua code in the instances.

use crate::support::{Outcome, Workspace};

/// Simulates a command with a fault script, and returns the lines that begin with `= `, without it.
fn answers(command: &str, faults: &[&str]) -> Vec<String> {
    let workspace = Workspace::new();
    workspace.write("faults", &faults.join("\n"));
    let words: Vec<&str> = ["sim", "--faults", "faults"].into_iter().chain(command.split(' ')).collect();
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    outcome.lines().iter().filter_map(|line| line.strip_prefix("= ")).map(str::to_owned).collect()
}

#[test]
fn seeds_change_the_identifiers() {
    for (app, id) in
        [("chord", "view.id"), ("kademlia", r#"require("splay.layer").find("kademlia"):id_of()"#)]
    {
        let script = format!(r#"at 1s call `print("= " .. {id})` on {{1}}"#);
        let [one, two] = [1, 2].map(|seed| answers(&format!("{app} --for 2s --seed {seed}"), &[&script]));
        assert_ne!(one, two, "{app}");
    }
}

/// Section 4.1: a node whose own network is down does not empty its buckets.
#[test]
fn kademlia_keeps_stale_contacts_without_a_replacement() {
    let script = [
        "from 10s to 100s partition {7} from rest",
        concat!(
            "at 99s call `local count = 0 for _, link in ipairs(view.links()) do ",
            r#"count = count + #link.to end print("= " .. count)` on {7}"#,
        ),
    ];
    assert_eq!(answers("kademlia -n 8 --for 100s -- stay", &script), ["7"]);
}

/// Section 4.1: the replacement cache takes over from a stale contact.
#[test]
fn kademlia_replaces_a_contact_once_a_call_has_failed() {
    // Node 1 gets a silent contact, and then a replacement for it. Both differ from it in the first bit.
    let code = [
        r#"local dht, nodes = require "splay.dht", {}"#,
        r#"for port = 1, 99 do local node = require("splay.messages").node { ip = job.me.ip, port = port }"#,
        "if dht.common_bits(job.me, node) == 0 then nodes[#nodes + 1] = node end end",
        "for i = 1, 2 do find_node(nodes[i], dht.node_hex_id(nodes[i])) end",
        "for _ = 1, 2 do events.sleep(20)",
        r#"print("= " .. require("splay.nodes").find(nodes, view.links()[1].to[1]))"#,
        "locate(dht.node_hex_id(nodes[1])) end",
    ];
    let script = format!("at 10s call `{}` on {{1}}", code.join(" "));
    assert_eq!(answers("kademlia --for 130s -- stay k=1 refresh=1000", &[&script]), ["1", "2"]);
}

#[test]
fn kademlia_returns_no_expired_value() {
    let script = [
        r#"at 10s call `key = ("0"):rep(40) store(locate(key)[1], key, "value", 2)` on {1}"#,
        r#"at 11s call `print("= " .. tostring(get(key)))` on {1}"#,
        r#"at 13s call `print("= " .. tostring(get(key)))` on {1}"#,
    ];
    assert_eq!(answers("kademlia --for 14s -- stay refresh=1000", &script), ["value", "nil"]);
}

/// Section 2.3: a cached copy lives the shorter, the more nodes are between it and the key.
#[test]
fn kademlia_shortens_the_life_of_cached_copies() {
    let script = [
        r#"at 20s call `put(("0"):rep(40), "value")` on {1}"#,
        r#"at 25s call `function store(_, _, _, lifetime) print("= " .. lifetime) end` on all"#,
        r#"at 26s call `get(("0"):rep(40))` on all"#,
    ];
    let lifetimes = answers("kademlia -n 50 --for 30s -- stay k=2 refresh=1000", &script);
    let is_shorter = |seconds: &String| seconds.parse::<f64>().expect("a number") <= 300.0;
    assert!(!lifetimes.is_empty() && lifetimes.iter().all(is_shorter), "{lifetimes:?}");
}

/// Section 2.3: after a round without a closer node, a lookup asks the rest of the k closest at once.
#[test]
fn kademlia_ends_a_lookup_with_one_round() {
    let script = concat!(
        r#"at 20s call `local begun = misc.time() locate(("0"):rep(40)) "#,
        r#"print(("= %.0f round trips"):format((misc.time() - begun) / 0.1))` on {1}"#,
    );
    let command = "kademlia -n 9 --latency 50ms --for 22s -- stay alpha=1 refresh=1000";
    assert_eq!(answers(command, &[script]), ["2 round trips"]);
}
