-- The test bench of the membership interface. The first node checks the overlay, crashes some
-- nodes, and checks it again. docs/reference/layers.md defines the metrics.
require "splay.base"
local check, measure, proof = require "splay.check", require "splay.measure", require "splay.proof"
local parallel, rpc = require "splay.parallel", require "splay.urpc"
local judge, check_views = require "bench.judge", require "bench.membership_views"

local M = {}

local SAMPLE_SIZE = 2
local DRAWS = 40 -- of a random sample; all begin with the same node once in 2^39 times
local OVERTIME = 180 -- seconds by which a hunt and slow answers can delay the verdict

local function set_of(nodes)
  local set = {}
  for _, node in ipairs(nodes) do set[node] = true end
  return set
end

local function expect(holds, name, text) return holds or check.unreachable(name, text) end

local function check_samples(overlay, is_neighbour)
  local count, firsts = misc.size(is_neighbour), {}
  for _ = 1, count > 0 and DRAWS or 0 do
    local sample, size = overlay:sample(SAMPLE_SIZE), math.min(SAMPLE_SIZE, count)
    local is_right = #sample == size and misc.size(set_of(sample)) == size
    for _, node in ipairs(sample) do is_right = is_right and is_neighbour[node] end
    if not expect(is_right, "samples", "`sample(k)` is not k different neighbours") then return end
    firsts[sample[1]] = true
  end
  expect(count <= SAMPLE_SIZE or misc.size(firsts) > 1, "samples", "`sample` is not random")
end

local function start_node(protocol)
  local overlay = judge.start(protocol, {}, "sample", "neighbours")
  local reported = set_of(overlay:neighbours())
  overlay:watch("up", function(node) reported[node] = true end)
  overlay:watch("down", function(node) reported[node] = nil end)

  function bench.neighbours()
    local neighbours = overlay:neighbours()
    local is_neighbour = set_of(neighbours)
    for node in pairs(misc.merge(reported, is_neighbour)) do
      expect(reported[node] == is_neighbour[node], "callbacks", "`up` or `down` missed a change")
    end
    check_samples(overlay, is_neighbour)
    return neighbours
  end
end

local function check_overlay(live)
  local limits = { entries = math.min(1, #live - 1), indegree = math.huge }
  local views = judge.ask(live, "bench.neighbours")
  return views, check_views(live, views, limits)
end

-- Each sample has a thread, so that a slow network doesn't delay the next one. Returns the first
-- second at which the overlay was correct, if there was one.
local function watch_recovery(p, survivors)
  local is_live = set_of(survivors)
  local is_right = parallel.times(p.watch + 1, function(i)
    events.sleep(i - 1)
    local links, dead, views, degrees = 0, 0, check_overlay(survivors)
    for _, view in pairs(views) do
      for _, node in ipairs(view) do links, dead = links + 1, dead + (is_live[node] and 0 or 1) end
    end
    measure("dead_links", dead / math.max(links, 1), i - 1)
    return degrees ~= nil
  end)
  for second = 0, p.watch do
    if is_right[second + 1] then return second end
  end
end

--- Runs the bench as the program.
---@param default_protocol string the module to test, unless the parameter `protocol` names another
function M.run(default_protocol)
  local p = require("splay.cli").parameters {
    protocol = default_protocol, settle = 20, fail = 0.3, watch = 30, limit = 120, silent = true,
  }
  start_node(p.protocol)
  local is_measured, crashed_at, recovery = false, nil, nil

  local function property()
    local live, reason = judge.live_nodes()
    if reason then return false, reason end
    local _, degrees, detail = check_overlay(live)
    if not degrees then return false, detail end
    if is_measured then
      if crashed_at then measure("recovery", recovery or math.ceil(misc.time() - crashed_at)) end
      judge.dismiss()
      return true, ("%d nodes, in-degree %d to %d"):format(#live, degrees.min, degrees.max), live
    end
    is_measured = true
    for _, indegree in ipairs(detail --[[@as table]]) do measure("indegree", indegree) end
    if p.fail > 0 then
      local survivors = judge.crash(live, p.fail, p.silent and p.watch + p.limit + OVERTIME or nil)
      crashed_at = misc.time()
      recovery = watch_recovery(p, survivors)
    end
    return property()
  end

  events.run(function()
    proof.announce()
    events.sleep(p.settle)
    proof.after_faults()
    proof.judge {
      what = "membership", rpc = rpc, limit = p.limit + p.watch,
      property = judge.counting_missing(property),
    }
  end)
end

return M
