-- The measurements of cyclon.lua, for simulations. Only the first node runs this file. It observes
-- all nodes at one instant, and never changes a view.
local graph, measure = require "splay.graph", require "splay.measure"
local messages = require "splay.messages"

local M = {}

local REMOVED_PERCENT = { 0, 50, 70, 80, 85, 90, 95, 97 }
local REMOVALS = 20 -- random choices of the removed nodes, for each percentage
local MESSAGE_GAP_SECONDS, SPREAD_SECONDS = 0.01, 5 -- between two broadcasts, and after the last

local p -- the parameters

local function look(call) return assert(require("splay.observer").look(call)) end

-- The live nodes in the order of their positions, and the view of each.
local function live_views()
  local found, addresses, live, views = look "view.links", look "job.me", {}, {}
  for position = 1, table.maxn(found) do
    if found[position] then
      live[#live + 1] = addresses[position]
      views[#live] = found[position]
    end
  end
  return live, views
end

-- Properties of the overlay -------------------------------------------------------------------

local function look_at_overlay()
  local live, views = live_views()
  events.yield() -- with 100,000 nodes, these steps together can exceed the slice
  local overlay = graph.new(views, live)
  events.yield()
  return overlay
end

local function measure_paths(overlay, round)
  local mean, longest = overlay:path_length()
  measure("clustering", overlay:clustering(), round)
  if longest > 0 then measure("path", mean, round) end
  measure("diameter", longest, round)
end

local function measure_overlay()
  local overlay, indices = look_at_overlay(), {}
  for i, indegree in ipairs(overlay.indegrees) do
    indices[i] = i
    measure("indegree", indegree)
  end
  measure("deviation", require("splay.stats").running(overlay.indegrees):deviation())
  if p.paths then measure_paths(overlay) end
  for _, percent in ipairs(REMOVED_PERCENT) do
    for _ = 1, percent < 80 and 1 or REMOVALS do
      local removed = misc.random_pick(indices, math.floor(overlay.count * percent / 100))
      local largest = overlay:without(removed):components()[1]
      measure("outside", 1 - largest / (overlay.count - #removed), percent)
      events.yield() -- all removals together can exceed the slice
    end
  end
end

local function measure_convergence()
  for round = p.every, p.sample, p.every do
    events.sleep(p.every * p.period)
    measure_paths(look_at_overlay(), round)
  end
end

-- Failures ------------------------------------------------------------------------------------

-- Ends the fraction `fail` of the nodes, chosen at random.
local function fail_at_once()
  local lots = {}
  for _, lot in pairs(look "draw_lot") do lots[#lots + 1] = lot end
  table.sort(lots)
  local survivors = math.max(1, math.floor((1 - p.fail) * #lots + 0.5))
  look { "exit_above", lots[survivors] }
  events.sleep(0.001) -- for their messages to themselves
end

local function measure_dead_links()
  fail_at_once()
  for round = 0, p.forget do
    local views, dead, links = look "view.links", {}, 0
    for _, view in pairs(views) do
      for _, node in ipairs(view) do
        if not views[node.position] then dead[node], links = true, links + 1 end
      end
    end
    measure("dead_links", links, round)
    measure("remembered", misc.size(dead), round)
    events.sleep(p.period)
  end
end

-- The baseline of the HyParView paper: no shuffle repairs the views while the messages spread.
local function measure_gossip()
  look "stop_rounds"
  events.sleep(SPREAD_SECONDS) -- for the replies in flight
  fail_at_once()
  local live = live_views()
  for id = 1, p.messages do
    messages.send(misc.random_pick(live), "gossip", id)
    events.sleep(MESSAGE_GAP_SECONDS)
  end
  events.sleep(SPREAD_SECONDS)
  local reached = {}
  for _, heard in pairs(look "heard") do
    for id in pairs(heard) do reached[id] = (reached[id] or 0) + 1 end
  end
  for id = 1, p.messages do measure("reliability", (reached[id] or 0) / #live, id) end
end

function M.run(parameters)
  p = parameters
  if p.every == 0 then events.sleep(p.sample * p.period) end
  if p.every > 0 then measure_convergence()
  elseif p.messages > 0 then measure_gossip()
  elseif p.forget > 0 then measure_dead_links()
  else measure_overlay() end
  look { "exit_above", -1 }
end

return M
