-- HyParView and Plumtree, a small symmetric overlay that repairs itself, and a broadcast tree on
-- it.
--
-- J. Leitao, J. Pereira, L. Rodrigues, "HyParView: a Membership Protocol for Reliable Gossip-Based
-- Broadcast", DSN 2007. The program implements the join, the shuffle, and the repair of the active
-- view from the passive one. From "Epidemic Broadcast Trees", SRDS 2007 (Plumtree), by the same
-- authors, it implements algorithms 1 to 4: eager and lazy push, graft and prune, changes of
-- neighbours, and tree optimization. As in the paper, a broken TCP connection reveals a failed
-- node, so each forwarded message tests the neighbours. Added: a node with a full view tests them
-- before it answers a neighbour request. Neighbours send each other a heartbeat in every round, and
-- a node fails after three rounds without one. A failed node that answers again becomes a
-- neighbour, so the overlay merges after a partition. Left out: voluntary departure, several
-- announcements in one message. The measurements of `sample` are in `hyparview/experiment.lua`.
--
-- Run:    splay run apps/hyparview.lua -n 50        (a head list: all nodes join through the first)
--    or:  splay lua apps/hyparview.lua POSITION TOTAL, once per node
-- Parameters: active=5     nodes in the active view
--             passive=30   nodes in the passive view
--             arwl=6       steps of a random walk until a node enters an active view
--             prwl=3       steps of a random walk until a node enters a passive view
--             ka=3, kp=4   entries of the active and of the passive view in a shuffle
--             period=1     seconds between two shuffles; more for over 300 nodes
--             timeout=0.5  seconds from an announcement to a graft, and for a test of neighbours
--             threshold=3  hops that a shorter path must save; the paper has 7 for many senders
--             messages=10  number of messages
--             crash=0      probability that a node crashes
--             flood=false  send messages to all neighbours, as HyParView does without Plumtree
--             sample=0     if above 0, no check: measure after N rounds, in a simulation
--             fail=0       fraction of the nodes that fail together after these rounds. A node
--                          notices such a failure only when it sends to the failed node
--             senders=10   nodes that send the messages of `sample` in turn; 0: a random one each
--             connected    `sample` takes senders from the largest connected part of the survivors
--             tcp=true     false: send datagrams, which is faster, but needs a network that neither
--                          loses nor reorders them
--             stay         keep all nodes running after the verdict
-- Measures: with `sample`, for each message (the key) its `reliability`, the fraction of survivors
--    that it reaches, and `last_hop`, the longest path. `redundancy` is the number of extra copies
--    for each needed one, and `control` the number of announcements, grafts and prunes. Without
--    failures also the properties of the overlay, as apps/cyclon.lua.
-- Prints: `broadcast correct: 50 nodes, 10 messages, redundancy 0.00, ...` or `broadcast wrong:
--    reason`, once, on the first node. Then all nodes end.
-- Proves: Active views are symmetric, contain only live nodes and respect their size limit.
--    Messages that random nodes send after the crashes reach every live node. The output also has
--    the redundancy: the number of extra copies for each needed one. It also shows which fraction
--    of the first node's messages arrived during the crashes.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local nodes, parallel = require "splay.nodes", require "splay.parallel"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check, and to ping failed nodes

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local total = job.total or #job.nodes
local p = cli.parameters {
  active = 5, passive = 30, arwl = 6, prwl = 3, ka = 3, kp = 4, period = math.max(1, total / 300),
  timeout = 0.5, threshold = 3, messages = 10, crash = 0, stay = false, flood = false, sample = 0,
  fail = 0, senders = 10, connected = false, tcp = true,
}
rpc.settings.default_timeout = 2
rpc.settings.detect_closed = true

-- Protocol: HyParView -------------------------------------------------------------------------

local me, on = messages.me(), messages.on
local datagrams = { send = messages.send, broadcast = messages.broadcast, close = function() end }
local links = p.tcp and messages.reliable() or datagrams
local active, passive = {}, {}
local silence = {} -- by node of the active view: rounds since its last heartbeat
local lazy = {} -- neighbours to which Plumtree sends announcements only; the others are eager
local announced = {} -- by message that Plumtree misses: array of { node, hops }
local pick = misc.random_pick_one

-- Node values compare with `==`, which is much faster than the functions of `splay.nodes`.
local function find(list, node)
  for i = 1, #list do
    if list[i] == node then return i end
  end
end

local function remove(list, node)
  local i = find(list, node)
  return i and table.remove(list, i)
end

