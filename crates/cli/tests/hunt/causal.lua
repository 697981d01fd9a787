-- A store with causal+ consistency. Every node has a replica, applies other nodes' writes in causal
-- order, and settles conflicts by Lamport time. Clients move between replicas and carry a vector
-- clock, so a replica that is behind turns them away. `bug` breaks it:
--   order   a replica applies a write before the writes that it depends on
--   forget  a client's clock doesn't include what it has read
require "splay.base"
local rpc = require "splay.urpc"
local check, journal = require "splay.check", require "splay.journal"

local p = require("splay.cli").parameters { bug = "none", period = 0.3 }
local history = check.history("store", "map", { level = "causal" })
local total = #job.nodes
local logs, latest, time = {}, {}, 0 -- the applied writes by origin, and the winner for each key
local is_applied = {} -- by value
for origin = 1, total do logs[origin] = {} end

local function clock()
  local counts = {}
  for origin, log in ipairs(logs) do counts[origin] = #log end
  return counts
end

local function has_applied(counts)
  for origin, count in ipairs(counts) do
    if #logs[origin] < count then return false end
  end
  return true
end

local function is_older(a, b) return a.time < b.time or a.time == b.time and a.origin < b.origin end

local function apply(write)
  table.insert(logs[write.origin], write)
  is_applied[write.value] = true
  time = math.max(time, write.time)
  if not latest[write.key] or is_older(latest[write.key], write) then latest[write.key] = write end
end

local disk, records = assert(journal.open("writes"))
for _, write in ipairs(records) do apply(write) end

-- Threads take turns, because the journal may wait for the disk.
local lock = events.lock()
local function store(make_write)
  lock:lock()
  local write = make_write()
  if write then
    assert(disk:append(write))
    apply(write)
  end
  lock:unlock()
  return write
end

function replicate(write)
  store(function()
    local is_next = write.number == #logs[write.origin] + 1
    return is_next and (p.bug == "order" or has_applied(write.after)) and write
  end)
end

-- Each origin's next few writes, for a replica that has missed them.
function writes_after(counts)
  local missing = {}
  for origin, log in ipairs(logs) do
    for number = counts[origin] + 1, math.min(#log, counts[origin] + 6) do
      missing[#missing + 1] = log[number]
    end
  end
  table.sort(missing, is_older)
  return missing
end

-- A request can arrive again after a restart, and then mustn't overwrite newer values.
function put(counts, key, value)
  if not has_applied(counts) then return false end
  local write = store(function()
    local own = job.position
    local write = { key = key, value = value, origin = own, number = #logs[own] + 1 }
    write.time, write.after = time + 1, clock()
    return not is_applied[value] and write
  end)
  for position, node in ipairs(job.nodes) do
    if write and position ~= job.position then
      events.thread(function() rpc.acall(node, { "replicate", write }, p.period) end)
    end
  end
  return { clock = clock() }
end

function get(counts, key)
  return has_applied(counts) and { clock = clock(), value = latest[key] and latest[key].value }
end

-- The client's thread is its session. After a restart, it's a new client.
local function client()
  local name, counts = math.random(2 ^ 30) * 64 + job.position, {}
  for number = 1, math.huge do
    events.sleep(p.period * math.random())
    local key, is_write = "k" .. math.random(2), math.random() < 0.3
    local value = name .. "." .. number
    local call = is_write and { "put", counts, key, value } or { "get", counts, key }
    local operation = history:invoke(call[1], unpack(call, 3))
    local replica = job.nodes[math.random() < 0.8 and job.position or math.random(total)]
    local ok, results = rpc.acall(replica, call, p.period)
    if not ok or not results[1] then
      operation:info() -- a copy of a request that was turned away may still arrive
    else
      if is_write then operation:ok() else operation:ok(results[1].value) end
      if is_write or p.bug ~= "forget" then counts = results[1].clock end
    end
  end
end

events.run(function()
  assert(rpc.server(job.me))
  events.thread(client)
  while true do
    events.sleep(4 * p.period)
    local peer = job.nodes[math.random(total)]
    local ok, results = rpc.acall(peer, { "writes_after", clock() }, p.period)
    for _, write in ipairs(ok and results[1] or {}) do replicate(write) end
  end
end)
