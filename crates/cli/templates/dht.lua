-- A distributed hash table in which every instance knows all others. The owners of a key are the
-- nodes that follow its hash on a ring. For many nodes, replace `owners` by a lookup as in Chord.
--
-- Run:    splay run dht.lua -n 5
-- Test:   splay test dht_test.lua
-- Prints: `10 of 10 values found` on every instance.
require "splay.base"
local rpc = require "splay.rpc"
local dht = require "splay.dht"

local M = {}

-- Settings: change them here, or from a test.
M.replicas = 2 -- nodes that store each value
M.values = 10 -- values that each node stores and reads again
M.pause = 2 -- seconds for the others to start, and at the end to finish

-- Returns the nodes that store a key: the first ones that follow the key's hash. A place on the
-- ring has 40 hexadecimal digits, and the nodes get other places for each seed.
function M.owners(key)
  local ring = {}
  for i = 1, #job.nodes do
    local node = job.nodes[i]
    ring[i] = { place = dht.node_hex_id(node), node = node }
  end
  table.sort(ring, function(a, b) return a.place < b.place end)
  local first, place = 1, dht.hex_id(key)
  while first <= #ring and ring[first].place < place do first = first + 1 end
  local owners = {}
  for i = 0, math.min(M.replicas, #ring) - 1 do
    owners[i + 1] = ring[(first - 1 + i) % #ring + 1].node
  end
  return owners
end

-- Remote calls: other nodes store and fetch values here.
local stored = {}

function store(key, value)
  stored[key] = value
  return true
end

function fetch(key) return stored[key] end

-- Stores a value on all its owners. Returns the number of owners that have it.
function M.put(key, value)
  local kept = 0
  for _, node in ipairs(M.owners(key)) do
    local ok = rpc.call(node, { "store", key, value })
    if ok then kept = kept + 1 end
  end
  return kept
end

-- Returns the value of a key from the first owner that has it, or nil.
function M.get(key)
  for _, node in ipairs(M.owners(key)) do
    local value = rpc.call(node, { "fetch", key })
    if value ~= nil then return value end
  end
end

-- For `splay run --plot ring`.
view = {
  id = job and dht.node_hex_id(job.me),
  bits = 160,
  links = function() return job.nodes end,
  label = function() return misc.size(stored) .. " values" end,
}

function M.main()
  assert(rpc.server(job.me))
  events.sleep(M.pause)
  local found = 0
  for i = 1, M.values do M.put(job.position .. "/" .. i, i) end
  for i = 1, M.values do
    if M.get(job.position .. "/" .. i) == i then found = found + 1 end
  end
  print(("%d of %d values found"):format(found, M.values))
  events.sleep(M.pause)
  os.exit(found == M.values and 0 or 1)
end

-- A test that requires this file has no `job`, so nothing runs.
if job then events.run(M.main) end

return M
