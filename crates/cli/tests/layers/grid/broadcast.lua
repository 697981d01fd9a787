-- A broadcast layer. Small values flow during the faults, and those of the calm phase have to reach
-- every member.
local check, grid = require "splay.check", require "conditions"
local p, sum, is_affordable = grid.p, grid.sum, grid.is_affordable

-- A rumor has to fit into a datagram. Scribe sends datagrams too, whose bytes aren't shared.
if p.layer == "rumor" or p.layer == "scribe" and job.total == 1000 then
  p.bytes = math.min(p.bytes, 10000)
end

-- The copies of a value that a node sends, and the bytes of its control messages in a second.
local COPIES = ({ plumtree = 1, scribe = 1, gossipsub = 6, rumor = 12 })[p.layer]
local CONTROL_BYTES = ({ plumtree = 0, scribe = 0, gossipsub = 100, rumor = 150 })[p.layer]
-- The copies that leave the nodes on the longest path.
local is_wide = p.layer == "scribe" and job.total == 1000 and not grid.members
local FANOUT = is_wide and 100 or p.layer == "scribe" and math.min(job.total, 60) or 8 * COPIES
local HEADER_BYTES = p.layer == "plumtree" and 400 or p.layer == "scribe" and 900 or 200

-- Scribe's busiest nodes have up to 100 children, and the load must not exceed their links.
local sent_bytes = is_wide and FANOUT * (p.bytes + HEADER_BYTES) or COPIES * p.bytes
local PAUSE = 0.5 + grid.transfer(2 * sent_bytes)
local MAX_VALUES = is_wide and PAUSE > 10 and 3 or 20

local has_topic = p.layer == "gossipsub" and grid.members
local members = not has_topic and grid.members or nil
local spread_seconds = 10 * grid.round_trip + grid.transfer(FANOUT * p.bytes)

local function start()
  if p.layer == "scribe" then
    return require("scribe").start {
      members = members, period = grid.period(0.5), renewal = grid.period(1),
    }
  end
  local is_tree = p.layer == "plumtree"
  local over = require(is_tree and "hyparview" or "cyclon").start {
    members = members, period = grid.period(1),
  }
  if p.layer == "gossipsub" then
    return require("gossipsub").start {
      over = over, heartbeat = math.max(1, grid.round_trip), topic = has_topic and
        not grid.is_member() and "other" or "all",
      history = 5 + (p.bytes > 1e5 and grid.transfer(FANOUT * p.bytes) or 0),
      wants = p.bytes > 1e5 and 3 or 0,
    }
  end
  return require(p.layer).start { over = over }
end

local channel = (has_topic or grid.is_member()) and start()
local seen, received, sent = {}, 0, 0

if grid.is_member() then
  channel:watch("deliver", function(value)
    if seen[value.id] then check.unreachable("no duplicate", value.id) end
    seen[value.id] = true
    if value.data and #value.data == p.bytes then received = received + 1 end
  end)
end

local function broadcast(data)
  channel:broadcast { id = job.position .. " " .. misc.time(), data = data }
end

events.thread(function()
  while grid.requests() > 0 and misc.time() < job.started + grid.CALM - 25 * p.unit do
    events.sleep(10 * p.unit)
    broadcast()
  end
end)

local function work()
  for _ = 1, math.min(grid.requests(), MAX_VALUES) do
    sent = sent + 1
    broadcast(("x"):rep(p.bytes))
    events.sleep(PAUSE)
  end
end

local function report() return { sent = sent, received = received } end

local function judge(reports, _, seconds)
  local values, deliveries = sum(reports, "sent"), sum(reports, "received")
  local needed = (p.layer == "rumor" and 0.99 or 1) * values * #reports
  if values == 0 or deliveries < needed then
    return false, ("%d of %d deliveries"):format(deliveries, values * #reports)
  end
  local implied = deliveries * COPIES * (p.bytes + HEADER_BYTES)
  return is_affordable("bytes", sum(reports, "bytes"), implied + CONTROL_BYTES * #reports * seconds)
end

local seconds = 15 * p.unit + 5 * spread_seconds + (p.bytes > 1e5 and 200 * grid.round_trip or 0)
if is_wide and p.load == "sustained" then seconds = math.max(seconds, 5 + MAX_VALUES * PAUSE) end
-- Among unequal nodes, a slow one can have most of the others as its children.
if p.layer == "scribe" and p.bandwidth == "home" and p.load == "sustained" and p.bytes <= 1e5 then
  seconds = math.max(seconds, 5 + MAX_VALUES * grid.transfer(FANOUT * p.bytes))
end
-- At 10% loss, a megabyte takes about 300 round trips. Three writers' values cross two hops.
if p.layer == "scribe" and grid.loss > 0.05 and p.bytes > 1e5 then
  seconds = seconds + 4 * 300 * grid.round_trip
end
grid.run(grid.is_member() and channel, seconds, work, report, judge)
