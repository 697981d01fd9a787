-- Step 1: each node joins by looking up its own successor through a known node.
require "splay.base"
local dht = require "splay.dht"
local messages, rpc = require "splay.messages", require "splay.urpc"

local m = 24 -- bits per identifier, so the ring has 2^24 positions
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

-- Returns the node responsible for a key, which is the first node at or after it.
function find_successor(id)
  if id == id_of(successor) or dht.between(id, my_id, id_of(successor)) then return successor end
  return rpc.call(successor, { "find_successor", id })
end

local function join(known)
  successor = rpc.call(known, { "find_successor", my_id }) or me
end

view = { id = my_id, size = 2 ^ m, links = function() return { successor } end }

events.run(function()
  assert(rpc.server(me))
  events.sleep(0.2 * job.position)
  if job.position > 1 then join(messages.nodes()[1]) end
  events.sleep(0.2 * (job.total - job.position) + 0.5)
  print(("%8d is followed by %8d"):format(my_id, id_of(successor)))
  events.sleep(0.5)
  events.exit()
end)
