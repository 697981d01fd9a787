-- Looks up random keys at the time `from`, and checks their owners by a search of all nodes.
require "splay.base"
local dht, measure = require "splay.dht", require "splay.measure"
local messages = require "splay.messages"
local p = require("splay.cli").parameters {
  protocol = "chord", from = 0, lookups = 2000, checked = 1,
}
local ring = require(p.protocol).start {}

local function to_successor(id, key) return dht.distance(key, id, ring.bits) end
local metrics = { chord = to_successor, pastry = dht.ring_distance, kademlia = dht.xor }
local metric = metrics[p.protocol]
local hash = p.protocol == "chord" and dht.id or dht.hex_id

local function owner_of(key)
  local id, owner, least = hash(key, ring.bits), nil, nil
  for _, node in ipairs(messages.nodes()) do
    local distance = metric(ring:id_of(node), id)
    if not least or distance < least then owner, least = node, distance end
  end
  return owner
end

local function look_up()
  local key, start = tostring(math.random()), misc.time()
  local owner, hops = assert(ring:lookup(key))
  measure("hops", hops)
  measure("seconds", misc.time() - start)
  if math.random() < p.checked then measure("right", owner == owner_of(key) and 1 or 0) end
end

events.run(function()
  for _ = 1, math.floor(p.lookups / job.total + math.random()) do
    messages.after(math.max(0, job.started + p.from - misc.time()) + math.random(), look_up)
  end
end)
