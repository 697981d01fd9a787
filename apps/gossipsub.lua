-- GossipSub, publish and subscribe over a mesh of bounded degree, with gossip about recent
-- messages.
--
-- D. Vyzovitis et al., "GossipSub: Attack-Resilient Message Propagation in the Filecoin and ETH2.0
-- Networks", arXiv 2020, and the specifications of libp2p. The program implements v1.0: topic
-- membership, message processing, fanout, the message cache and the heartbeat. From v1.1 it
-- implements the PRUNE backoff, adaptive gossip and flood publishing. Added: a node dials random
-- others, and dials a peer again after its link has broken. That peer then repeats its GRAFT, so
-- mesh links stay mutual. Left out: validation and signatures, several control messages in one
-- frame, peer exchange, and the defences of v1.1 against attackers (scores, outbound quotas,
-- opportunistic grafting, limits on spam).
--
-- Run:    splay run apps/gossipsub.lua -n 50        (a head list of all nodes)
--    or:  splay lua apps/gossipsub.lua POSITION TOTAL, once per node
-- Parameters: d=6            peers that a node wants in the mesh of a topic
--             d_low=4        with fewer peers in a mesh, the heartbeat grafts up to `d`
--             d_high=12      with more, it prunes down to `d`
--             d_lazy=6       lowest number of peers that get the gossip of a heartbeat
--             factor=0.25    fraction of the subscribers outside the mesh that get it; 0 as in v1.0
--             backoff=60     seconds without a GRAFT after a PRUNE
--             flood=false    send own messages to all subscribed peers, as v1.1 does by default
--             heartbeat=1    seconds between two heartbeats
--             dial=10        nodes that each node connects to
--             messages=10    number of messages
--             size=100       bytes of a message's data
--             crash=0        probability that a node crashes
--             sample         no check: all nodes subscribe to one topic, and measure
--             stay           keep all nodes running after the verdict
-- Measures: with `sample`, the `delay` of each delivery, which needs equal clocks. For each node,
--    the `degree` of its mesh, the fraction of the messages that it has `delivered`, and its
--    `duplicates` for each message.
-- Prints: `topics correct: 50 nodes, 10 messages, 6.5 peers in a mesh, ...` or `topics wrong:
--    reason`, once, on the first node. Then all nodes end.
-- Proves: All nodes join two topics, and every second node leaves one of them. Mesh links are
--    mutual, and connect live subscribers. A mesh has at most `d_high` peers, and at least `d_low`
--    unless no peer can be grafted. Random nodes publish after the crashes, also outside their
--    topics. Each live subscriber delivers each message once, and no other node delivers it.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local measure, parallel = require "splay.measure", require "splay.parallel"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local p = cli.parameters {
  d = 6, d_low = 4, d_high = 12, d_lazy = 6, factor = 0.25, backoff = 60, flood = false,
  heartbeat = 1, dial = 10, messages = 10, size = 100, crash = 0, sample = false, stay = false,
}
assert(p.d_low <= p.d and p.d <= p.d_high, "`d` must lie between `d_low` and `d_high`")
rpc.settings.default_timeout = 2

-- The defaults of the specification, in heartbeats.
local GOSSIP_BEATS, CACHE_BEATS, SEEN_BEATS, FANOUT_BEATS = 3, 5, 120, 60
local LEAVE_BACKOFF_SECONDS = 10

-- Protocol: state -----------------------------------------------------------------------------

local me, on, links = messages.me(), messages.on, messages.reliable()
local peers = {} -- by connected node: the set of its topics
local mesh = {} -- by topic of this node: a set of peers
local fanout = {} -- by other topic in which this node publishes: a set of peers
local last_published = {} -- by topic: a heartbeat
local backoff = {} -- by peer and topic: the time before which neither side may graft
local seen, cache = {}, {} -- by identifier: true; the message
local beat, history = 0, { [0] = {} } -- by heartbeat: the identifiers first seen after it
local deliver -- passes a message to the application

