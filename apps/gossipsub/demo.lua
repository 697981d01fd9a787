-- Runs GossipSub alone, with random peers from the node list. Checks two topics or measures one.
--
-- Run:    splay run apps/gossipsub.lua -n 50        (needs the full node list)
--    or:  splay lua apps/gossipsub.lua POSITION TOTAL, once per node
-- Parameters: d=6            target number of peers in a topic's mesh
--             d_low=4        below this mesh size, the heartbeat grafts up to `d`
--             d_high=12      above this mesh size, the heartbeat prunes down to `d`
--             d_lazy=6       minimum number of peers to gossip to on each heartbeat
--             factor=0.25    fraction of non-mesh subscribers to gossip to; 0 behaves like v1.0
--             backoff=60     seconds to wait after a PRUNE before sending a GRAFT
--             flood=false    publish to all subscribed peers, as v1.1 does by default
--             heartbeat=1    seconds between heartbeats
--             dial=10        nodes that each node connects to
--             messages=10    number of messages
--             size=100       payload size in bytes
--             crash=0        probability that a node crashes
--             sample         skip the check; all nodes join one topic and record measurements
--             patience=120   with `sample`: seconds without a new message before a node gives up
--             stay           keep all nodes running after the verdict
-- Measures: with `sample`, each delivery's `delay`, which requires synchronized clocks. For each
--    node, its mesh `degree`, the fraction of messages it has `delivered`, and its `duplicates` per
--    message. A node waits for every message, or prints how many are missing.
-- Prints: `topics correct: 50 nodes, 10 messages, 6.5 peers in a mesh, ...` or `topics wrong:
--    reason`, once, on the first node. All nodes then exit.
-- Proves: All nodes join two topics, and every second node leaves one. Mesh links are symmetric and
--    connect live subscribers. A mesh has at most `d_high` peers, and at least `d_low` unless no
--    peer can be grafted. After the crashes, random nodes publish, even to topics they aren't in.
--    Each live subscriber delivers each message once, and no other node delivers it.
--    `splay hunt --permanent` checks that messages keep reaching the whole core.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local measure, parallel = require "splay.measure", require "splay.parallel"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local p = cli.parameters {
  d = 6, d_low = 4, d_high = 12, d_lazy = 6, factor = 0.25, backoff = 60, flood = false,
  heartbeat = 1, dial = 10, messages = 10, size = 100, crash = 0, sample = false, patience = 120,
  stay = false,
}
rpc.settings.default_timeout = 2

local CACHE_BEATS = 5 -- for which gossip can repair a loss
local BLOCKS, VOTES = "blocks", "votes" -- the topics; nodes at odd positions leave the second
local me, channel = messages.me(), nil
local deliveries, from_others = {}, 0 -- by identifier: their number; those of other authors

-- The membership: one choice of random nodes.
local random_nodes = {}
function random_nodes:wait_ready() return true end

function random_nodes:sample(k)
  if self.is_used then return {} end
  self.is_used = true
  return messages.nodes(k)
end

-- For remote calls and the prompt.
function join(topic) channel:join(topic) end
function leave(topic) channel:leave(topic) end
function publish(topic, data) return channel:publish(topic, data) end

local function mesh_peers() return channel and channel.view.links() or {} end

local function receive(message)
  deliveries[message.id] = (deliveries[message.id] or 0) + 1
  if message.author == me then return end
  from_others = from_others + 1
  if p.sample then measure("delay", misc.time() - tonumber(message.data)) end
end

