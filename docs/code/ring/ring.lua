-- A ring that survives crashes: Chord with a list of successors.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local dht = require "splay.dht"
local messages, rpc = require "splay.messages", require "splay.urpc"

local p = cli.parameters {
  crash = 0, -- the fraction of nodes that crash
  successors = 4, -- the length of the successor list
  period = 0.1, -- seconds between maintenance rounds
  timeout = 1, -- seconds without an answer before a node is presumed dead
  time = 4, -- crashes happen between `time / 2` and `time` seconds into the run
  patience = 10, -- grace period for the ring to repair itself, in seconds
}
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
successors = { me } -- the next few nodes on the ring, nearest first
predecessor = nil
local finger, next_finger = {}, 1
local found -- a candidate successor, set by `merge`
rpc.settings.default_timeout = p.timeout
events.l_o.level = 4 -- dead nodes make us skip rounds, so don't warn about that

-- Protocol ------------------------------------------------------------------------------------

local function closest_preceding_node(id)
  for i = m, 1, -1 do
    if finger[i] and dht.between(id_of(finger[i]), my_id, id) then return finger[i], i end
  end
  return successors[1]
end

-- Returns the node responsible for a key, or nil and an error message.
function find_successor(id)
  local successor = successors[1]
  if id == id_of(successor) or dht.between(id, my_id, id_of(successor)) then return successor end
  local hop, i = closest_preceding_node(id)
  local ok, results = rpc.acall(hop, { "find_successor", id }, 4 * p.timeout)
  if ok then return results[1], results[2] end
  if i and finger[i] == hop then finger[i] = nil end -- route the next lookup around this node
  return nil, results
end

local function join(known)
  local successor
  repeat successor = rpc.call(known, { "find_successor", my_id }) until successor
  successors = { successor }
end

local function stabilize()
  local successor = successors[1]
  local ok, results = rpc.acall(successor, "predecessor")
  if not ok then
    table.remove(successors, 1) -- it has failed, so the next one takes over
    successors[1] = successors[1] or me
    return
  end
  local x = results[1]
  if x and dht.between(id_of(x), my_id, id_of(successor)) then successor = x end
  if found and dht.between(id_of(found), my_id, id_of(successor)) then successor = found end
  found = nil
  ok, results = rpc.acall(successor, { "notify", me })
  if not ok then return end
  successors = misc.merge({ successor }, results[1])
  successors[p.successors + 1] = nil
end

function notify(candidate)
  if not predecessor or dht.between(id_of(candidate), id_of(predecessor), my_id) then
    predecessor = candidate
  end
  return successors
end

local function fix_fingers()
  next_finger = next_finger % m + 1
  finger[next_finger] = find_successor((my_id + 2 ^ (next_finger - 1)) % 2 ^ m)
end

-- A partition splits the ring in two. To merge them, look up our successor in the other ring.
local function merge(known) found = rpc.call(known, { "find_successor", my_id }, 4 * p.timeout) end

local function check_predecessor()
  if predecessor and not rpc.ping(predecessor) then predecessor = nil end
end

-- Check ---------------------------------------------------------------------------------------

-- Returns whether the live nodes, and only the live nodes, form a single ring.
local function closed()
  local alive, reason = proof.alive(rpc, p.crash, nil, p.timeout)
  if not alive then return nil, reason end
  local count, at = 0, me
  repeat
    local after = rpc.call(at, "successors[1]")
    if not after then return nil, ("node %d does not answer"):format(at.position) end
    local back = rpc.call(after, "predecessor")
    if back ~= at then
      return nil, ("node %d's successor, %d, doesn't know it"):format(at.position, after.position)
    end
    count, at = count + 1, after
  until at == me or count > #alive
  if count ~= #alive then return nil, ("%d of %d nodes"):format(count, #alive) end
  return true, count .. " nodes"
end

local is_early = true -- until the crashes are over; uses a timer, since the wall clock can jump
events.thread(function() events.sleep(p.time) is_early = false end)
local function property()
  if is_early then return nil, "too early to judge" end
  return closed()
end

view = { id = my_id, size = 2 ^ m, links = function() return { successors[1] } end }

events.run(function()
  cli.crash(p.crash, p.time, p.time / 2)
  assert(rpc.server(me))
  events.sleep(0.3)
  if job.position > 1 then join(messages.nodes()[1]) end
  events.periodic(p.period, { stabilize, fix_fingers, check_predecessor })
  events.periodic(80 * p.period, function() merge(messages.nodes()[1]) end)
  proof.judge { what = "ring", rpc = rpc, property = property, limit = p.time + p.patience }
end)
