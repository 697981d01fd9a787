-- Chord, a ring of nodes that finds the node responsible for a key in O(log n) steps.
--
-- I. Stoica et al., "Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications",
-- IEEE/ACM Transactions on Networking 11(1), 2003. The program implements the pseudocode of figure
-- 6 with the successor list of section IV-E.3. Left out: moving keys, voluntary departure.
-- Added: a node looks itself up through the first node from time to time, so that the rings of a
-- partition merge again. The measurements of `lookups` are in `chord/experiment.lua`.
--
-- Run:    splay run apps/chord.lua -n 50
--    or:  splay lua apps/chord.lua POSITION TOTAL, once per node
-- Needs:  a head list, of which only the first node is used: all nodes join through it
--         (--list-size 1 saves memory with thousands of instances)
-- Parameters: after=0      seconds before the check begins; with churn, the churn must end before
--                          that and spare the first node
--             timeout=6    seconds after which a silent node counts as failed
--             r=8          length of the successor list
--             period=0.25  seconds between two rounds of maintenance; more for over 600 nodes
--             fingers=true false: lookups only follow successors
--             stay         keep the ring running after the verdict
--             lookups=0    if above 0, no check: each node looks up N random keys
--             during=10    seconds that these lookups take, from `after` on
--             stable       with `lookups`: start from a correct ring, which is ready after 60 s
--             lazy         with `lookups`: maintain the ring as the paper's simulator does
-- Measures: `hops` of each lookup up to the predecessor of the key, `route` (one more, up to its
--    successor), and `timeouts` (silent nodes before the predecessor). `failed` is 1 if the result
--    is not the live successor of the key, and `lost` if it is not its successor at the start.
-- Prints: `ring correct: 50 nodes` or `ring wrong: reason`, once, on the first node. Then all nodes
--    end.
-- Proves: The successors from the first node onwards visit every live node exactly once, in the
--    order of their identifiers. Each node is the predecessor of its successor. Lookups of random
--    keys return the node that is responsible in this ring.
require "splay.base"
local dht, parallel, proof = require "splay.dht", require "splay.parallel", require "splay.proof"
local nodes, rpc = require "splay.nodes", require "splay.urpc"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local m = 40 -- bits of an identifier
local total = job.total or #job.nodes
local p = require("splay.cli").parameters {
  stay = false, after = 0, timeout = 6, r = 8, period = math.max(0.25, total / 2500), lookups = 0,
  during = 10, fingers = true, stable = false, lazy = false,
}
local started = job.started or misc.time()
local join_time = 7 * p.period * math.log(job.position) -- the ring doubles every five rounds
rpc.settings.default_timeout = p.timeout -- a node silent for that long has failed

-- Protocol ------------------------------------------------------------------------------------

-- Each job, and so each seed of a simulation, has another ring.
local function id_of(node) return dht.id(job.ref .. "/" .. nodes.name(node), m) end

local n = { ip = job.me.ip, port = job.me.port, id = id_of(job.me) }
predecessor, successors = nil, { n }
local finger, next_finger = {}, 2
local between = dht.between -- open interval (a, b) of the ring; (a, a) is all but a

-- The node closest before id, among those that have answered the asking node.
local function closest_preceding_node(id, silent)
  local best = n
  for _, known in ipairs { successors, finger } do
    for _, node in pairs(known) do
      if between(node.id, best.id, id) and not nodes.find(silent, node) then best = node end
    end
  end
  return best
end

-- One step of a lookup: the successor of id and true, or a node on the way to it.
function step(id, silent)
  local successor = nodes.without(successors, unpack(silent))[1] or n
  if id == successor.id or between(id, n.id, successor.id) then return successor, true end
  return closest_preceding_node(id, silent)
end

