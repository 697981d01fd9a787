-- What the programs of the grid share. The faults end after 40 units of time. The layer then has
-- until CALM to recover, and from then on it has to work as if nothing had happened.
require "splay.base"
local check, messages = require "splay.check", require "splay.messages"

local p = require("splay.cli").parameters {
  layer = "", unit = 1, latency = "1ms", bandwidth = "unlimited", bytes = 10, load = "one",
}

local M = { p = p, CALM = 80 * p.unit }

local ROUND_TRIPS = { ["1ms"] = 0.002, pairs = 0.26, regions = 0.33, ["500ms"] = 1, ["1.5s"] = 3 }
M.round_trip = ROUND_TRIPS[p.latency]

-- With 1,000 nodes, rounds grow with the unit too, or the slow networks would take too long.
function M.period(default) return job.total == 1000 and p.unit > 1 and default * p.unit or nil end

-- The links are either slow or lossy.
M.loss = (tonumber(p.bandwidth:match "^(%d+)%%$") or 0) / 100

-- Seconds that the slowest link needs for some bytes.
function M.transfer(bytes)
  return (p.bandwidth == "unlimited" or M.loss > 0) and 0 or bytes * 8 / 1e6
end

function M.at(seconds) events.sleep(job.started + seconds - misc.time()) end

-- With the load `few`, only some nodes take part. Node 1 is among them, and so are nodes that no
-- fault hits.
if p.load == "few" then
  M.members = { 1, 2, 4 }
  for position = 8, job.total, math.max(6, job.total / 10) do table.insert(M.members, position) end
end

function M.is_member()
  for _, position in ipairs(M.members or { job.position }) do
    if position == job.position then return true end
  end
end

-- The number of requests of this node in the calm phase. The writers are live by then.
function M.requests()
  local last = M.members and M.members[#M.members] or job.total
  if job.position == last then return p.load == "sustained" and (p.bytes > 1e5 and 3 or 20) or 1 end
  return p.load == "writers" and job.position >= last - 2 and (p.bytes > 1e5 and 1 or 3) or 0
end

-- The messages and bytes that a layer has sent.
function M.traffic(name)
  local counts, sum = messages.counts(), { messages = 0, bytes = 0 }
  local own = { counts[name .. ".urpc.call"], counts[name .. ".urpc.reply"] }
  for kind, count in pairs(counts) do
    if kind:sub(1, #name + 1) == name .. "." then own[#own + 1] = count end
  end
  for _, count in ipairs(own) do
    sum.messages, sum.bytes = sum.messages + count.sent, sum.bytes + count.bytes
  end
  return sum
end

-- Runs `work` in the calm phase, which takes `seconds`. Each node then shows the table of `report`,
-- with the traffic of that phase, and `judge` gets these tables and the set of their positions.
function M.run(layer, seconds, work, report, judge)
  local is_judged
  local function condition(nodes)
    if is_judged then return true end -- the nodes are exiting
    is_judged = true
    local reports, is_live = {}, {}
    for _, node in ipairs(nodes) do
      if not node.state then return false, "node " .. node.position .. " has no report" end
      if node.state.position then
        if not node.state.is_ready then return false, "node " .. node.position .. " isn't ready" end
        reports[#reports + 1], is_live[node.position] = node.state, true
      end
    end
    return judge(reports, is_live, seconds)
  end
  events.run(function()
    M.at(M.CALM)
    local before = layer and M.traffic(layer.name)
    if layer then events.thread(work) end
    events.sleep(seconds)
    local shown = layer and report() or {}
    if layer then
      local after = M.traffic(layer.name)
      shown.position, shown.is_ready = job.position, layer.is_ready
      shown.messages, shown.bytes = after.messages - before.messages, after.bytes - before.bytes
    end
    check.expose(function() return shown end)
    if job.position == job.total then check.converges("the grid", 0.01, condition) end
    events.sleep(0.1)
    os.exit(0)
  end)
end

function M.sum(reports, field)
  local sum = 0
  for _, report in ipairs(reports) do sum = sum + report[field] end
  return sum
end

-- Traffic may be this many times what the protocol's paper implies.
local COST_FACTOR = 3

function M.is_affordable(what, used, implied)
  return used <= COST_FACTOR * implied, ("%.1f times the expected %s"):format(used / implied, what)
end

return M
