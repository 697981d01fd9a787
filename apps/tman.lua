-- T-Man, in which nodes of a random overlay arrange themselves into a ring or a torus by gossip.
--
-- M. Jelasity, A. Montresor, O. Babaoglu, "T-Man: Gossip-based Fast Overlay Topology Construction",
-- Computer Networks 53(13), 2009. The program implements the active and passive threads over a
-- peer-sampling service, for a ring and a torus. Added: it drops old descriptors, because nodes
-- fail. Left out: start and termination of synchronised runs. A. Montresor, M. Jelasity,
-- O. Babaoglu, "Chord on Demand", IEEE P2P 2005, has psi=10, random first views, and no limit on
-- the size of a view.
--
-- Run:    splay run apps/tman.lua -n 50             (a head list of all nodes, or a random one)
--    or:  splay lua apps/tman.lua POSITION TOTAL, once per node
-- Parameters: shape=ring   ring: nodes in the order of their identifiers; torus: a grid by position
--                          with connected edges
--             m=10         descriptors in a message
--             psi=5        number of the best nodes from which a node chooses its partner
--             c=20         descriptors that a node keeps
--             period=0.25  seconds between two exchanges; more for over 250 nodes, at most 10
--             age=20       lifetime of a descriptor in rounds
--             first=0      if above 0, no peer sampling: a view starts with N random nodes
--             sample=0     if above 0, no check: observe a simulation for at most N rounds
--             crash=0      probability that a node crashes
--             stay         keep all nodes running after the verdict
-- Measures: the `rounds` until all nodes know their neighbours. With `sample`, also the fraction of
--    these links that are `missing` after each round (the key).
-- Prints: `ring correct: 50 nodes, after 7 rounds` or `ring wrong: reason`, once, on the first
--    node. Then all nodes end.
-- Proves: In a ring, every live node knows the next and the previous live node in the order of
--    identifiers. In a torus, it knows all its neighbours in the grid. It ranks these nodes best.
require "splay.base"
local cli, dht, proof = require "splay.cli", require "splay.dht", require "splay.proof"
local parallel, peer_sampling = require "splay.parallel", require "splay.peer_sampling"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check, and to ping silent partners

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local total = job.total or #job.nodes
local p = cli.parameters {
  shape = "ring", m = 10, psi = 5, c = 20, period = math.min(math.max(0.25, total / 1000), 10),
  age = 20, first = 0, sample = 0, crash = 0, stay = false,
}
rpc.settings.default_timeout = 2

-- Protocol ------------------------------------------------------------------------------------

-- Nodes gossip descriptors: the position of a node in the shape, and the age in rounds.
local bits = 40
local width = math.ceil(math.sqrt(total)) -- of the torus
while total % width > 0 do width = width + 1 end
local height = total / width

-- The identifiers depend on the job, so each seed of a simulation has other ones.
local function describe(node, position)
  return {
    ip = node.ip, port = node.port, age = 0,
    id = dht.id(("%s/%s:%d"):format(job.ref, node.ip, node.port), bits),
    x = (position - 1) % width, y = math.floor((position - 1) / width),
  }
end

local me = describe(job.me, job.position)
local view, round = {}, 0 -- the view has the best node first