-- An iterative lookup. If a node is silent, the one before it names the next best.
-- Returns the successor of id, the number of hops, and the number of silent nodes on the way.
function find_successor(id, first)
  local path, silent, timeouts = { first or n }, {}, 0
  while path[1] do
    local ok, result = true, path[#path] == n and { step(id, silent) }
    if not result then ok, result = rpc.acall(path[#path], { "step", id, silent }) end
    if not ok then
      silent[#silent + 1] = table.remove(path)
      timeouts = timeouts + 1
    elseif not result[2] then
      path[#path + 1] = result[1]
    elseif nodes.same(result[1], n) or rpc.ping(result[1]) then
      return result[1], #path - 1, timeouts
    else
      silent[#silent + 1] = result[1]
    end
  end
end

local function join(known) successors = { find_successor(n.id, known) or n } end

local stranger -- a possible successor from `check_ring`

function stabilize()
  local successor = successors[1]
  local ok, result = rpc.acall(successor, "predecessor")
  if not ok then
    nodes.remove(successors, successor)
    successors[1] = successors[1] or n -- then predecessors lead back into the ring
    return stabilize() -- with the next one
  end
  local x = result[1]
  if x and between(x.id, n.id, successor.id) then successor = x end
  if stranger and between(stranger.id, n.id, successor.id) then successor = stranger end
  stranger = nil
  ok, result = rpc.acall(successor, { "notify", n })
  if ok then successors = { successor, unpack(result[1], 1, p.r - 1) } end
end

function notify(candidate)
  if not predecessor or between(candidate.id, predecessor.id, n.id) then
    local old = predecessor
    predecessor = candidate
    -- The old one has a new successor, too (section V-A).
    if old then events.thread(function() rpc.acall(old, { "stabilize" }) end) end
  end
  return successors
end

local function start(i) return (n.id + 2 ^ (i - 1)) % 2 ^ m end

local function fix_fingers()
  if not p.fingers then return end
  local i, node = next_finger, find_successor(start(next_finger))
  repeat -- the node is the finger of all starts up to it: it is kept once
    finger[next_finger] = nil
    next_finger = next_finger < m and next_finger + 1 or 2
  until next_finger == 2 or not node or not between(start(next_finger), n.id, node.id)
  finger[i] = node
  return next_finger > 2 -- further fingers follow
end

local function check_predecessor()
  if predecessor and not rpc.ping(predecessor) then predecessor = nil end
end

-- If the first node is in another ring, the lookup finds a successor there, and stabilization zips
-- both rings together. The first node gets about one lookup a round, and those of isolated nodes.
local function check_ring()
  local alone = successors[1].id == n.id
  if job.position > 1 and (alone or math.random(total) == 1) then
    stranger = find_successor(n.id, job.nodes()[1])
  end
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot ring` and the trace viewer.
view = { id = n.id, size = 2 ^ m, links = function()
  return {
    { to = successors[1], kind = "successor" }, { to = predecessor, kind = "predecessor" },
    { to = finger, kind = "finger" },
  }
end }

function view.status()
  if not successors[1] or successors[1].id == n.id then return "alone" end
  return predecessor and "in the ring" or "joining"
end

-- Check ---------------------------------------------------------------------------------------

-- The state that the first node reads to judge the ring; `nodes` leads it to the others.
function state()
  local known = { successors[1] }
  for _, node in pairs(finger) do known[#known + 1] = node end
  return { ip = n.ip, port = n.port, id = n.id, successor = successors[1].id,
    predecessor = predecessor and predecessor.id, nodes = known }
end

-- Whether each node of a ring, in the order of identifiers, has its neighbours on both sides.
local function closed(ring)
  for i, node in ipairs(ring) do
    local after = ring[i % #ring + 1]
    if node.successor ~= after.id or after.predecessor ~= node.id then
      return nil, ("%s and %s are not neighbours"):format(nodes.name(node), nodes.name(after))
    end
  end
  return true
end

-- Whether a lookup finds the first node from the key on.
local function lookup_agrees(ring)
  local key, owner = math.random(0, 2 ^ 31) * 2 ^ (m - 31) % 2 ^ m, ring[1]
  for i = #ring, 1, -1 do
    if ring[i].id >= key then owner = ring[i] end
  end
  local found = find_successor(key)
  return found and found.id == owner.id
end

local function property()
  local ring, live = proof.explore(rpc, n, "state", p.timeout), job.get_live_nodes()
  local there = live == job.nodes and total or #live -- under churn, not all nodes are live
  if #ring ~= there then return nil, ("%d of %d nodes"):format(#ring, there) end
  table.sort(ring, function(a, b) return a.id < b.id end)
  local ok, reason = closed(ring)
  if not ok then return nil, reason end
  local right = parallel.times(20, function() return lookup_agrees(ring) or nil end)
  if misc.size(right) < 20 then return nil, misc.size(right) .. " of 20 lookups" end
  return true, #ring .. " nodes", ring
end

-- Start ---------------------------------------------------------------------------------------

local function enter()
  while job.position > 1 and successors[1].id == n.id do join(job.nodes()[1]) end
  assert(rpc.server(n.port)) -- not before the join: it would claim every key
  stabilize() -- makes the node known
end

local function maintain()
  events.periodic(p.period, stabilize)
  events.periodic(p.period, fix_fingers)
  events.periodic(p.period, { check_predecessor, check_ring })
end

assert(job.list_type ~= "random", "chord needs a head list: all nodes join through the first")

events.run(function()
  if p.lookups > 0 then
    return require("chord.experiment").run(p, {
      n = n, id_of = id_of, finger = finger, started = started, join_time = join_time,
      enter = enter, maintain = maintain, fix_fingers = fix_fingers,
      check_predecessor = check_predecessor, check_ring = check_ring,
    })
  end
  events.thread(function()
    events.sleep(p.after)
    proof.judge { what = "ring", rpc = rpc, property = property, stay = p.stay }
  end)
  events.sleep(started + join_time - misc.time())
  enter()
  maintain()
end)
