--- Implements `layer.roster` and `layer.converged_view`, with which a layer starts converged.

-- The instances of a simulation share all functions of this file, so none of them keeps state.
local base, core = require "splay.base_core", require "splay.setup_core"
local floor, ipairs, log, min = math.floor, ipairs, math.log, math.min

-- Only the first instance needs to run the rest of the file.
local M = base.common("splay.layer.converged", function() return {} end)
if M.view then return M end

local warn = require("splay.layer.warnings").methods.warn

-- Entries are replaced about once in as many rounds as a view has slots. The bundled protocols'
-- in-degrees have settled after two such lifetimes.
local LIFETIMES, SPARE_ROUNDS = 2, 4
-- With longer latencies, nodes do little but wait. That takes more time, but gives the same views.
local MAX_LATENCY_PERIODS = 2
local NO_ARRIVALS = {}

---@param layer splay.layer.Layer
---@return boolean
local function starts_converged(layer)
  if not layer.p.converged then return false end
  local starts_with_job, others_do = core.start()
  if not others_do then
    warn(layer, "`converged` has no effect, because fewer than two nodes start at time 0")
  end
  return starts_with_job
end

---@param layer splay.layer.Layer
---@param bits integer
---@param salt string|number?
---@return splay.setup.Roster?
function M.roster(layer, bits, salt)
  if not starts_converged(layer) then return nil end
  return require("splay.setup").roster { bits = bits, salt = salt, members = layer._splay_members }
end

---@param nodes splay.messages.Node[]
---@param size integer
---@param capacity integer
---@return table<splay.messages.Node, splay.partial_view.View>
local function random_views(nodes, size, capacity)
  local views, random = {}, base.globals().math.random
  local new_view = require("splay.partial_view").new
  for _, node in ipairs(nodes) do
    local view = new_view(capacity)
    while #view < min(size, #nodes - 1) do
      local other = nodes[random(#nodes)]
      if other ~= node then view:add(other) end
    end
    views[node] = view
  end
  return views
end

-- Plays a protocol's rounds, in which the nodes take turns at equal intervals. Exchanges have to
-- overlap as they do on the network, because those that disturb each other copy and lose entries.
-- At 30 ms a message and a round a second, that spreads Cyclon's in-degrees by 30%.
---@param nodes splay.messages.Node[]
---@param views table<splay.messages.Node, splay.partial_view.View>
---@param rounds integer the mean number that a node gets to play
---@param period number
---@param gossip fun(node: splay.messages.Node, views: table): splay.messages.Node?, function?
local function play(nodes, views, rounds, period, gossip)
  local latency = require("splay.nodes").latency
  local turn, rounds_left, in_flight = 0, rounds * #nodes, 0
  local arrivals = {} -- by turn: the nodes whose request or reply arrives
  local delays, handlers = {}, {} -- by the node that has begun the exchange

  local function schedule(node, handler)
    handlers[node] = handler or false
    if not handler then return end
    local arrival = turn + delays[node]
    local list = arrivals[arrival] or {}
    arrivals[arrival], list[#list + 1] = list, node
    in_flight = in_flight + 1
  end

  while rounds_left > 0 or in_flight > 0 do
    local node = nodes[turn % #nodes + 1]
    if rounds_left > 0 and not handlers[node] then
      rounds_left = rounds_left - 1
      local partner, on_request = gossip(node, views)
      if partner then
        delays[node] = floor(min(latency(node, partner) / period, MAX_LATENCY_PERIODS) * #nodes)
        schedule(node, on_request)
      end
    end
    -- A reply without a delay extends this list.
    for _, caller in ipairs(arrivals[turn] or NO_ARRIVALS) do
      in_flight = in_flight - 1
      schedule(caller, handlers[caller]())
    end
    arrivals[turn] = nil
    turn = turn + 1
    if turn % #nodes == 0 then core.renew_slice() end
  end
end

-- No formula gives the in-degrees and ages for all settings of a gossip protocol. Regular views
-- would flatter it, and random ones do the opposite. So the set-up plays the protocol's rounds.
---@param layer splay.layer.Layer
---@param size integer
---@param capacity integer
---@param period number
---@param gossip fun(node: splay.messages.Node, views: table): splay.messages.Node?, function?
---@return splay.partial_view.View?
function M.view(layer, size, capacity, period, gossip)
  if not starts_converged(layer) then return nil end
  assert(size >= 0 and size <= capacity, "a view's size must be from 0 to its capacity")
  assert(period > 0, "the period must be positive")
  -- A node with another period, such as an attacker, gets its view from another set-up. Rounding
  -- keeps their number small.
  period = 2 ^ (floor(4 * log(period, 2) + 0.5) / 4)
  local function settle(nodes)
    local views, parts = random_views(nodes, size, capacity), {}
    play(nodes, views, LIFETIMES * size + SPARE_ROUNDS, period, gossip)
    local position_of = require("splay.layer.members").position_of
    for _, node in ipairs(nodes) do parts[position_of(node)] = views[node] end
    return parts
  end
  local name = ("views of %s every %.3g s"):format(layer.name, period)
  local view = require("splay.setup").run(name, settle, layer._splay_members)
  return view and view:copy(capacity)
end

return M
