-- A correct primary-backup store with one check, parts of which can be disabled. Node 1 is the
-- primary, and the others poll it. `kind` chooses the check, and `declarer` the only node to
-- declare it. Only the first `members` nodes ever join.
require "splay.base"
local check, rpc = require "splay.check", require "splay.urpc"
local p = require("splay.cli").parameters { kind = "", reads = true, members = 99, declarer = 0 }
local items, is_joined, has_read = {}, false, false
local history, updates, reached

---@param item string
function write(item)
  items[#items + 1] = item
  return true
end

function read()
  if not p.reads then events.wait "never" end
  return items
end

-- Reading `is_joined` ties these conditions to the node that declares them.
---@param nodes table[]
---@param slack integer how far a backup may lag
local function follow_primary(nodes, slack)
  for _, node in ipairs(nodes) do
    local lag = is_joined and node.state and nodes[1].state.count - node.state.count or 0
    if lag < 0 or lag > slack then return false end
  end
  return true
end

local function is_complete() return #items == 3 * (p.declarer > 0 and 1 or job.total) end

local declare = {}
function declare.always() check.always("it", function() return #items <= 3 * job.total end) end
function declare.eventually() check.eventually("it", function() return has_read end, 15) end
function declare.global()
  check.global("it", function(nodes) return follow_primary(nodes, math.huge) end)
end
function declare.goal()
  check.converges("it", 10, function(nodes) return follow_primary(nodes, 0) end)
end
function declare.converges() check.converges("it", 10, "items") end
function declare.set() updates = check.set("it", 5, "items") end
function declare.counter() updates = check.counter("it", 5, "count") end
function declare.history() history = check.history("it", "set") end
function declare.reachable() reached = check.reachable "it" end
function declare.verdict()
  local settings = { what = "it", property = is_complete, limit = 10, stay = true }
  settings.position = math.max(p.declarer, 1)
  events.thread(function() require("splay.proof").judge(settings) end)
end

local function refresh()
  local operation = history and history:invoke "read"
  local latest = rpc.call(job.nodes[1], "read", 0.5)
  if not latest then return end
  if operation then operation:ok(latest) end
  if job.position > 1 then items = latest end
  has_read = true
  if reached and is_complete() then reached() end
  print "read"
end

---@param item string
local function add(item)
  local operation = history and history:invoke("add", item)
    or updates and updates:add(p.kind == "set" and item or 1)
  assert(rpc.call(job.nodes[1], { "write", item }, 1))
  if operation then operation:ok() end
  print "wrote"
end

events.run(function()
  assert(rpc.server(job.me))
  if job.position > p.members then return end
  local is_client = p.declarer == 0 or p.declarer == job.position
  check.expose(function() return { items = items, count = #items } end)
  if is_client then declare[p.kind]() end
  for round = 1, math.huge do
    events.sleep(0.5 + math.random() / 2)
    is_joined = true
    refresh()
    -- A client reads before it writes, except that a history also records blind writes.
    if is_client and round <= 3 and (has_read or history) then add(job.position .. ":" .. round) end
  end
end)