-- The order in which nodes are good neighbours for a node. A node of the ring needs some on either
-- side: the next one upwards, the next one downwards, and so on in turn.
local order = {
  ring = function(base, nodes)
    local upwards, turns = misc.sort_by(nodes, function(node)
      return (node.id - base.id) % 2 ^ bits
    end), {}
    for i = 1, #upwards do
      turns[i] = i % 2 == 1 and upwards[(i + 1) / 2] or upwards[#upwards + 1 - i / 2]
    end
    return turns
  end,
  torus = function(base, nodes)
    local function around(a, b, size) return math.min((a - b) % size, (b - a) % size) end
    return misc.sort_by(nodes, function(node)
      return around(node.x, base.x, width) + around(node.y, base.y, height) + node.id / 2 ^ bits
    end)
  end,
}

-- The best nodes for a node, best first, up to a given number, without the node itself.
local function best(base, nodes, count)
  local others = {}
  for _, node in ipairs(nodes) do
    if node.id ~= base.id then others[#others + 1] = node end
  end
  others = order[p.shape](base, others)
  for i = #others, count + 1, -1 do others[i] = nil end
  return others
end

-- One descriptor of each node, the youngest; none that is too old.
local function merge(...)
  local youngest, merged = {}, {}
  for _, node in ipairs(misc.merge(...)) do
    local seen = node.id and youngest[node.id]
    if node.id and node.age <= p.age and (not seen or node.age < seen.age) then
      youngest[node.id] = node
    end
  end
  for _, node in pairs(youngest) do merged[#merged + 1] = node end
  return merged
end

local sampling = peer_sampling.new { me = me, period = p.period, rejoin = true }

local function message_for(partner)
  return best(partner, merge(view, { me }, sampling.view), p.m)
end

local function first(count) return { unpack(view, 1, math.min(count, #view)) } end

local function gossip()
  round = round + 1
  for _, node in ipairs(view) do node.age = node.age + 1 end
  local partner = misc.random_pick_one(first(p.psi)) or sampling:peer()
  if partner and partner.id then messages.send(partner, "request", me, message_for(partner)) end
end

function messages.on.request(from, partner, received)
  messages.send(from, "reply", message_for(partner))
  view = best(me, merge(view, received), p.c)
end

function messages.on.reply(_, received) view = best(me, merge(view, received), p.c) end

local IDLE_ROUNDS = 3 -- in which peer sampling spreads the descriptors

local function start()
  if p.first > 0 then
    for i, node in ipairs(messages.nodes(p.first)) do view[i] = describe(node, node.position) end
    view = best(me, view, p.c)
  else
    local known = require("splay.nodes").random(8)
    -- Their descriptors come with the first views.
    for _, node in ipairs(known) do node.age = p.age end
    sampling:start(known)
  end
  messages.every(p.period, gossip, p.period * (IDLE_ROUNDS + math.random()))
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot graph`.
_G.view = { id = me.id, bits = bits, links = function()
  return best(me, view, p.shape == "ring" and 2 or 4)
end }

-- Check ---------------------------------------------------------------------------------------

local crash_time = p.crash > 0 and 20 * p.period or 0

function report() return { me = me, best = first(4) } end

-- For each identifier, the set of those that must come first in the view of its node.
local function neighbours(nodes)
  local sets, at = {}, {}
  local function add(node, other)
    if other and other ~= node then sets[node.id][other.id] = true end
  end
  table.sort(nodes, function(a, b) return a.id < b.id end)
  for _, node in ipairs(nodes) do sets[node.id], at[node.y * width + node.x] = {}, node end
  for i, node in ipairs(nodes) do
    if p.shape == "ring" then
      add(node, nodes[i % #nodes + 1])
      add(node, nodes[(i - 2) % #nodes + 1])
    else
      for _, step in ipairs { { 1, 0 }, { -1, 0 }, { 0, 1 }, { 0, -1 } } do
        add(node, at[(node.y + step[2]) % height * width + (node.x + step[1]) % width])
      end
    end
  end
  return sets
end

-- The fraction of the links to neighbours that do not come first in the views, and a node with one.
local function missing_links(reports)
  local nodes, links, missing, example = {}, 0, 0, nil
  for _, one in pairs(reports) do nodes[#nodes + 1] = one.me end
  local sets = neighbours(nodes)
  for _, one in pairs(reports) do
    local set = sets[one.me.id]
    for i = 1, misc.size(set) do
      links = links + 1
      if not one.best[i] or not set[one.best[i].id] then missing, example = missing + 1, one.me end
    end
  end
  return missing / math.max(1, links), example
end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  local reports, answered = parallel.ask(rpc, alive, { "report" })
  if answered < #alive then return nil, #alive - answered .. " nodes do not report" end
  local _, node = missing_links(reports)
  if node then return nil, node.ip .. ":" .. node.port .. " does not know its neighbours" end
  require "splay.measure"("rounds", round)
  return true, ("%d nodes, after %d rounds"):format(#alive, round)
end

-- Experiments ---------------------------------------------------------------------------------

-- An observed node does not run until its next event, so it sends itself one.
function finish()
  function messages.on.exit() os.exit() end
  messages.send(me, "exit")
end

-- At the end of each period, every node has begun one more exchange.
local function sample_rounds()
  local look, measure = require("splay.observer").look, require "splay.measure"
  events.sleep(IDLE_ROUNDS * p.period)
  for rounds = 1, p.sample do
    events.sleep(p.period)
    local missing = missing_links(assert(look "report"))
    measure("missing", missing, rounds)
    if missing == 0 then
      measure("rounds", rounds)
      break
    end
  end
  look "finish"
end

events.run(function()
  assert(rpc.server(me.port))
  start()
  if p.sample > 0 then return job.position == 1 and sample_rounds() end
  cli.crash(p.crash, crash_time)
  events.sleep(crash_time)
  proof.judge {
    what = p.shape, rpc = rpc, property = property, every = p.period, stay = p.stay,
  }
end)