local function neighbours_except(one, other)
  local rest = {}
  for i = 1, #active do
    if active[i] ~= one and active[i] ~= other then rest[#rest + 1] = active[i] end
  end
  return rest
end

-- Only the links to neighbours stay open.
local function send(node, kind, ...)
  links.send(node, kind, ...)
  if not silence[node] then links.close(node) end
end

local function add_passive(node, replaced)
  if p.passive == 0 or node == me or silence[node] or find(passive, node) then return end
  if #passive >= p.passive then
    local old
    repeat old = table.remove(replaced or {}) until not old or remove(passive, old)
    if not old then table.remove(passive, math.random(#passive)) end
  end
  passive[#passive + 1] = node
end

local function remove_active(node)
  silence[node], lazy[node] = nil, nil
  for _, list in pairs(announced) do
    for i = #list, 1, -1 do
      if list[i].node == node then table.remove(list, i) end
    end
  end
  links.close(node)
  return remove(active, node)
end

function on.disconnect(from)
  if remove_active(from) then add_passive(from) end
end

local function add_active(node)
  if node == me or silence[node] then return end
  remove(passive, node)
  if #active >= p.active then
    local dropped = pick(active)
    send(dropped, "disconnect")
    on.disconnect(dropped)
  end
  active[#active + 1], silence[node], lazy[node] = node, 0, nil
end

local function befriend(node)
  add_active(node)
  send(node, "connect")
end

function on.connect(from)
  add_active(from)
  events.fire(from)
end

function on.join(new)
  befriend(new)
  links.broadcast(neighbours_except(new), "forward_join", new, p.arwl)
end

function on.forward_join(from, new, steps)
  local next_hop = pick(neighbours_except(from, new))
  if steps == 0 or not next_hop then return befriend(new) end
  if steps == p.prwl then add_passive(new) end
  send(next_hop, "forward_join", new, steps - 1)
end

local tested_at = -math.huge

local function test_neighbours()
  tested_at = misc.time()
  links.broadcast(active, "heartbeat")
end

-- A node without neighbours is never refused. A view that seems full may consist of failed nodes;
-- its test carries the repair on to nodes that no message reaches.
function on.neighbour(from, urgent)
  if #active >= p.active and misc.time() - tested_at > p.period then
    test_neighbours()
    events.wait("vacancy", p.timeout)
  end
  if urgent or #active < p.active or silence[from] then befriend(from) else send(from, "refuse") end
end

function on.refuse(from) events.fire(from) end

local repairing = false

-- Fills the active view out of the passive one.
local function repair()
  if repairing then return end
  repairing = true
  for _, node in ipairs(misc.shuffle(passive)) do
    if #active >= p.active then break end
    send(node, "neighbour", #active == 0)
    events.wait(node, 2) -- until it connects, refuses or fails
  end
  repairing = false
end

local suspect = require("splay.suspects").watch(rpc, p.period, befriend)
if p.sample > 0 then suspect = function() end end -- its failed nodes never return

function links.broken(node)
  suspect(node)
  remove(passive, node)
  events.fire(node)
  if not remove_active(node) then return end
  events.fire("vacancy")
  events.thread(repair)
end

-- Keeps the neighbour relation symmetric.
function on.heartbeat(from)
  if silence[from] then silence[from] = 0 else send(from, "disconnect") end
end

local function shuffle()
  local some = misc.merge(misc.random_pick(active, p.ka), misc.random_pick(passive, p.kp), { me })
  links.broadcast(misc.random_pick(active, 1), "shuffle", me, some, p.arwl)
end

function on.shuffle(from, origin, received, steps)
  local next_hop = pick(neighbours_except(from, origin))
  if steps > 1 and next_hop then return send(next_hop, "shuffle", origin, received, steps - 1) end
  if origin == me then return end
  local sent = misc.random_pick(passive, #received)
  messages.send(origin, "shuffle_reply", sent, received) -- a datagram saves a connection
  for _, node in ipairs(received) do add_passive(node, sent) end
end

function on.shuffle_reply(_, received, sent)
  for _, node in ipairs(received) do add_passive(node, sent) end
end

local function join()
  if job.position > 1 and #active + #passive == 0 then send(job.first, "join") end
end

local function round()
  join()
  for _, node in ipairs(misc.merge(active)) do
    silence[node] = silence[node] + 1
    if silence[node] > 3 then links.broken(node) end
  end
  test_neighbours()
  shuffle()
  repair()
end

-- Protocol: Plumtree --------------------------------------------------------------------------

local got = {} -- by message: { payload, hops }

local function deliver(id, payload, hops, from)
  got[id] = { payload = payload, hops = hops }
  for _, node in ipairs(neighbours_except(from)) do
    if lazy[node] then send(node, "i_have", id, hops)
    else send(node, "gossip", id, payload, hops) end
  end
end

function on.gossip(from, id, payload, hops)
  if got[id] and p.flood then return end
  if got[id] then -- a duplicate: prune the second path
    on.prune(from)
    return send(from, "prune")
  end
  lazy[from] = nil
  deliver(id, payload, hops + 1, from) -- first, or a grafted node would get a duplicate and prune
  for _, other in ipairs(announced[id] or {}) do
    if hops - other.hops >= p.threshold then -- a shorter path becomes part of the tree
      lazy[other.node], lazy[from] = nil, true
      send(other.node, "graft")
      send(from, "prune")
      break
    end
  end
  announced[id] = nil
end

function on.prune(from)
  if silence[from] then lazy[from] = true end
end

function on.graft(from, id)
  lazy[from] = nil
  if id and got[id] then send(from, "gossip", id, got[id].payload, got[id].hops) end
end

function on.i_have(from, id, hops)
  if got[id] then return end
  local list = announced[id] or {}
  list[#list + 1] = { node = from, hops = hops }
  if announced[id] then return end
  announced[id] = list
  local wait = p.timeout
  while events.sleep(wait) and not got[id] and #list > 0 do
    local first = table.remove(list, 1)
    lazy[first.node], wait = nil, p.timeout / 2
    send(first.node, "graft", id)
  end
  announced[id] = nil -- one that comes later starts anew
end

local count = 0

function broadcast(payload)
  count = count + 1
  local id = me .. "/" .. count
  deliver(id, payload, 0, me)
  return id
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot graph`.
view = { links = function() return active end }

function view.status()
  return #active == 0 and "alone" or #active < 3 and "loosely linked" or "well linked"
end

-- The picture shows the overlay before the judge ends the nodes, which breaks their links.
local exit = events.exit
function events.exit()
  local last = misc.merge(active)
  function view.links() return last end
  exit()
end

-- Check ---------------------------------------------------------------------------------------

-- The overlay doubles in each third of a second.
local join_time, settling = math.log(job.position) / 2, math.log(total) / 2 + 3 * p.period
local crash_time = p.crash > 0 and 10 * p.period or 0
local name = nodes.name

function report() return { active = active, copies = messages.counts().gossip.received } end

function lacks(ids)
  local n = 0
  for _, id in ipairs(ids) do n = n + (got[id] and 0 or 1) end
  return n
end

-- Sends messages from random nodes, spread over `time` seconds. Returns their identifiers.
local function send_some(senders, time)
  local ids = {}
  for i = 1, p.messages do
    events.sleep(time / p.messages)
    ids[#ids + 1] = rpc.call(pick(senders), { "broadcast", "message " .. i })
  end
  events.sleep(6 * p.timeout)
  return ids
end

local function sum(list)
  local s = 0
  for _, x in pairs(list) do s = s + x end
  return s
end

local function views_are_right(alive, reports)
  local has, degrees = {}, 0
  for i, node in ipairs(alive) do
    has[name(node)] = {}
    for _, other in ipairs(reports[i].active) do has[name(node)][name(other)] = true end
  end
  for own, others in pairs(has) do
    if misc.size(others) > p.active then return nil, own .. " has too many neighbours" end
    for other in pairs(others) do
      if not has[other] then return nil, own .. " has a dead neighbour" end
      if not has[other][own] then return nil, own .. " is not its neighbour's neighbour" end
      degrees = degrees + 1
    end
  end
  return degrees / #alive
end

local meanwhile = "" -- the delivery of messages sent during the crashes

local function reports_of(alive)
  local reports, answered = parallel.ask(rpc, alive, { "report" })
  return answered == #alive and reports
end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  local before = reports_of(alive)
  local ids = send_some(alive, 2 * p.period)
  local reports, lacking = reports_of(alive), parallel.ask(rpc, alive, { "lacks", ids })
  if not before or not reports then return nil, "nodes do not report" end
  local degree
  degree, reason = views_are_right(alive, reports)
  if not degree then return nil, reason end
  local copies_sent = -#ids * (#alive - 1)
  for i in ipairs(alive) do
    if lacking[i] ~= 0 then return nil, name(alive[i]) .. " lacks messages" end
    copies_sent = copies_sent + reports[i].copies - before[i].copies
  end
  return #ids == p.messages, ("%d nodes, %d messages, redundancy %.2f, %.1f neighbours%s"):format(
    #alive, #ids, copies_sent / #ids / math.max(1, #alive - 1), degree, meanwhile)
end

events.run(function()
  if p.sample > 0 then
    return require("hyparview.experiment").run(p, {
      join = join, round = round, send = send, broken = links.broken, deliver = deliver, got = got,
    })
  end
  assert(rpc.server(me.port))
  events.sleep(join_time)
  messages.every(p.period, round, 0)
  events.sleep(settling - join_time)
  cli.crash(p.crash, crash_time)
  if job.position == 1 and p.crash > 0 then
    local ids = send_some({ me }, crash_time)
    local alive = proof.alive(rpc, p.crash)
    local lost = sum(parallel.ask(rpc, alive, { "lacks", ids })) / #ids / #alive
    meanwhile = (", %.1f %% reached during the crashes"):format(100 * (1 - lost))
  else
    events.sleep(crash_time)
  end
  proof.judge { what = "broadcast", rpc = rpc, property = property, stay = p.stay }
end)
