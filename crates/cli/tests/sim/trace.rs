//! Reads the files that `--trace` and `--pcap` write.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use crate::support::{Outcome, Workspace};
use etherparse::{SlicedPacket, TransportSlice};
use pcap_file::pcapng::{Block, PcapNgReader};

/// The second instance calls the first over streams and datagrams.
const TALK: &str = r#"
require "splay.base"
local rpc, urpc = require "splay.rpc", require "splay.urpc"
function greet(name) events.sleep(0.1) return "hello " .. name end
events.run(function()
  if job.position == 1 then
    rpc.server(job.me)
    urpc.server(job.me)
    events.sleep(5)
    os.exit(0)
  end
  events.sleep(1)
  print(rpc.call(job.nodes[1], { "greet", ("x"):rep(4000) }) ~= nil)
  for n = 1, 3 do events.thread(function() urpc.call(job.nodes[1], { "greet", n }) end) end
end)
"#;

/// Fields of a protobuf message: number and value; numbers as their bytes.
fn fields(mut bytes: &[u8]) -> Vec<(u64, Vec<u8>)> {
    fn varint(bytes: &mut &[u8]) -> u64 {
        let (mut value, mut shift) = (0, 0);
        loop {
            let byte = bytes[0];
            *bytes = &bytes[1..];
            value |= u64::from(byte & 0x7f) << shift;
            shift += 7;
            if byte < 0x80 {
                return value;
            }
        }
    }
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let tag = varint(&mut bytes);
        let value = match tag & 7 {
            0 => varint(&mut bytes).to_le_bytes().to_vec(),
            wire => {
                let length = if wire == 1 { 8 } else { varint(&mut bytes) as usize };
                let (value, rest) = bytes.split_at(length);
                bytes = rest;
                value.to_vec()
            }
        };
        found.push((tag >> 3, value));
    }
    found
}

fn field(message: &[(u64, Vec<u8>)], number: u64) -> Option<&Vec<u8>> {
    message.iter().find(|(found, _)| *found == number).map(|(_, value)| value)
}

#[derive(Debug, Default)]
struct Trace {
    tracks: BTreeSet<String>,
    begun: BTreeMap<String, usize>,
    instants: Vec<String>,
    open: i64,
    /// Number of starts and ends of each arrow.
    flows: BTreeMap<Vec<u8>, [usize; 2]>,
}

fn trace(bytes: &[u8]) -> Trace {
    let mut trace = Trace::default();
    let text = |value: Option<&Vec<u8>>| String::from_utf8(value.cloned().unwrap_or_default()).unwrap();
    for (_, packet) in fields(bytes) {
        let packet = fields(&packet);
        if let Some(track) = field(&packet, 60) {
            trace.tracks.insert(text(field(&fields(track), 2)));
        }
        let Some(event) = field(&packet, 11) else { continue };
        let event = fields(event);
        let name = text(field(&event, 23));
        match field(&event, 9).unwrap()[0] {
            1 => {
                *trace.begun.entry(name).or_default() += 1;
                trace.open += 1;
            }
            2 => trace.open -= 1,
            _ => trace.instants.push(name),
        }
        for (index, number) in [47, 48].into_iter().enumerate() {
            if let Some(flow) = field(&event, number) {
                trace.flows.entry(flow.clone()).or_default()[index] += 1;
            }
        }
    }
    trace
}

#[test]
fn a_simulation_is_traced_and_captured() {
    let workspace = Workspace::with(TALK);
    let recording = |workspace: &Workspace| {
        let figures: serde_json::Value = serde_json::from_str(&workspace.result("simulation.json")).unwrap();
        figures["recording"].as_str().unwrap().to_owned()
    };
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "2"])).ended(0);
    let plain = recording(&workspace);
    let words = ["sim", "app.lua", "-n", "2", "--trace", "out.perfetto", "--pcap", "out.pcapng"];
    Outcome::of(workspace.splay(&words)).ended(0);
    assert_eq!(recording(&workspace), plain, "who looks changes nothing");

    let trace = trace(&std::fs::read(workspace.path().join("out.perfetto")).unwrap());
    for track in ["run", "instance 1", "instance 2", "calls 1", "calls 3", "serves 1", "serves 3"] {
        assert!(trace.tracks.contains(track), "{track}: {trace:?}");
    }
    assert_eq!((trace.begun["greet"], trace.begun["up"], trace.open), (8, 2, 0), "{trace:?}");
    assert!(trace.flows.len() == 4 && trace.flows.values().all(|ends| *ends == [1, 1]), "{trace:?}");
    assert!(["true", "started", "exit 0"].iter().all(|name| trace.instants.iter().any(|i| i == name)));

    let mut reader = PcapNgReader::new(File::open(workspace.path().join("out.pcapng")).unwrap()).unwrap();
    let (mut datagrams, mut bytes, mut flags, mut last) = (0, BTreeMap::new(), Vec::new(), None);
    while let Some(block) = reader.next_block() {
        let (Block::EnhancedPacket(packet), _) = block.unwrap() else { continue };
        assert!(last.replace(packet.timestamp).is_none_or(|last| last <= packet.timestamp));
        assert_eq!(packet.timestamp.as_secs(), 946_684_800 + 1, "virtual time begins in 2000");
        match SlicedPacket::from_ip(&packet.data).unwrap().transport.unwrap() {
            TransportSlice::Udp(_) => datagrams += 1,
            TransportSlice::Tcp(segment) => {
                // Sequence numbers of one end have no gaps.
                let counted = segment.payload().len() as u32 + u32::from(segment.syn() || segment.fin());
                let next = bytes.entry(segment.source_port()).or_insert(segment.sequence_number());
                assert_eq!(*next, segment.sequence_number(), "{flags:?}");
                *next = next.wrapping_add(counted);
                flags.push((segment.syn(), segment.ack(), segment.fin()));
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(datagrams >= 6, "{datagrams}");
    assert_eq!(flags[..3], [(true, false, false), (true, true, false), (false, true, false)]);
    assert_eq!(flags.iter().filter(|(_, _, fin)| *fin).count(), 2, "{flags:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_run_is_traced() {
    let workspace = Workspace::with(TALK);
    workspace.run(2, &["--trace", "out.perfetto"]).ended(0);
    let trace = trace(&std::fs::read(workspace.path().join("out.perfetto")).unwrap());
    assert_eq!((trace.begun["greet"], trace.open), (8, 0), "{trace:?}");
    assert!(trace.flows.values().all(|ends| *ends == [1, 1]), "{trace:?}");
}
