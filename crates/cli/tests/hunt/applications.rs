//! Hunts the applications of `apps/` with the default faults. A planted bug in each shows that its verdict can fail.

use std::collections::BTreeSet;

use super::subject::{Bug, SILENCE, Subject, lua_files, patched, program, subjects};

const fn application(file: &'static str, bugs: &'static [Bug]) -> Subject {
    Subject { is_judged: true, bugs, ..program(file) }
}

const IN_MEMORY: &[&str] = &["crash", "restart"];
const ONE_ORIGINAL: &[&str] = &["crash:1", "restart:1"];

/// A fault that ends a connection, or keeps it silent for too long.
const BROKEN_LINK: &str = "reset connections|drop from|pause {|crash {|restart {|partition {";

const RAFT_BUGS: &[Bug] = &[
    patched(
        "half of the votes",
        "cluster.is_majority(votes)",
        "votes >= #disk.config / 2",
        &["timer of", "role = \"leader\""],
    ),
    patched(
        "a repeated command",
        "is_new_command = entry.sequence > session.sequence",
        "is_new_command = entry.sequence >= session.sequence",
        &["execute(", "\"add\""],
    ),
];

subjects! {
    antientropy + planted_bugs: application("apps/antientropy.lua", &[
        patched("two writes of one version", "version * 2 ^ 20 + job.position", "version * 2 ^ 20", &["shared"]),
    ]),
    chord + planted_bugs: application("apps/chord.lua", &[
        patched("a node that stays alone", "math.random(math.min(calm_rounds, population)) > 1", "true", &[SILENCE, "successors"]),
        patched("rings do not merge", "math.random(math.min(calm_rounds, population)) > 1", "successor ~= n", &[SILENCE]),
    ]),
    cyclon + planted_bugs: application("apps/cyclon.lua", &[
        patched("a silent partner never returns", "if self.q and p.rejoin then", "if false then", &[SILENCE]),
    ]),
    epidemic + planted_bugs: application("apps/epidemic.lua", &[
        patched("a node pushes only once", "messages.every(p.period, push, p.period)", "events.thread(push)", &["infect("]),
    ]),
    etcd_registry + planted_bugs: Subject {
        long_runs: 75,
        ..application("apps/etcd_registry.lua", &[
            patched("a leader never resigns", "election:resign()", "", &["work("]),
        ])
    },
    gossipsub + planted_bugs: application("apps/gossipsub.lua", &[
        patched(
            "a lost peer is neither dialled again nor sought",
            "    while lost[1] do dial(table.remove(lost)) end\n    dial_new_peers()\n    seek_subscribers()",
            "", &[BROKEN_LINK]),
        patched(
            "a duplicate is delivered",
            "  if seen[message.id] or not",
            "  if seen[message.id] then deliver(message) end\n  if seen[message.id] or not", &["publish("]),
    ]),
    // With the default degrees, five nodes form a complete mesh and no heartbeat prunes.
    gossipsub_with_a_small_mesh + planted_bugs: Subject {
        arguments: &["d=2", "d_low=2", "d_high=2"],
        ..application("apps/gossipsub.lua", &[
            patched("a pruned peer gets no PRUNE", "links.send(peer, \"prune\", topic, seconds)", "", &["graft("]),
            patched("a mesh grows without limit", "#list > p.d_high", "false", &["graft("]),
            patched("a mesh is not refilled", "#list < p.d_low", "false", &["prune(|subscriptions("]),
        ])
    },
    hotstuff + planted_bugs: Subject {
        long_runs: 75,
        limits: IN_MEMORY,
        ..application("apps/hotstuff.lua", &[
            patched("a commit skips the ancestors", "for i = #new_blocks, 1, -1 do", "for i = 1, 1 do", &["proposal(|blocks("]),
        ])
    },
    hyparview + planted_bugs: application("apps/hyparview.lua", &[
        patched("a failed node never returns", "  suspect(node)\n", "", &[BROKEN_LINK]),
    ]),
    kademlia + planted_bugs: application("apps/kademlia.lua", &[
        patched(
            "silent contacts are dropped, and never sought again",
            "suspects.add(contact)",
            "self.contacts = function() return {} end", &[SILENCE]),
    ]),
    kvstore + planted_bugs: Subject {
        limits: IN_MEMORY,
        ..application("apps/kvstore.lua", &[
            patched(
                "a write replaces what its client has not seen",
                "number = clock, past = context or {} } })",
                "number = clock, past = context_of(fetch(key)) } })", &["coordinate(|keep("]),
            patched(
                "a write is acknowledged by one node less",
                "quorum(key, p.w, question)",
                "quorum(key, p.w - 1, question)", &["coordinate(|keep("]),
        ])
    },
    nbd_replicas + planted_bugs: Subject {
        limits: IN_MEMORY,
        ..application("apps/nbd_replicas.lua", &[
            patched("one answer is enough", "while #answers < majority do", "while #answers < 1 do", &["get(|put("]),
        ])
    },
    objstore + planted_bugs: Subject {
        limits: IN_MEMORY,
        ..application("apps/objstore.lua", &[
            patched("a new primary keeps its old copy", "latest, last, version = node, answer[2], answer[3]", "", &["promise"]),
        ])
    },
    pastry + planted_bugs: application("apps/pastry.lua", &[
        patched(
            "rings do not merge",
            "avoid = 20 * self.timeouts:get(3), key = id_of,\n      probe = rpc.probe,",
            "avoid = math.huge, key = id_of, probe = layer.ignore,", &[SILENCE]),
    ]),
    pbft + planted_bugs: Subject {
        long_runs: 75,
        limits: IN_MEMORY,
        ..application("apps/pbft.lua", &[
            patched("a checkpoint comes without its state", "    service.restore(state)\n", "", &["state("]),
        ])
    },
    peersampling + planted_bugs: application("apps/peersampling.lua", &[
        patched("a silent partner never returns", "  suspect(partner)\n", "", &[SILENCE]),
    ]),
    plumtree + planted_bugs: application("apps/plumtree.lua", &[
        patched("only the origin pushes", "node ~= from and not lazy[node]", "hops == 0 and node.position > 2", &["gossip(|broadcast(|lacks("]),
    ]),
    raft: Subject { limits: IN_MEMORY, ..application("apps/raft.lua", &[]) },
    raft_with_files + planted_bugs: Subject {
        words: &["-n", "5", "--sandbox"],
        arguments: &["files=raft"],
        ..application("apps/raft.lua", RAFT_BUGS)
    },
    rbd + planted_bugs: Subject {
        limits: IN_MEMORY,
        // The judge polls each lost extent for minutes. With all 64, each failing run is slow.
        arguments_for_limits: Some(&["size=131072", "seconds=5", "patience=3"]),
        arguments_for_bugs: Some(&["size=327680"]),
        long_runs: 25,
        ..application("apps/rbd.lua", &[
            patched(
                "a member that misses a write stays",
                "(misc.size(have) == #others or settle(extent, lead))",
                "true", &[BROKEN_LINK]),
        ])
    },
    // The first node may crash only with the map, and an extent needs one member that lives.
    rbd_with_one_crash: Subject {
        words: &["-n", "5", "--kinds", "crash", "--spare", "1", "--at-most", "crash:1"],
        long_runs: 25,
        ..application("apps/rbd.lua", &[])
    },
    rumor + planted_bugs: Subject {
        limits: &["partition", "crash", "restart"],
        ..application("apps/rumor.lua", &[
            patched("a node loses interest at once", "lost = rumor.contacts >= p.k", "lost = true", &["feedback("]),
        ])
    },
    scribe + planted_bugs: application("apps/scribe.lua", &[
        patched("a new parent is not sought", "if groups[id] then events.thread(function() renew(id) end) end", "", &["multicast"]),
    ]),
    splitstream + planted_bugs: Subject {
        limits: ONE_ORIGINAL,
        ..application("apps/splitstream.lua", &[
            // The blocks are missing either at the node that restarts, or at one below it in a tree.
            patched("a restart is not repaired", "      repair(open)\n", "", &["starts again|} until ", "\"incomplete\""]),
        ])
    },
    splitstream_under_loss + planted_bugs: Subject {
        arguments: &["size=64"],
        words: &["-n", "5", "--kinds", "partition,drop,loss"],
        ..application("apps/splitstream.lua", &[
            // A block goes down a tree, or to its root. The line of the latter ends within the block's bytes, before its kind.
            patched("lost blocks are not repaired", "      repair(open)\n", "", &["scribe.spread(|{data = {data = "]),
        ])
    },
    swarm + planted_bugs: Subject {
        limits: ONE_ORIGINAL,
        ..application("apps/swarm.lua", &[
            patched("the tracker is asked once", "ok and answer.interval or 2 * p.period", "1e6", &["/announce"]),
        ])
    },
    tman + planted_bugs: application("apps/tman.lua", &[
        patched("a node ranks one side of the ring", "  nodes:rank(function(node) return turn[node] end)\n", "", &["request(|reply("]),
    ]),
    traffic_matrix + planted_bugs: Subject {
        arguments_for_bugs: Some(&["length=0.2"]),
        long_runs: 25,
        ..application("apps/traffic_matrix.lua", &[
            patched(
                "a node does not take part",
                "traffic.start { rpc = rpc }",
                "if job.position ~= 2 then traffic.start { rpc = rpc } end", &["> 2  splay_traffic.serve("]),
        ])
    },
    trees + planted_bugs: Subject {
        limits: &["crash", "restart", "reset"],
        ..application("apps/trees.lua", &[
            patched("a node has one child", "2 * rank + 1, receivers", "2 * rank, receivers", &["block("]),
            patched("both trees are the same", "(tree - 1) * math.floor(receivers / 2)", "0", &["block("]),
        ])
    },
    vivaldi + planted_bugs: application("apps/vivaldi.lua", &[
        patched("springs push the wrong way", "p.cc * weight * off", "-p.cc * weight * off", &["coordinates"]),
    ]),
    webcache + planted_bugs: Subject {
        long_runs: 75,
        ..application("apps/webcache.lua", &[
            patched("copies never become stale", "not copy or copy.expires < misc.time()", "not copy", &["HTTP/1.1 200|expires"]),
        ])
    },
}

#[test]
#[ignore = "full tier: slow"]
fn each_application_is_hunted_and_has_a_bug() {
    let with_bugs = SUBJECTS.iter().filter(|subject| !subject.bugs.is_empty());
    let hunted: BTreeSet<String> = with_bugs.map(|subject| subject.file.to_owned()).collect();
    assert_eq!(hunted, lua_files("apps").into_iter().collect());
}

#[test]
fn a_sample_for_the_quick_tier() {
    raft::SUBJECT.passes(3);
}

#[test]
fn the_patches_of_the_planted_bugs_still_apply() {
    for subject in SUBJECTS {
        subject.bugs.iter().for_each(|bug| drop(subject.workspace(Some(bug))));
    }
}
