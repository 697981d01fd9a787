-- Step 2: each node periodically checks its successor's predecessor.
require "splay.base"
local dht = require "splay.dht"
local messages, rpc = require "splay.messages", require "splay.urpc"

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

function find_successor(id)
  if id == id_of(successor) or dht.between(id, my_id, id_of(successor)) then return successor end
  return rpc.call(successor, { "find_successor", id })
end

local function join(known)
  successor = rpc.call(known, { "find_successor", my_id }) or me
end

-- Looks for a node between this one and its successor.
local function stabilize()
  local x = rpc.call(successor, "predecessor")
  if x and dht.between(id_of(x), my_id, id_of(successor)) then successor = x end
  rpc.call(successor, { "notify", me })
end

-- Called by a node that thinks it may be our predecessor.
function notify(candidate)
  if not predecessor or dht.between(id_of(candidate), id_of(predecessor), my_id) then
    predecessor = candidate
  end
end

-- Walks once around the ring, and returns the node count and the ring's state.
local function walk()
  local count, at = 0, me
  repeat
    local after = rpc.call(at, "successor")
    local back = after and rpc.call(after, "predecessor")
    if back ~= at then return count, "not yet closed" end
    count, at = count + 1, after
  until at == me or count > job.total
  return count, count == job.total and "closed" or "some are missing"
end

view = { id = my_id, size = 2 ^ m, links = function() return { successor } end }

events.run(function()
  assert(rpc.server(me))
  events.sleep(0.3)
  if job.position > 1 then join(messages.nodes()[1]) end -- everyone joins at once
  events.periodic(period, stabilize)
  for _ = 1, 5 do
    events.sleep(0.5)
    if job.position == 1 then print("a ring of", walk()) end
  end
  events.sleep(0.5)
  events.exit()
end)
