-- A latency (tcp_rr) and bandwidth (tcp_stream) test between all pairs of nodes, a pair at a time.
--
-- Run:    splay run apps/traffic_matrix.lua -n 4
--    or:  splay sim apps/traffic_matrix.lua -n 8 --topology star:n=8,latency=20ms,bandwidth=10Mbps
-- Needs:  extra TCP ports, but --sandbox allows only the node's own port
-- Parameters: nodes=8      measure the first N nodes (0: all); each pair takes 2 s
--             length=1     duration of each test in seconds
--             out=         prefix for the files OUT.csv, OUT-latency.svg and OUT-bandwidth.svg
--             latency=0    expected round-trip time of every pair in seconds; 0: any
--             bandwidth=0  expected bandwidth of every pair in Mbit/s; 0: any
--             stay         keep all nodes running after the verdict
-- Prints: `matrix correct: 4 nodes, 12 pairs, slowest 1 to 3 with 0.1 ms and 9000.0 Mbit/s` or
--    `matrix wrong: reason`, once, on the first node. All nodes then exit.
-- Proves: Every pair of nodes has been measured, and each result is within 25% of the expected
--    value.
require "splay.base"
local cli, proof, traffic = require "splay.cli", require "splay.proof", require "splay.traffic"
local rpc = require "splay.rpc"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local p = cli.parameters { nodes = 8, length = 1, out = "", latency = 0, bandwidth = 0,
  stay = false }
local measured = p.nodes > 0 and math.min(p.nodes, #job.nodes) or #job.nodes
local nodes = {}
for position = 1, measured do nodes[position] = job.nodes[position] end

local function write(name, text)
  local file = assert(io.open(name, "w"))
  file:write(text)
  file:close()
end

-- Returns the fault of an entry, or nil.
local function wrong(entry)
  if entry.reason then return entry.reason end
  for name, expected in pairs { latency = p.latency, throughput_Mbps = p.bandwidth } do
    local found = entry[name]
    if not found then return "no " .. name end
    if expected > 0 and math.abs(found - expected) > expected / 4 then
      return ("%s is %g, not %g"):format(name, found, expected)
    end
  end
end

local function property()
  local alive, silent = proof.alive(rpc)
  if not alive then return nil, silent end
  local matrix, slowest = traffic.matrix(nodes, { length = p.length }), nil
  for _, entry in ipairs(matrix.entries) do
    local reason = wrong(entry)
    if reason then return nil, ("from %d to %d: %s"):format(entry.from, entry.to, reason) end
    if not slowest or entry.latency > slowest.latency then slowest = entry end
  end
  if p.out ~= "" then
    write(p.out .. ".csv", traffic.csv(matrix))
    write(p.out .. "-latency.svg", traffic.heatmap(matrix, "latency"))
    write(p.out .. "-bandwidth.svg", traffic.heatmap(matrix, "bandwidth"))
  end
  local text = ("%d nodes, %d pairs"):format(#job.nodes, #matrix.entries)
  if slowest then
    text = ("%s, slowest %d to %d with %.1f ms and %.1f Mbit/s"):format(text, slowest.from,
      slowest.to, slowest.latency * 1e3, slowest.throughput_Mbps)
  end
  return true, text
end

events.run(function()
  assert(rpc.server(job.me.port))
  traffic.start { rpc = rpc }
  proof.judge { what = "matrix", rpc = rpc, property = property, stay = p.stay }
end)
