-- Pastry, a ring of nodes that routes a message to the node closest to its key in O(log n) hops.
--
-- A. Rowstron, P. Druschel, "Pastry: Scalable, decentralized object location and routing for
-- large-scale peer-to-peer systems", Middleware 2001. Identifiers have 128 bits in digits of 4. The
-- program implements the routing table, the leaf set and the neighbourhood set (section 2.1),
-- routing (2.2), and the arrival and departure of nodes (2.4). For short routes, a node joins
-- through a near one, and then compares its state with those of the nodes in it (2.5). It sends
-- them one row each, where the paper sends the whole state, and repeats this periodically. The
-- paper searches by IP multicast for a near node, and for other rings after a partition. Here a
-- node follows neighbourhood sets, and pings the nodes that it has dropped. Left out: malicious
-- nodes. The measurements are in `pastry/experiment.lua`.
--
-- Run:    splay run apps/pastry.lua -n 50 [-- crash=0.1 leafs=16 ...]
--    or:  splay lua apps/pastry.lua POSITION TOTAL, once per node
-- Parameters: leafs=16        nodes in the leaf set
--             neighbours=32   nodes in the neighbourhood set
--             period=0.5      seconds between two rounds of keep-alives; more in large rings
--             timeout=3       seconds after which a silent node counts as failed
--             proximity=true  whether nodes prefer near ones, in the table and for the join
--             repair=true     whether nodes drop and replace silent ones
--             retries=true    whether a message takes another route after a silent hop
--             crash=0         fraction of the nodes that crash within 15 seconds
--             lookups=0       if above 0, no check: each node looks up N random keys
--             after=40        seconds until these lookups begin
--             warmup=0        unmeasured lookups in the 40 seconds before, which repair tables
--             scenario=       no check, but the set-up of an experiment: hops, stretch, failures,
--                             massive-failure or memory
--             messages=1000   messages of the first three scenarios, from all nodes together
--             state=all       the one state that the scenario `failures` measures, such as `failed`
--             stay            keep the ring running after the verdict
-- Measures: the `hops` of each lookup. `pastry/experiment.lua` lists the measures of the scenarios.
-- Prints: `ring correct: 50 nodes, 1.2 hops` or `ring wrong: reason`, once, on the first node.
-- Proves: The leaf set of each live node holds exactly its nearest live nodes on both sides. Every
--    entry of a routing table has the prefix of its slot. Lookups of random keys from random nodes
--    find the live node closest to the key, in at most log16(n) + 2 hops on average. All this holds
--    again after crashes.
--
-- As a module, for an application in the same folder:
--    local pastry = require "pastry"
--    function pastry.deliver(key, message, hops) ... end -- this node is the closest to the key
--    function pastry.forward(key, message, next, hops) ... end -- on the way; false stops it
--    function pastry.distance(node) ... end              -- by default the seconds of a ping
--    function pastry.new_leafs(leafs) ... end            -- the leaf set has changed
--    pastry.start { leafs = 16 }                         -- in a thread: returns after the join
--    pastry.route(key, message)                          -- any data that a remote call can carry
--    local node, hops = pastry.lookup(key)               -- the node closest to a key
require "splay.base"
local dht = require "splay.dht"
local parallel = require "splay.parallel"
local rpc = require "splay.urpc"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

-- Protocol ------------------------------------------------------------------------------------

local M = {}
pastry = M -- the other nodes call functions by name

