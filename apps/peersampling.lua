-- Peer sampling, in which every node keeps a small list of random nodes without dead ones.
--
-- M. Jelasity et al., "Gossip-based Peer Sampling", ACM Transactions on Computer Systems 25(3),
-- 2007. The library `splay.peer_sampling` implements the framework of figure 1, and other
-- applications use it. This program runs the library alone under any of its policies. Added: a
-- silent partner leaves the view at once, where the paper leaves dead entries to healing. It
-- returns when it answers again, so views merge after a partition.
--
-- Run:    splay run apps/peersampling.lua -n 50      (a head list of all nodes, or a random one)
--    or:  splay lua apps/peersampling.lua POSITION TOTAL, once per node
-- Parameters: c=8          entries of a view
--             H=1, S=3     healing and swapping
--             pull=true    whether the partner returns entries
--             tail=true    choose the oldest entry as partner; false: a random one
--             period=0.25  seconds between two exchanges; more for over 250 nodes, at most 10
--             gossip=true  false: the views stay as they start
--             sample=0     if above 0, no check: properties of the overlay after N rounds
--             crash=0      probability that a node crashes
--             stay         keep all nodes running after the verdict
-- Measures: with `sample`, in a simulation, the `indegree` of each node and its `deviation`,
--    `clustering`, `path` (mean path length), `diameter`, and `outside`: the fraction of nodes
--    outside the largest connected component after removing a percentage of them (the key).
-- Prints: `views correct: 50 nodes, in-degree 4 to 13, deviation 2.1, ...` or `views wrong:
--    reason`, once, on the first node. Then all nodes end.
-- Proves: Views are full. They contain no node twice, no dead node and not their owner. The graph
--    of all views is connected. The number of views that contain a node is at most four times the
--    size of a view. Policies without swapping may violate this limit, as the paper shows.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local nodes = require "splay.nodes"
local name = nodes.name
local parallel, stats = require "splay.parallel", require "splay.stats"
local rpc = require "splay.urpc" -- for the check, and to ping partners

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local total = job.total or #job.nodes
local p = cli.parameters {
  c = 8, H = 1, S = 3, pull = true, tail = true, gossip = true, sample = 0, crash = 0, stay = false,
  period = math.min(math.max(0.25, total / 1000), 10),
}
local c = math.min(p.c, total - 1)
rpc.settings.default_timeout = 2

-- Protocol ------------------------------------------------------------------------------------

local sampling = require("splay.peer_sampling").new {
  me = job.me, c = c, H = p.H, S = p.S, pull = p.pull, tail = p.tail, period = p.period,
  rejoin = true,
}

-- Picture -------------------------------------------------------------------------------------

-- For `--plot graph`.
view = { links = function() return sampling.view end }

-- Check ---------------------------------------------------------------------------------------

local crash_time = p.crash > 0 and 20 * p.period or 0

function sample() return sampling.view end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  local views = parallel.ask(rpc, alive, { "sample" })
  local full = math.min(c, #alive - 1)
  local degree, links = {}, {}
  for _, node in ipairs(alive) do degree[name(node)], links[name(node)] = 0, {} end
  for i, node in ipairs(alive) do
    local own, known = name(node), {}
    for _, entry in ipairs(views[i] or {}) do
      local other = name(entry)
      if known[other] or other == own then return nil, own .. " has a wrong view" end
      if not degree[other] then return nil, own .. " knows a dead node" end
      known[other], degree[other] = true, degree[other] + 1
      table.insert(links[own], other)
      table.insert(links[other], own)
    end
    if misc.size(known) < full then return nil, own .. "'s view is not full" end
  end
  local reached, seen = { name(alive[1]) }, { [name(alive[1])] = true }
  for _, node in ipairs(reached) do -- grows meanwhile
    for _, other in ipairs(links[node]) do
      if not seen[other] then seen[other], reached[#reached + 1] = true, other end
    end
  end
  if #reached < #alive then
    return nil, ("%d of %d nodes are connected"):format(#reached, #alive)
  end
  local degrees = stats.running()
  for _, d in pairs(degree) do degrees:add(d) end
  if degrees.max > 4 * c then return nil, "a node is in " .. degrees.max .. " views" end
  return true, ("%d nodes, in-degree %d to %d, deviation %.1f"):format(
    #alive, degrees.min, degrees.max, degrees:deviation())
end

-- Experiments ---------------------------------------------------------------------------------

local function sample_overlay()
  events.sleep(p.sample * p.period)
  if job.position == 1 then assert(require("splay.graph").record(nil, { 0, 50, 70, 80, 90, 95 }))
  else events.sleep(1) end
  events.exit()
end

events.run(function()
  assert(rpc.server(job.me.port))
  sampling:start(nodes.random(c))
  if not p.gossip then sampling:stop() end
  if p.sample > 0 then return sample_overlay() end
  events.sleep(20 * p.period) -- twenty rounds erase the initial topology
  cli.crash(p.crash, crash_time)
  events.sleep(crash_time)
  proof.judge { what = "views", rpc = rpc, property = property, stay = p.stay }
end)