-- The data of a message is the time of its publication, padded with spaces.
function post(topic)
  local time = ("%.6f"):format(misc.time())
  return publish(topic, time .. (" "):rep(p.size - #time))
end

local function duplicates() return messages.counts().publish.received - from_others end

-- Waits for all messages, and then for as long again as their copies took, because slow links
-- still hold duplicates. The author of all messages gets no copy, and waits for its peers to end.
-- Returns the degree of the mesh before any node ends.
local function await_messages()
  local beat, last_arrival, copies, degree = 0, 0, 0, nil
  repeat
    events.sleep(p.heartbeat)
    beat = beat + 1
    local received = messages.counts().publish.received
    if received > copies then copies, last_arrival = received, beat end
    if beat == 1 + CACHE_BEATS then degree = #mesh_peers() end
    local has_all = misc.size(deliveries) >= p.messages and (copies > 0 or #mesh_peers() == 0)
    local quiet = beat - last_arrival
  until degree and (has_all and quiet >= last_arrival or quiet * p.heartbeat >= p.patience)
  return degree
end

-- The nodes publish in turn, evenly over one heartbeat.
local function sample()
  for i = job.position, p.messages, job.total or #job.nodes do
    events.thread(function()
      events.sleep(i / p.messages * p.heartbeat)
      post(BLOCKS)
    end)
  end
  measure("degree", await_messages())
  local missing = p.messages - misc.size(deliveries)
  if missing > 0 then
    print(("lacks %d of %d messages after `patience=%g`"):format(missing, p.messages, p.patience))
  end
  measure("delivered", misc.size(deliveries) / p.messages)
  measure("duplicates", duplicates() / p.messages)
  events.sleep(p.heartbeat) -- an exit breaks links, so all nodes measure first
  events.exit()
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot graph`.
view = { links = mesh_peers }

function view.status()
  local degree = #view.links()
  return degree == 0 and "alone" or degree < p.d_low and "few peers" or "in the mesh"
end

function view.state() return { degree = #view.links(), delivered = misc.size(deliveries) } end

-- The picture shows the mesh before the judge ends the nodes, which breaks their links.
local exit = events.exit
function events.exit()
  local last = mesh_peers()
  function view.links() return last end
  exit()
end

-- Check ---------------------------------------------------------------------------------------

function report(published)
  local counts, can_graft = {}, {}
  for id in pairs(published) do counts[id] = deliveries[id] end
  for topic in pairs(channel.mesh) do can_graft[topic] = #channel.candidates(topic) > 0 end
  return {
    node = me, mesh = channel.mesh, can_graft = can_graft, deliveries = counts,
    from_others = from_others, duplicates = duplicates(),
  }
end

-- Returns the reason why a node's meshes are wrong, or nil. `meshes` has those of all live nodes.
local function mesh_defect(own, meshes)
  for topic, set in pairs(own.mesh) do
    local degree = misc.size(set)
    if degree > p.d_high then return "has too many peers in a mesh" end
    if degree < p.d_low and own.can_graft[topic] then return "has too few peers in a mesh" end
    for peer in pairs(set) do
      local other = meshes[peer] and meshes[peer][topic]
      if not other then return "has a mesh peer that is no live subscriber" end
      if not other[own.node] then return "has a mesh link that is not mutual" end
    end
  end
end

local function delivery_defect(own, published)
  for id, topic in pairs(published) do
    local count, expected = own.deliveries[id] or 0, own.mesh[topic] and 1 or 0
    if count < expected then return "lacks a message" end
    if count > expected then return "delivers a message too often" end
  end
end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  local published = {} -- by identifier: the topic
  for i = 1, p.messages do
    local topic = i % 2 == 1 and BLOCKS or VOTES
    local id = rpc.call(misc.random_pick(alive), { "post", topic })
    if not id then return nil, "a node does not publish" end
    published[id] = topic
  end
  events.sleep(CACHE_BEATS * p.heartbeat)
  local reports, answered = parallel.ask(rpc, alive, { "report", published })
  if answered < #alive then return nil, #alive - answered .. " nodes do not report" end
  local meshes, degrees, needed, extra = {}, 0, 0, 0
  for _, own in ipairs(reports) do meshes[own.node] = own.mesh end
  for _, own in ipairs(reports) do
    local defect = mesh_defect(own, meshes) or delivery_defect(own, published)
    if defect then return nil, own.node .. " " .. defect end
    degrees = degrees + misc.size(own.mesh[BLOCKS])
    needed, extra = needed + own.from_others, extra + own.duplicates
  end
  return true, ("%d nodes, %d messages, %.1f peers in a mesh, %.1f duplicates a delivery")
    :format(#alive, p.messages, degrees / #alive, extra / math.max(1, needed))
end

local function main()
  assert(rpc.server(me.port))
  if not p.sample then
    proof.announce()
    if proof.is_hunted() and p.crash == 0 then require "gossipsub.recovery"(channel) end
    join(VOTES)
  end
  channel:wait_ready()
  events.sleep(2 * p.heartbeat) -- the meshes settle
  if p.sample then return sample() end
  -- A topic needs two subscribers, or one of them publishes to nobody.
  if job.position % 2 == 1 and (job.total or #job.nodes) > 3 then leave(VOTES) end
  local crash_time = p.crash > 0 and 5 * p.heartbeat or 0
  cli.crash(p.crash, crash_time)
  events.sleep(crash_time)
  proof.judge { what = "topics", rpc = rpc, property = property, stay = p.stay }
end

return function(gossipsub)
  channel = gossipsub.start {
    plain = true, over = random_nodes, topic = BLOCKS, d = p.d, d_low = p.d_low, d_high = p.d_high,
    d_lazy = p.d_lazy, factor = p.factor, backoff = p.backoff, flood = p.flood,
    heartbeat = p.heartbeat, dial = p.dial, receive = receive,
  }
  events.run(main)
end