local function members(set)
  local list = {}
  for peer in pairs(set) do list[#list + 1] = peer end
  return list
end

-- The peers that subscribe to a topic and are not in a set.
local function subscribers(topic, except)
  local list = {}
  for peer, topics in pairs(peers) do
    if topics[topic] and not except[peer] then list[#list + 1] = peer end
  end
  return list
end

-- Protocol: the mesh --------------------------------------------------------------------------

local function backoff_end(peer, topic) return backoff[peer] and backoff[peer][topic] or 0 end

local function back_off(peer, topic, seconds)
  backoff[peer] = backoff[peer] or {}
  backoff[peer][topic] = math.max(backoff_end(peer, topic), misc.time() + seconds)
end

-- The peer's backoff starts when the PRUNE arrives, so a node waits one heartbeat longer.
local function may_graft(peer, topic)
  return misc.time() > backoff_end(peer, topic) + p.heartbeat
end

local function candidates(topic)
  local list = {}
  for _, peer in ipairs(subscribers(topic, mesh[topic])) do
    if may_graft(peer, topic) then list[#list + 1] = peer end
  end
  return list
end

local function graft(peer, topic)
  mesh[topic][peer] = true
  links.send(peer, "graft", topic)
end

local function prune(peer, topic, seconds)
  if mesh[topic] then mesh[topic][peer] = nil end
  back_off(peer, topic, seconds)
  links.send(peer, "prune", topic, seconds)
end

local function fill_mesh(topic)
  local missing = p.d - misc.size(mesh[topic])
  for _, peer in ipairs(misc.random_pick(candidates(topic), missing)) do graft(peer, topic) end
end

function on.graft(from, topic)
  if not mesh[topic] then return prune(from, topic, LEAVE_BACKOFF_SECONDS) end
  if misc.time() < backoff_end(from, topic) then return prune(from, topic, p.backoff) end
  mesh[topic][from] = true
end

function on.prune(from, topic, seconds)
  if mesh[topic] then mesh[topic][from] = nil end
  back_off(from, topic, seconds)
end

-- Protocol: peers and topic membership --------------------------------------------------------

local function own_topics()
  local topics = {}
  for topic in pairs(mesh) do topics[topic] = true end
  return topics
end

-- Removes a peer from the meshes and fanouts of all topics but these.
local function keep_only(peer, topics)
  for _, sets in ipairs { mesh, fanout } do
    for topic, set in pairs(sets) do
      if not topics[topic] then set[peer] = nil end
    end
  end
end

function on.subscriptions(from, topics)
  peers[from] = topics
  keep_only(from, topics)
end

local function dial(node)
  peers[node] = peers[node] or {}
  links.send(node, "hello", own_topics())
end

-- The sender is new, or has forgotten this node.
function on.hello(from, topics)
  on.subscriptions(from, topics)
  links.send(from, "subscriptions", own_topics())
  for topic, set in pairs(mesh) do
    if set[from] then graft(from, topic) end
  end
end

local lost = {} -- the set of nodes that the next heartbeat dials

function links.broken(peer)
  peers[peer], lost[peer] = nil, true
  keep_only(peer, {})
end

function join(topic)
  if mesh[topic] then return end
  mesh[topic] = {}
  links.broadcast(members(peers), "subscriptions", own_topics())
  for peer in pairs(fanout[topic] or {}) do
    if may_graft(peer, topic) then graft(peer, topic) end
  end
  fanout[topic] = nil
  fill_mesh(topic)
end

function leave(topic)
  for peer in pairs(mesh[topic] or {}) do prune(peer, topic, LEAVE_BACKOFF_SECONDS) end
  mesh[topic] = nil
  links.broadcast(members(peers), "subscriptions", own_topics())
end

-- Protocol: message processing ----------------------------------------------------------------

local function accept(message)
  seen[message.id], cache[message.id] = true, message
  table.insert(history[beat], message.id)
  if mesh[message.topic] then deliver(message) end
end

function on.publish(from, message)
  if seen[message.id] or not mesh[message.topic] then return end
  local receivers = {}
  for peer in pairs(mesh[message.topic]) do
    if peer ~= from and peer ~= message.author then receivers[#receivers + 1] = peer end
  end
  links.broadcast(receivers, "publish", message)
  accept(message)
end

function on.i_have(from, topic, ids)
  if not mesh[topic] then return end
  local wanted = {}
  for _, id in ipairs(ids) do
    if not seen[id] then wanted[#wanted + 1] = id end
  end
  if #wanted > 0 then links.send(from, "i_want", wanted) end
end

function on.i_want(from, ids)
  for _, id in ipairs(ids) do
    if cache[id] then links.send(from, "publish", cache[id]) end
  end
end

local function fill_fanout(topic)
  local set = fanout[topic]
  local missing = p.d - misc.size(set)
  for _, peer in ipairs(misc.random_pick(subscribers(topic, set), missing)) do set[peer] = true end
end

-- The numbers start at the time in microseconds, so that a restarted node repeats none.
local sequence = math.floor(misc.time() * 1e6)

function publish(topic, data)
  sequence = sequence + 1
  local id = me .. ("/%.0f"):format(sequence)
  local message = { id = id, topic = topic, author = me, data = data }
  if not mesh[topic] then
    fanout[topic], last_published[topic] = fanout[topic] or {}, beat
    fill_fanout(topic)
  end
  local receivers = p.flood and subscribers(topic, {}) or members(mesh[topic] or fanout[topic])
  links.broadcast(receivers, "publish", message)
  accept(message)
  return id
end

-- Protocol: heartbeat -------------------------------------------------------------------------

local function maintain_mesh(topic)
  local list = members(mesh[topic])
  if #list < p.d_low then
    fill_mesh(topic)
  elseif #list > p.d_high then
    for _, peer in ipairs(misc.random_pick(list, #list - p.d)) do prune(peer, topic, p.backoff) end
  end
end

-- Announces the recent messages of a topic to some subscribers that do not get them in full.
local function gossip(topic, except)
  local ids = {}
  for age = 0, GOSSIP_BEATS - 1 do
    for _, id in ipairs(history[beat - age] or {}) do
      if cache[id].topic == topic then ids[#ids + 1] = id end
    end
  end
  if #ids == 0 then return end
  local eligible = subscribers(topic, except)
  local count = math.max(p.d_lazy, math.floor(p.factor * #eligible))
  links.broadcast(misc.random_pick(eligible, count), "i_have", topic, ids)
end

local function age_messages()
  beat = beat + 1
  for _, id in ipairs(history[beat - CACHE_BEATS] or {}) do cache[id] = nil end
  for _, id in ipairs(history[beat - SEEN_BEATS] or {}) do seen[id] = nil end
  history[beat], history[beat - SEEN_BEATS] = {}, nil
end

local function heartbeat()
  for node in pairs(lost) do dial(node) end
  lost = {}
  for topic, set in pairs(mesh) do
    maintain_mesh(topic)
    gossip(topic, set)
  end
  for topic, set in pairs(fanout) do
    if beat - last_published[topic] >= FANOUT_BEATS then
      fanout[topic] = nil
    else
      fill_fanout(topic)
      gossip(topic, set)
    end
  end
  age_messages()
end

-- Application ---------------------------------------------------------------------------------

local BLOCKS, VOTES = "blocks", "votes" -- the topics; nodes at odd positions leave the second
local deliveries, from_others = {}, 0 -- by identifier: their number; those of other authors

function deliver(message)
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

-- The nodes publish in turn, evenly over one heartbeat.
local function sample()
  for i = job.position, p.messages, job.total or #job.nodes do
    events.thread(function()
      events.sleep(i / p.messages * p.heartbeat)
      post(BLOCKS)
    end)
  end
  events.sleep((1 + CACHE_BEATS) * p.heartbeat)
  measure("degree", misc.size(mesh[BLOCKS]))
  measure("delivered", misc.size(deliveries) / p.messages)
  measure("duplicates", duplicates() / p.messages)
  events.sleep(p.heartbeat) -- an exit breaks links, so all nodes measure first
  events.exit()
end

-- Picture -------------------------------------------------------------------------------------

local function mesh_peers() return members(mesh[BLOCKS] or {}) end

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
  for topic in pairs(mesh) do can_graft[topic] = #candidates(topic) > 0 end
  return {
    node = me, mesh = mesh, can_graft = can_graft, deliveries = counts,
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

events.run(function()
  assert(rpc.server(me.port))
  join(BLOCKS)
  if not p.sample then join(VOTES) end
  events.sleep(p.heartbeat) -- the other nodes open their ports
  for _, node in ipairs(messages.nodes(p.dial)) do dial(node) end
  events.sleep(p.heartbeat) -- their subscriptions arrive
  messages.every(p.heartbeat, heartbeat)
  events.sleep(3 * p.heartbeat) -- the meshes form
  if p.sample then return sample() end
  if job.position % 2 == 1 then leave(VOTES) end
  local crash_time = p.crash > 0 and 5 * p.heartbeat or 0
  cli.crash(p.crash, crash_time)
  events.sleep(crash_time)
  proof.judge { what = "topics", rpc = rpc, property = property, stay = p.stay }
end)
