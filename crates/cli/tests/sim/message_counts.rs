//! Compares a run's counts of messages and bytes with the program's own count and with a packet capture, for random traffic on
//! each transport. Also tests that a count which a run lacks is missing rather than 0.

use std::collections::BTreeMap;
use std::fs::File;

use etherparse::{SlicedPacket, TransportSlice};
use pcap_file::pcapng::{Block, PcapNgReader};

use crate::support::experiment::{column, experiment, says};
use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

const TRANSPORTS: [&str; 6] = ["datagrams", "links", "urpc", "rpc", "rpcq", "socket"];

/// Each node sends bursts of random sizes to the next one, and records every message that it causes to be sent. Some messages
/// share a write, and others need many.
const PROGRAM: &str = r#"require "splay.base"
local measure, transport = require "splay.measure", arg[1]
local is_stream = transport ~= "datagrams" and transport ~= "urpc"
local peer = job.nodes[job.position % job.total + 1]
function echo(text) measure("sent", 1) return text end

local function sender()
  if transport == "socket" then
    local server = assert(require("splay.socket").bind(job.me.ip, job.me.port))
    events.thread(function() local client = server:accept() while client:receive(1e6) do end end)
    events.sleep(0.2)
    local stream = assert(require("splay.socket").connect(peer.ip, peer.port))
    local lock = events.lock()
    return function(text) lock:lock() assert(stream:send(text)) lock:unlock() end
  elseif transport:find "rpc" then
    local rpc = require("splay." .. transport)
    assert(rpc.server(job.me))
    return function(text) assert(rpc.call(peer, { "echo", text }) == text) end
  end
  local messages = require "splay.messages"
  function messages.on.text() end
  local send = transport == "links" and messages.reliable().send or messages.send
  return function(text) send(peer, "text", text) end
end

events.run(function()
  local send = sender()
  events.sleep(0.3)
  for _ = 1, math.random(2, 4) do
    splay.parallel.times(math.random(8), function()
      measure("sent", 1)
      send(("x"):rep(math.ceil((is_stream and 5e5 or 6000) ^ math.random())))
    end)
    events.sleep(math.random() / 20)
  end
  events.sleep(60)
end)"#;

fn seed() -> u64 {
    std::env::var("SPLAY_COUNTS_SEED").map_or(1, |seed| seed.parse().expect("a number"))
}

fn sum(workspace: &Workspace, file: &str, column: usize) -> u64 {
    let table = workspace.result(file);
    table.lines().skip(1).map(|row| row.split(',').nth(column).unwrap().parse::<u64>().unwrap()).sum()
}

/// Checks the messages of each instance against its own count, and that the files agree. Returns the run's usage.
fn checked_usage(workspace: &Workspace, context: &str) -> serde_json::Value {
    let summary = workspace.summary();
    let mut own: BTreeMap<u64, u64> = BTreeMap::new();
    for row in workspace.result("samples.csv").lines().skip(1) {
        *own.entry(row.split(',').nth(1).unwrap().parse().unwrap()).or_default() += 1;
    }
    // These are the only messages that the program can't see.
    let hidden: u64 = ["urpc.acknowledgement", "urpc.retransmission"]
        .iter()
        .filter_map(|kind| summary["messages"][kind]["sent"].as_u64())
        .sum();
    for row in summary["per_instance"].as_array().unwrap() {
        let expected = own[&row["instance"].as_u64().unwrap()];
        let counted = row["usage"]["sent_messages"].as_u64().unwrap();
        assert!((expected..=expected + hidden).contains(&counted), "{context}: {expected}, {row}");
    }
    let usage = summary["usage"].clone();
    assert_eq!(usage["sent_messages"], own.values().sum::<u64>() + hidden, "{context}");
    assert_eq!(usage["sent_messages"], sum(workspace, "counters.csv", 2), "{context}");
    assert_eq!(usage["wire_bytes"], sum(workspace, "wire.csv", 2), "{context}");
    usage
}