local bits = 128 -- of an identifier: 32 digits of 4
local max_hops = 40 -- a message is dropped after this many hops: the ring was inconsistent
local max_landmarks = 16 -- nodes that a newcomer compares in each step towards a near node
local window = 4 -- exchanges of state in flight: many nodes can join on one machine at a time
local settings = {
  leafs = 16, neighbours = 32, timeout = 3, proximity = true, repair = true, retries = true,
}
settings.period = math.max(0.5, (job.total or #job.nodes) / 2000)

-- A node with its identifier, which differs from job to job.
local function identify(node)
  local name = ("%s %s:%d"):format(job.ref, node.ip, node.port)
  return { ip = node.ip, port = node.port, id = dht.hex_id(name, bits) }
end

local me = identify(job.me)
local sides = { {}, {} } -- the leaf set: nodes above and below this one, nearest first
local rows = {} -- rows[p + 1][d]: a node that shares p digits with this one, then has digit d
local leafs, is_leaf = {}, {} -- the same nodes as an array, and by identifier
local neighbours = {} -- the neighbourhood set: the nodes at the least distance, nearest first
local distances = {} -- by identifier; infinite until the node has answered
local silent = {} -- by identifier of a silent node: until when gossip about it is ignored
local joined = false
M.me = me

-- For the application to replace.
function M.deliver() end
function M.forward() end
function M.new_leafs() end
function M.distance(node) return rpc.ping(node, settings.timeout) end

-- State: the known nodes ---

-- All nodes of the leaf set: in a small ring some are on both sides.
function M.leafs() return leafs end

function M.neighbours() return neighbours end

local function leafs_changed()
  leafs, is_leaf = {}, {}
  for _, side in ipairs(sides) do
    for _, leaf in ipairs(side) do
      if not is_leaf[leaf.id] then leafs[#leafs + 1], is_leaf[leaf.id] = leaf, true end
    end
  end
  M.new_leafs(leafs)
end

-- The entries of a row of the routing table.
function M.row(number)
  local entries = {}
  for d = 0, 15 do
    local entry = rows[number] and rows[number][d]
    if entry then entries[#entries + 1] = entry end
  end
  return entries
end

-- The entry in a slot of the routing table.
function M.entry(number, d) return rows[number] and rows[number][d] end

-- The slot of a node in the routing table: row and digit.
local function slot_of(node)
  local p = dht.common_digits(me.id, node.id)
  return p + 1, dht.digit(node.id, p + 1)
end

-- The position of a new node on one side of the leaf set, or nil. Most nodes are too far away.
local function position_on(number, node)
  local side, i = sides[number], #sides[number]
  while i > 0 and side[i].id ~= node.id do
    local near, far = me.id, side[i].id
    if number == 2 then near, far = far, near end
    if not dht.between(node.id, near, far) then break end
    i = i - 1
  end
  if i >= settings.leafs / 2 or side[i] and side[i].id == node.id then return nil end
  return i + 1
end

-- Adds a node to the sides of the leaf set that it fits; returns whether it fits one.
local function add_leaf(node)
  local added = false
  for number, side in ipairs(sides) do
    local position = position_on(number, node)
    if position then
      table.insert(side, position, node)
      side[settings.leafs / 2 + 1], added = nil, true
    end
  end
  return added
end

local exchange, forget, suspect

-- Announces this node to a possible leaf, and adds that if it answers. Dead nodes would otherwise
-- circulate among the leaf sets.
local function call_on(node)
  silent[node.id] = misc.time() + settings.timeout
  events.thread(function()
    local ok = rpc.acall(node, { "pastry.greet", me }, settings.timeout)
    if ok then M.greet(node) else forget(node) end
  end)
end

-- Adds nodes to the free slots that they fit, and to the leaf set. It ignores the nodes that failed
-- to answer a short time ago. `present`: they are known to be alive.
local function learn_all(nodes, present)
  local now, changed = misc.time(), false
  for _, node in ipairs(nodes) do
    local id = node.id
    if not is_leaf[id] and id ~= me.id and (silent[id] or 0) <= now then
      silent[id] = nil
      local number, d = slot_of(node)
      rows[number] = rows[number] or {}
      rows[number][d] = rows[number][d] or node
      if present or not joined then
        changed = add_leaf(node) or changed
      elseif position_on(1, node) or position_on(2, node) then
        call_on(node)
      end
    end
  end
  if changed then leafs_changed() end
end

local function learn(node, present) learn_all({ node }, present) end

-- A call proves that its sender is alive, even a suspected one.
function M.greet(node)
  silent[node.id] = nil
  learn(node, true)
end

-- Locality: of the nodes that fit a slot, the table has the nearest ---

local function distance(node) return distances[node.id] or math.huge end

local function position_in(list, node)
  for i = 1, #list do
    if list[i].id == node.id then return i end
  end
end

local function keep_if_near(node)
  local far = M.distance(node)
  if not far then return end
  distances[node.id], silent[node.id] = far, nil
  learn(node)
  local number, d = slot_of(node)
  local entry = M.entry(number, d)
  if not entry or far < distance(entry) then rows[number][d] = node end
  local i = #neighbours
  while i > 0 and far < distance(neighbours[i]) do i = i - 1 end
  if i >= settings.neighbours or position_in(neighbours, node) then return end
  table.insert(neighbours, i + 1, node)
  neighbours[settings.neighbours + 1] = nil
end

-- Compares the new nodes of a list with the known ones.
local function consider(nodes)
  if not settings.proximity then return learn_all(nodes) end
  local now, new = misc.time(), {}
  for _, node in ipairs(nodes) do
    local id = node.id
    if not distances[id] and id ~= me.id and (silent[id] or 0) <= now then
      new[#new + 1], distances[id] = node, math.huge
    end
  end
  parallel.each(new, keep_if_near)
end

-- The state that is useful to another node: the row that both share, and neighbours to a neighbour.
function M.state_for(node, is_neighbour)
  return misc.merge({ me }, M.row((slot_of(node))), is_neighbour and neighbours or nil)
end

local function request_state(node)
  local call = { "pastry.state_for", me, position_in(neighbours, node) ~= nil }
  local ok, result = rpc.acall(node, call, settings.timeout)
  if ok then consider(result[1]) else forget(node) end
end

local function send_state(node)
  local call = { "pastry.take_state", M.state_for(node) }
  if not rpc.acall(node, call, settings.timeout) then forget(node) end
end

function M.take_state(nodes)
  M.greet(nodes[1])
  events.thread(function() consider(nodes) end)
end

-- The nodes of the routing table and of the neighbourhood set, each once.
local function contacts()
  local nodes = { unpack(neighbours) }
  for number in pairs(rows) do
    for _, node in ipairs(M.row(number)) do
      if not position_in(neighbours, node) then nodes[#nodes + 1] = node end
    end
  end
  return nodes
end

-- Repair: other nodes name replacements for a failed one ---

local function repair_entry(number, d)
  for from = number, number + 1 do
    for _, node in ipairs(M.row(from)) do
      local ok, result = rpc.acall(node, { "pastry.entry", number, d }, settings.timeout)
      if ok then consider { result[1] } end
      if M.entry(number, d) then return end
    end
  end
end

function forget(node)
  if not settings.repair then return end
  suspect(node)
  silent[node.id] = misc.time() + 20 * settings.timeout
  local position = position_in(neighbours, node)
  if position then table.remove(neighbours, position) end
  local number, d = slot_of(node)
  local entry = M.entry(number, d)
  if entry and entry.id == node.id then rows[number][d] = nil end
  if is_leaf[node.id] then
    for _, side in ipairs(sides) do
      for i = #side, 1, -1 do
        if side[i].id == node.id then
          table.remove(side, i)
          local last = side[#side]
          if last then events.thread(function() exchange(last) end) end
        end
      end
    end
    for _, leaf in ipairs(leafs) do
      if leaf.id ~= node.id then add_leaf(leaf) end -- perhaps on the other side, too
    end
    leafs_changed()
  end
  local kept = {} -- all other nodes can compete for the vacancy
  for _, other in ipairs(contacts()) do kept[other.id] = distances[other.id] end
  distances = kept
  if not M.entry(number, d) then events.thread(function() repair_entry(number, d) end) end
end

local meeting = {} -- identifiers of nodes whose answer to `meet` is awaited

-- Exchanges leaf sets with a node.
function exchange(node)
  if meeting[node.id] then return end
  meeting[node.id] = true
  local ok, result = rpc.acall(node, { "pastry.meet", me, leafs }, settings.timeout)
  meeting[node.id] = nil
  if ok then learn_all(result[1]) else forget(node) end
end

function M.meet(from, others)
  M.greet(from)
  learn_all(others)
  return leafs
end

-- Routing ---

local function closer(key, a, b)
  return dht.ring_distance(b.id, key) < dht.ring_distance(a.id, key) and b or a
end

-- The closest to a key of this node and its leafs, or nil if the key lies beyond them.
local function closest_leaf(key, failed)
  if key == me.id then return me end
  for number, side in ipairs(sides) do
    local last = me
    for _, leaf in ipairs(side) do
      local from, to = last.id, leaf.id
      if number == 2 then from, to = to, from end
      if not failed[leaf.id] then
        if key == leaf.id or dht.between(key, from, to) then return closer(key, last, leaf) end
        last = leaf
      end
    end
  end
end

-- Returns the next hop of a message: a leaf, a node that shares more digits with the key, or else
-- any node that shares as many and is closer. `failed` has the identifiers of hops to avoid.
-- The hop to a leaf is the last, unless the leaf set is under repair. After it, `closing` is true:
-- each hop has to be closer to the key, because a hop by digits could lead back.
local function next_hop(key, failed, closing)
  local leaf = closest_leaf(key, failed)
  if leaf then return leaf, true end
  local p = closing and 0 or dht.common_digits(me.id, key)
  local entry = not closing and M.entry(p + 1, dht.digit(key, p + 1))
  if entry and not failed[entry.id] then return entry end
  local alike = { me }
  for _, node in ipairs(misc.merge(leafs, contacts())) do
    local shares_prefix = dht.common_digits(node.id, key) >= p
    if shares_prefix and not failed[node.id] then alike[#alike + 1] = node end
  end
  return dht.closest(alike, key, 1, dht.ring_distance)[1], closing
end

local function deliver(key, message, hops)
  if type(message) ~= "table" or not message.asker then
    M.deliver(key, message, hops)
  elseif message.asker.id == me.id then
    M.found(message.event, me, hops)
  else
    rpc.acall(message.asker, { "pastry.found", message.event, me, hops }, settings.timeout)
  end
end

-- Sends a message towards the node closest to a key; returns when it has left this node. Each
-- hop answers at once: a silent one is dropped, and the message takes another route.
function M.route(key, message, hops, closing)
  hops = hops or 0
  local asked = type(message) == "table" and message.asker
  local failed = {}
  while hops < max_hops do
    local hop, is_closing = next_hop(key, failed, closing)
    if hop == me then return deliver(key, message, hops) end
    if not asked and M.forward(key, message, hop, hops) == false then return end
    local call = { "pastry.receive", key, message, hops + 1, me, is_closing or false }
    if rpc.acall(hop, call, settings.timeout) then return end
    forget(hop)
    if not settings.retries then return end
    failed[hop.id] = true
  end
end

function M.receive(key, message, hops, from, closing)
  M.greet(from)
  events.thread(function() M.route(key, message, hops, closing) end)
end

local lookups = 0

-- The node closest to a key, and the number of hops to it; nil, "timeout" if the ring is broken.
function M.lookup(key)
  for _ = 1, settings.retries and 4 or 1 do
    lookups = lookups + 1
    local event = "pastry.found " .. lookups
    events.thread(function() M.route(key, { asker = me, event = event }) end)
    local ok, node, hops = events.wait(event, 2 * settings.timeout)
    if ok then return node, hops end
  end
  return nil, "timeout"
end

function M.found(event, node, hops) events.fire(event, node, hops) end

-- Arrival: each node on the way to the newcomer's identifier sends it rows, the last its leafs ---

function M.admit(newcomer, row)
  if not joined then return false end
  local hop = next_hop(newcomer.id, {})
  local last = hop == me or hop.id == newcomer.id
  local nodes, shared = { me }, slot_of(newcomer)
  for number = row, shared do nodes = misc.merge(nodes, M.row(number)) end
  if last then nodes = misc.merge(nodes, leafs) end
  events.thread(function()
    rpc.acall(newcomer, { "pastry.welcome", nodes, last }, settings.timeout)
    if last then return end
    local call = { "pastry.admit", newcomer, shared + 1 }
    if not rpc.acall(hop, call, settings.timeout) then forget(hop) end -- the newcomer tries again
  end)
  return true
end

function M.welcome(nodes, last)
  learn_all(nodes)
  joined = joined or last
  if last then events.fire("pastry.joined") end
end

-- Leafs are anywhere in the network, and neighbours are around this node.
function M.landmarks() return misc.random_pick(misc.merge(leafs, neighbours), max_landmarks) end

-- Goes from a node to the nearest of its landmarks, until none is nearer.
local function find_near(node)
  local measured = {}
  local function measure(other)
    measured[other.id] = measured[other.id] or other.id ~= me.id and M.distance(other) or math.huge
  end
  repeat
    local from = node
    local nodes = misc.merge({ from }, rpc.call(from, "pastry.landmarks", settings.timeout) or nil)
    if #nodes > 1 then parallel.each(nodes, measure) end
    for i = 2, #nodes do
      if measured[nodes[i].id] < measured[node.id] then node = nodes[i] end
    end
  until node == from
  return node
end

-- The second stage of the join, and the announcement of its result.
local function improve_state()
  consider(misc.merge(leafs, contacts()))
  if settings.proximity then parallel.each(contacts(), request_state, window) end
  parallel.each(contacts(), send_state, window)
end

local function join(known)
  if settings.proximity then known = find_near(known) end
  while not joined do
    local ok, result = rpc.acall(known, { "pastry.admit", me, 1 }, settings.timeout)
    if not ok then suspect(known) end
    if ok and result[1] and not joined then events.wait("pastry.joined", settings.timeout) end
    if not joined then
      events.sleep(settings.period)
      known = identify(require("splay.nodes").random(1)[1])
    end
  end
  for _, leaf in ipairs(leafs) do events.thread(function() exchange(leaf) end) end
  events.thread(improve_state)
end

-- Maintenance ---

local turn = 0

-- The nearest node on each side has to answer in each round; with all leafs, in turn, this one
-- compares what both know.
local function keep_alive()
  for _, side in ipairs(sides) do
    local nearest = side[1]
    events.thread(function()
      if nearest and not rpc.ping(nearest, settings.timeout) then forget(nearest) end
    end)
  end
  if #leafs == 0 then return end
  turn = turn % #leafs + 1
  exchange(leafs[turn])
end

-- Finds silent entries and neighbours, and nearer ones.
local function refresh()
  local node = misc.random_pick_one(contacts())
  if node then request_state(node) end
end

-- Seconds after its start when a node joins.
function M.join_time(position) return 2 * settings.period * math.log(position) end

-- Serves the other nodes, joins through one of the job's and keeps the state in order. The ring
-- grows exponentially, so that the first node is not overloaded.
function M.start(changes)
  for name, value in pairs(changes or {}) do settings[name] = value end
  assert(rpc.server(me.port))
  suspect = require("splay.suspects").watch(rpc, settings.period, function(node)
    M.greet(node)
    exchange(node)
  end)
  joined = job.position == 1
  if not joined then
    events.sleep(M.join_time(job.position))
    join(identify(job.first))
  end
  events.periodic(settings.period, keep_alive)
  events.periodic(4 * settings.period, refresh, true)
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot ring`.
view = { id = me.id, bits = bits, links = function()
  local above, below = sides[1][1], sides[2][1]
  local links = { { to = above, kind = "successor" }, { to = below, kind = "predecessor" } }
  for number in pairs(rows) do
    links[#links + 1] = { to = M.row(number), kind = "routing table" }
  end
  links[#links + 1] = { to = leafs, kind = "leaf" }
  return links
end }

if package.loaded.pastry then return M end -- required, not run

function view.status() return #leafs > 0 and "in the ring" or "alone" end

-- Check ---------------------------------------------------------------------------------------

local cli, proof = require "splay.cli", require "splay.proof"

local p = cli.parameters(misc.merge(settings, {
  crash = 0, stay = false, lookups = 0, after = 40, warmup = 0, scenario = "", messages = 1000,
  state = "all",
}))
for name in pairs(settings) do settings[name] = p[name] end
local total = job.total or #job.nodes
local crash_time = p.crash > 0 and 15 or 0 -- seconds within which instances crash
local started = misc.time()

-- Returns the state of the node, for the check of the run.
function M.state()
  local entries = {}
  for number in pairs(rows) do
    for d, node in pairs(rows[number]) do entries[#entries + 1] = { number, d, node.id } end
  end
  local ids = { {}, {} }
  for number, side in ipairs(sides) do
    for i, leaf in ipairs(side) do ids[number][i] = leaf.id end
  end
  return { id = me.id, sides = ids, entries = entries }
end

-- Whether the leafs of the i-th of nodes in the order of the ring are its neighbours.
local function leafs_right(states, i)
  for number, step in ipairs { 1, -1 } do
    local leafs = states[i].sides[number]
    local expected = math.min(p.leafs / 2, #states - 1)
    if #leafs ~= expected then return false end
    for k = 1, expected do
      if leafs[k] ~= states[(i - 1 + step * k) % #states + 1].id then return false end
    end
  end
  return true
end

local function entries_right(state)
  for _, entry in ipairs(state.entries) do
    local shared = dht.common_digits(state.id, entry[3])
    if shared + 1 ~= entry[1] or dht.digit(entry[3], shared + 1) ~= entry[2] then return false end
  end
  return true
end

local function property()
  if misc.time() < started + M.join_time(total) + crash_time + 1 then
    return nil, "nodes are still joining or crashing", "unfinished"
  end
  local nodes, reason = proof.alive(rpc, p.crash)
  if not nodes then return nil, reason end
  local answers, count = parallel.ask(rpc, nodes, "pastry.state")
  if count < #nodes then return nil, "a node does not tell its state" end
  local states = misc.dup(answers)
  table.sort(states, function(a, b) return a.id < b.id end)
  for i, state in ipairs(states) do
    if not leafs_right(states, i) then return nil, state.id .. " has other leafs" end
    if not entries_right(state) then return nil, state.id .. " has a misplaced entry" end
  end
  local hops, asked, problem = 0, 40, nil
  parallel.times(asked, function()
    local key = dht.random_id(bits)
    local found, n = rpc.call(misc.random_pick_one(nodes), { "pastry.lookup", key }, 30)
    local right = dht.closest(states, key, 1, dht.ring_distance)[1]
    if not found or found.id ~= right.id then
      problem = ("lookup of %s leads to %s"):format(key, found and found.id or "nobody")
    end
    hops = hops + (found and n or 0)
  end)
  if problem then return nil, problem end
  if hops / asked > math.log(#nodes) / math.log(16) + 2 then
    return nil, ("%.1f hops"):format(hops / asked)
  end
  return true, ("%d nodes, %.1f hops"):format(#nodes, hops / asked), nodes
end

events.run(function()
  if p.lookups > 0 or p.scenario ~= "" then
    return require("pastry.experiment").run(p, M, settings)
  end
  cli.crash(p.crash, crash_time)
  M.start()
  proof.judge {
    what = "ring", rpc = rpc, property = property, stay = p.stay,
    limit = 60 + crash_time + 4 * M.join_time(total),
  }
end)
