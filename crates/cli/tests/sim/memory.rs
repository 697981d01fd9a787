//! Tests that the memory of the shipped programs grows linearly with the number of instances.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{Outcome, Workspace};

const SIZES: [u64; 3] = [100, 300, 900];

/// A quarter of an entry of a node list. Routing tables grow with the logarithm, which falls below this at some size.
const MAX_BYTES_PER_PAIR: u64 = 30;

/// Protocols in which each node keeps state about every other.
const FULL_MEMBERSHIP: &[&str] = &["templates/dht.lua"];

fn checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// The memory of an instance after the first seconds, with little garbage.
fn bytes_of_instance(program: &Path, size: u64) -> u64 {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["sim", "-q", "--for=6s", "--garbage=10%", "-n", &size.to_string()]);
    command.arg(program);
    let outcome = Outcome::of(command);
    assert!(outcome.err.contains("splay: recording "), "{outcome:#?}");
    let summary =
        workspace.read(&format!("runs/{}/latest/summary.json", program.file_stem().unwrap().display()));
    let summary: serde_json::Value = serde_json::from_str(&summary).unwrap();
    let instances = summary["per_instance"].as_array().unwrap().iter();
    let mut bytes: Vec<u64> = instances.filter_map(|one| one["usage"]["memory_bytes"].as_u64()).collect();
    // Each has its part of the shared heap at its own end, which can be early.
    bytes.sort_unstable();
    bytes[bytes.len() / 2]
}

fn is_quadratic(program: &Path) -> bool {
    SIZES.windows(2).all(|sizes| {
        let (few, many) = (bytes_of_instance(program, sizes[0]), bytes_of_instance(program, sizes[1]));
        many > few + MAX_BYTES_PER_PAIR * (sizes[1] - sizes[0])
    })
}

fn assert_linear(programs: impl Iterator<Item = PathBuf>) {
    let is_excused = |file: &Path| FULL_MEMBERSHIP.iter().any(|name| file.ends_with(name));
    let quadratic: Vec<PathBuf> = programs.filter(|file| !is_excused(file) && is_quadratic(file)).collect();
    assert!(quadratic.is_empty(), "{quadratic:#?}");
}

fn programs_in(folder: &str) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(checkout(folder)).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| {
        file.to_str().is_some_and(|name| name.ends_with(".lua") && !name.ends_with("_test.lua"))
    })
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn applications() {
        super::assert_linear(super::programs_in("apps"));
    }
}

#[test]
#[ignore = "full tier: slow"]
fn templates_and_the_guide() {
    let folders = ["crates/cli/templates", "docs/code/gossip", "docs/code/hello", "docs/code/ring"];
    let files = ["docs/code/measuring/delays.lua", "docs/code/experiment/gossip.lua"];
    assert_linear(folders.into_iter().flat_map(programs_in).chain(files.map(checkout)));
}

#[test]
#[ignore = "full tier: slow"]
fn a_list_of_all_nodes_is_noticed() {
    let workspace = Workspace::new();
    let program = "require 'splay.base' all = {} for i, node in ipairs(job.nodes) do all[i] = node end events.run(function() events.sleep(9) end)";
    workspace.write("all.lua", program);
    assert!(is_quadratic(&workspace.path().join("all.lua")));
}

/// Each node leaves its traces in a few entries, goes through the list three times, and expects to find the traces again.
const SURVEY: &str = r#"require "splay.base"
local function survey()
  local count = 0
  for position, node in pairs(job.nodes) do
    count = count + 1
    assert(position == count and node.ip and node.port)
  end
  return count
end

local function order_of_keys()
  local keys, order = {}, {}
  for position = 10, 20 do keys[job.nodes[position]] = position end
  for _, position in pairs(keys) do order[#order + 1] = position end
  return table.concat(order, " ")
end

events.run(function()
  local last = job.total
  local kept, changed_later, order = job.nodes[last], job.nodes[2], order_of_keys()
  local printed, whole = tostring(job.nodes[3]), job.position % 100 == 0 and job.nodes
  job.nodes[4].mark = job.position
  job.nodes[5].port = 1
  job.nodes[6] = job.nodes[7]
  setmetatable(job.nodes[8], { __index = { inherited = true } })
  if job.position == 50 then job.nodes[last] = nil end
  for round = 1, 3 do
    assert(survey() == (job.position == 50 and last - 1 or last))
    events.sleep(1)
    if round == 1 then changed_later.mark, changed_later = "later", nil end
  end
  assert(job.nodes[2].mark == "later" and job.nodes[4].mark == job.position and job.nodes[5].port == 1)
  assert(job.nodes[6] == job.nodes[7] and job.nodes[8].inherited and not job.nodes[9].mark)
  assert(tostring(job.nodes[3]) == printed and order_of_keys() == order)
  assert(job.position == 50 or job.nodes[last] == kept)
  assert(not whole or whole == job.nodes)
  assert(job.position <= 6 or job.position == 50 or job.nodes[job.position] == job.me)
  assert(#job.nodes() == #job.nodes)
  require "splay.measure"("bytes", collectgarbage "count" * 1024)
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn entries_that_were_only_read_are_freed() {
    const NODES: u64 = 2000;
    for states in ["shared", "separate"] {
        let workspace = Workspace::with(SURVEY);
        let words = ["sim", "app.lua", "-n", &NODES.to_string(), "--lua-states", states];
        Outcome::of(workspace.splay(&words)).ended(0);
        let samples = workspace.result("samples.csv");
        let bytes = samples.lines().skip(1).map(|row| row.split(',').nth(3).unwrap().parse::<f64>().unwrap());
        let bytes: Vec<f64> = bytes.collect();
        assert_eq!(bytes.len() as u64, NODES, "{states}");
        let mean = bytes.iter().sum::<f64>() / NODES as f64;
        // A whole list takes 240 kB, and a Lua state up to 140 kB.
        assert!(mean < if states == "shared" { 200e3 } else { 340e3 }, "{states}: {mean}");
    }
}
