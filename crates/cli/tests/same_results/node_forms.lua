-- Libraries give the same answer for a table and for a node value.
local dht, groups = require "splay.dht", require "splay.groups"
local messages, misc = require "splay.messages", require "splay.misc"

local tables, values = {}, {}
for i = 1, 3 do tables[i], values[i] = job.nodes[4 - i], messages.node(job.nodes[4 - i]) end

local function agree(choose)
  for key = 1, 10 do
    if messages.node(choose(tables, "k" .. key)[1]) ~= choose(values, "k" .. key)[1] then return end
  end
  return true
end

assert(agree(dht.keepers) and agree(function(nodes, key) return dht.ring(nodes, 4)(key) end))
assert(dht.node_id(values[1]) == dht.id(job.ref .. "/" .. values[1]))
assert(dht.xor(values[1], values[2]) == dht.xor(tables[1], dht.node_hex_id(tables[2])))
assert(groups.of(values[1]) == groups.of(tables[1]))
print(misc.sort_by(values, function(node) return node end)[1].position)
