-- The test bench of the broadcast interface. The first node lets random nodes broadcast a batch of
-- values, and asks all nodes for their deliveries. docs/reference/layers.md defines the metrics.
require "splay.base"
local measure, messages = require "splay.measure", require "splay.messages"
local parallel, proof, rpc = require "splay.parallel", require "splay.proof", require "splay.urpc"
local judge, stats = require "bench.judge", require "splay.stats"

local M = {}

local POLL_SECONDS = 1
local TAIL_SECONDS = 3 -- after the last delivery, in which redundant copies still count
local HUNT_PERIOD = 4 -- seconds between two broadcasts of a node during the faults of a hunt
local MAX_MESSAGES = 1000 -- their identifiers fit into one call

-- Returns the reports by node, and the nodes that have answered.
local function ask(nodes, ids)
  local answers, reports, live = judge.ask(nodes, { "bench.report", ids }), {}, {}
  for i, node in ipairs(nodes) do
    if answers[i] then reports[node], live[#live + 1] = answers[i], node end
  end
  return reports, live
end

-- Returns the identifiers of the values, and the origin of each.
local function post(p, nodes)
  local senders, ids, origins = p.senders > 0 and misc.random_pick(nodes, p.senders), {}, {}
  parallel.times(p.messages, function(i)
    events.sleep((i - 1) / p.rate)
    local origin = misc.random_pick(senders or nodes)
    local id = judge.call(origin, { "bench.post", ("%d %.6f"):format(i, misc.time()) })
    if id then ids[#ids + 1], origins[id] = id, origin end
  end)
  return ids, origins
end

local function await_deliveries(p, nodes, ids)
  local fewest, deadline = math.huge, math.huge
  while #nodes > 0 and misc.time() < deadline do
    events.sleep(POLL_SECONDS)
    local reports, live = ask(nodes, ids)
    local missing = 0
    nodes = {}
    for _, node in ipairs(live) do
      local lacks = #ids - misc.size(reports[node].delays)
      if lacks > 0 then nodes[#nodes + 1], missing = node, missing + lacks end
    end
    if missing < fewest then fewest, deadline = missing, misc.time() + p.patience end
  end
end

-- Runs one batch, passes its samples to `record`, and returns the verdict.
local function run_batch(p, nodes, record)
  local before, members = ask(nodes, {})
  local ids, origins = post(p, members)
  if #ids == 0 then return false, "no call of `broadcast` returns" end
  await_deliveries(p, members, ids)
  events.sleep(TAIL_SECONDS)
  local reports, live = ask(members, ids)
  local delay, deliveries, copies, bytes, deaf_origin = stats.running(), 0, 0, 0, nil
  for _, id in ipairs(ids) do
    local reached = 0
    for _, node in ipairs(live) do
      local seconds = reports[node].delays[id]
      if seconds then reached = reached + 1 end
      if seconds and node ~= origins[id] then
        copies = copies + 1
        delay:add(seconds)
        record("delay", seconds)
      elseif not seconds and node == origins[id] then
        deaf_origin = node
      end
    end
    deliveries = deliveries + reached
    record("reliability", reached / #live)
  end
  for _, node in ipairs(live) do -- a restart resets the counters
    bytes = bytes + math.max(reports[node].bytes - before[node].bytes, 0)
  end
  local reliability = deliveries / (#ids * #live)
  local text = ("%d nodes, %d messages, reliability %.1f %%"):format(#live, #ids, 100 * reliability)
  if copies > 0 then
    local redundancy = bytes / (copies * p.size) - 1
    record("redundancy", redundancy)
    text = text .. (", delay %.0f ms, redundancy %.2f"):format(1000 * delay.mean, redundancy)
  end
  if deaf_origin and p.reliability > 0 then
    return false, ("node %d does not deliver its own broadcast"):format(deaf_origin.position)
  elseif reliability < p.reliability then
    return false, ("reliability below %g %%: %s"):format(100 * p.reliability, text)
  end
  return true, text
end

-- Only the first batch gives samples: those of a batch that passes would hide the losses.
local function new_property(p)
  local measured -- the verdict on that batch
  return function()
    local reports, live = ask(messages.nodes(), {})
    for _, node in ipairs(live) do
      if not reports[node].is_ready then
        return false, ("node %d is not ready"):format(node.position)
      end
    end
    if measured then
      local ok, text = run_batch(p, live, function() end)
      return ok, ok and ("%s on a retry. The measured batch: %s"):format(text, measured) or text
    end
    events.sleep(p.settle)
    await_deliveries(p, live, (post(p, live))) -- opens connections and builds trees
    events.sleep(TAIL_SECONDS)
    local ok, text = run_batch(p, judge.crash(live, p.fail), measure)
    measured = text
    return ok, text
  end
end

--- Runs the bench as the program.
---@param default_protocol string the module to test, unless the parameter `protocol` names another
function M.run(default_protocol)
  local p = require("splay.cli").parameters {
    protocol = default_protocol, over = "", messages = 10, rate = 5, senders = 0, size = 2000,
    fail = 0, reliability = 0.99, settle = 5, patience = 5, limit = 60 + job.total / 10,
  }
  assert(job.list_type ~= "random", "the bench needs a head list of all nodes")
  assert(p.messages >= 1 and p.messages <= MAX_MESSAGES, "`messages` must be from 1 to 1000")
  assert(p.rate > 0 and p.size >= 1, "`rate` and `size` must be above 0")
  assert(p.fail >= 0 and p.fail < 1, "`fail` must be a fraction below 1")
  bench = require "bench.broadcast_node"(p)
  events.run(function()
    assert(rpc.server(job.me.port))
    proof.announce()
    local stop = messages.every(HUNT_PERIOD, bench.post)
    proof.after_faults()
    stop()
    local property, limit = judge.counting_missing(new_property(p)), p.limit + judge.SILENT_SECONDS
    proof.judge { what = "broadcast", rpc = rpc, limit = limit, property = property }
  end)
end

return M
