-- A membership layer, while writers send values to their neighbours over the same links.
local grid, messages = require "conditions", require "splay.messages"
local check_views = require "bench.membership_views"
local p, sum, is_affordable = grid.p, grid.sum, grid.is_affordable

-- Each round has an exchange; in HyParView, five heartbeats and a shuffle of seven messages.
local MESSAGES_PER_ROUND = p.layer == "hyparview" and 12 or 2

local settings = { members = grid.members, period = grid.period(1) }
local overlay = grid.is_member() and require(p.layer).start(settings)
local downs, links = 0, messages.reliable()
function links.on.value() end
function links.broken() end

local function work()
  overlay:watch("down", function() downs = downs + 1 end)
  for _ = 1, grid.requests() do
    links.broadcast(overlay:neighbours(), "value", ("x"):rep(p.bytes))
    events.sleep(1)
  end
end

local function report() return { view = overlay:neighbours(), downs = downs } end

local function judge(reports, _, seconds)
  local live, views = {}, {}
  for i, node in ipairs(reports) do
    live[i], views[i] = require("splay.nodes").in_job(node.position), node.view
  end
  local degrees, reason = check_views(live, views, { entries = 1, indegree = math.huge })
  if not degrees then return false, reason end
  if p.layer == "hyparview" and sum(reports, "downs") > 0 then
    return false, sum(reports, "downs") .. " healthy neighbours were reported down"
  end
  local rounds = #live * seconds / (settings.period or 1)
  return is_affordable("messages", sum(reports, "messages"), MESSAGES_PER_ROUND * rounds)
end

grid.run(overlay, 15 * p.unit + grid.transfer(10 * p.bytes), work, report, judge)