/// The payload of a capture, and its bytes on an Ethernet.
fn captured(workspace: &Workspace) -> [u64; 2] {
    let mut reader = PcapNgReader::new(File::open(workspace.path().join("out.pcapng")).unwrap()).unwrap();
    let (mut payload, mut wire, mut connections) = (0, 0, 0);
    while let Some(block) = reader.next_block() {
        let (Block::EnhancedPacket(packet), _) = block.unwrap() else { continue };
        match SlicedPacket::from_ip(&packet.data).unwrap().transport.unwrap() {
            TransportSlice::Udp(datagram) => {
                payload += datagram.payload().len();
                // The capture shows a datagram before it's divided into fragments of 1,480 bytes.
                wire += datagram.slice().chunks(1480).map(|fragment| 20 + fragment.len()).sum::<usize>();
            }
            // A connection that outlasts the run has no FINs in the capture, so they're added below.
            TransportSlice::Tcp(segment) if segment.fin() || segment.rst() => {}
            TransportSlice::Tcp(segment) => {
                payload += segment.payload().len();
                // The capture leaves out the option for timestamps.
                wire += packet.data.len() + 12;
                connections += usize::from(segment.syn() && !segment.ack());
            }
            other => panic!("{other:?}"),
        }
    }
    [payload, wire + connections * 2 * 52].map(|bytes| bytes as u64)
}

#[test]
fn counts_equal_those_of_the_program_and_of_a_capture() {
    let workspace = Workspace::with(PROGRAM);
    for transport in TRANSPORTS {
        for (seed, network) in [(2 * seed(), "--latency=5ms"), (2 * seed() + 1, "--bandwidth=100Mbps")] {
            let seed = format!("--seed={seed}");
            let words =
                ["sim", "app.lua", "-n3", "--for=9s", "--pcap=out.pcapng", &seed, network, "--", transport];
            Outcome::of(workspace.splay(&words)).ended(0);
            let context = format!("SPLAY_COUNTS_SEED={}: {words:?}", self::seed());
            let usage = checked_usage(&workspace, &context);
            assert_eq!(
                [&usage["sent_bytes"], &usage["wire_bytes"]].map(|count| count.as_u64().unwrap()),
                captured(&workspace),
                "{context}"
            );
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_engines_count_the_same_messages() {
    let workspace = Workspace::with(PROGRAM);
    let counts = |name: &str| workspace.summary()["counted"].as_array().unwrap().contains(&name.into());
    for transport in ["links", "rpcq"] {
        workspace.run(3, &["--for=2s", "--", transport]).ended(0);
        checked_usage(&workspace, transport);
        assert!(counts("drops:loss") && !counts("drops:unreachable") && !counts("drops"));
    }
    inside(&workspace, 2, "splay submit app.lua -n 3 --for 3s --wait --results runs -- rpcq").ended(0);
    checked_usage(&workspace, "a testbed");
    assert!(counts("wire_bytes") && counts("drops:queue") && !counts("drops:loss"));
}

#[test]
#[ignore = "full tier: runs in real time"]
fn what_a_run_cannot_count_is_missing() {
    let workspace = Workspace::with(
        "require('splay.socket').udp():sendto('x', job.me.ip, job.me.port)\nrequire('splay.events').run(function() require('splay.events').sleep(0.1) end)",
    );
    let file = |engines: &str| {
        format!(
            "app = 'app.lua'\ninstances = 1\nengine = {engines}\n[[table]]\ncolumns = 'drops:unreachable'"
        )
    };
    workspace.write("e.toml", &file("['sim', 'run']"));
    assert!(experiment(&workspace, &["run", "e.toml"]).ended(0).out.contains("1 of 1 has no value"));
    let values = ["drops:unreachable", "drops", "drops:queue"].map(|name| column(&workspace, name));
    assert_eq!(values, [["1", ""], ["1", ""], ["0", "0"]]);
    workspace.write("e.toml", &file("'run'"));
    says(&experiment(&workspace, &["run", "e.toml"]).ended(4), "real sockets can't see every cause of drops");
}
