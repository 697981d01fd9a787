-- Step 3: fingers are shortcuts across the ring that speed up lookups.
require "splay.base"
local cli, dht = require "splay.cli", require "splay.dht"
local parallel, stats = require "splay.parallel", require "splay.stats"
local messages, rpc = require "splay.messages", require "splay.urpc"

local p = cli.parameters { fingers = true, lookups = 100, time = 5 }
local m = 24 -- bits per identifier, so the ring has 2^24 positions
local period = 0.1 -- seconds between maintenance rounds
local ids = {} -- caches each node's identifier

---@param node splay.messages.Node
---@return integer
local function id_of(node)
  ids[node] = ids[node] or dht.node_id(node, m)
  return ids[node]
end

local me = messages.me()
local my_id = id_of(me)
successor = me -- a node on its own is a ring of one
predecessor = nil
local finger, next_finger = {}, 1 -- finger[i]: the node responsible for my_id + 2^(i-1)

-- Returns the known node that most closely precedes a key.
local function closest_preceding_node(id)
  for i = m, 1, -1 do
    if finger[i] and dht.between(id_of(finger[i]), my_id, id) then return finger[i] end
  end
  return successor
end

-- Returns the node responsible for a key, and the number of hops it took to find it.
function find_successor(id)
  if id == id_of(successor) or dht.between(id, my_id, id_of(successor)) then return successor, 0 end
  local found, hops = rpc.call(closest_preceding_node(id), { "find_successor", id })
  if found then return found, hops + 1 end
end

local function join(known)
  successor = rpc.call(known, { "find_successor", my_id }) or me
end

local function stabilize()
  local x = rpc.call(successor, "predecessor")
  if x and dht.between(id_of(x), my_id, id_of(successor)) then successor = x end
  rpc.call(successor, { "notify", me })
end

function notify(candidate)
  if not predecessor or dht.between(id_of(candidate), id_of(predecessor), my_id) then
    predecessor = candidate
  end
end

-- Refreshes one finger per round.
local function fix_fingers()
  next_finger = next_finger % m + 1
  finger[next_finger] = find_successor((my_id + 2 ^ (next_finger - 1)) % 2 ^ m)
end

view = {
  id = my_id, size = 2 ^ m,
  links = function() return { successor, { to = finger, kind = "finger" } } end,
}

events.run(function()
  assert(rpc.server(me))
  events.sleep(0.3)
  if job.position > 1 then join(messages.nodes()[1]) end
  events.periodic(period, stabilize)
  if p.fingers then events.periodic(period, fix_fingers) end
  if job.position > 1 then return events.sleep(60) end -- until the first node stops everyone

  events.sleep(p.time)
  local hops = stats.running()
  for _ = 1, p.lookups do
    local found, count = find_successor(math.random(0, 2 ^ m - 1))
    if found then hops:add(count) end
  end
  print("hops:", hops:text())
  parallel.ask(rpc, messages.nodes(job.total), "events.exit")
  events.exit()
end)
