-- A store of lists with snapshot isolation. Node 1 certifies transactions (the first committer
-- wins) and logs them. Every node replays that log, and runs its client's transactions against its
-- own, possibly stale, copy. `bug` breaks it:
--   forget  after a restart, the certifier doesn't remember which keys were written when
--   latest  a transaction reads the latest version instead of its snapshot
require "splay.base"
local rpc = require "splay.urpc"
local check, journal = require "splay.check", require "splay.journal"

local p = require("splay.cli").parameters { bug = "none", period = 0.3 }
local history = check.history("store", "append", { level = "snapshot-isolation" })
local certifier = job.nodes[1]
local log, versions = {}, {} -- the committed transactions, and each key's { number, element } pairs
local last_written, committed = {}, {} -- the certifier's commit numbers, by key and by transaction

local function apply(record)
  log[#log + 1] = record
  for _, step in ipairs(record.appends) do
    versions[step[2]] = versions[step[2]] or {}
    table.insert(versions[step[2]], { #log, step[3] })
  end
end

local function remember(record)
  for _, step in ipairs(record.appends) do last_written[step[2]] = #log end
end

local disk, records = assert(journal.open("commits"))
for _, record in ipairs(records) do
  apply(record)
  committed[record.id] = true
  if p.bug ~= "forget" then remember(record) end
end

-- Requests can be duplicated, so a transaction that has committed gets the same answer again.
local lock = events.lock()
function commit(snapshot, record)
  lock:lock()
  local is_new = not committed[record.id]
  for _, step in ipairs(record.appends) do
    is_new = is_new and (last_written[step[2]] or 0) <= snapshot
  end
  if is_new then
    assert(disk:append(record))
    apply(record)
    remember(record)
    committed[record.id] = true
  end
  lock:unlock()
  return committed[record.id] or false
end

function log_after(number) return { unpack(log, number + 1, math.min(#log, number + 8)) } end

local function read(key, snapshot, appends)
  local list = {}
  for _, version in ipairs(versions[key] or {}) do
    if version[1] <= snapshot then list[#list + 1] = version[2] end
  end
  for _, step in ipairs(appends) do
    if step[2] == key then list[#list + 1] = step[3] end
  end
  return list
end

local function transact(id)
  local steps, results, appends = {}, {}, {}
  for index = 1, math.random(2, 3) do
    local key = "k" .. math.floor(#log / 8) + math.random(3) -- moving on keeps the lists short
    steps[index] = math.random() < 0.4 and { "append", key, id .. "." .. index } or { "read", key }
  end
  local operation, snapshot = history:invoke("txn", unpack(steps)), #log
  for index, step in ipairs(steps) do
    if step[1] == "append" then
      appends[#appends + 1], results[index] = step, step
    else
      local list = read(step[2], p.bug == "latest" and #log or snapshot, appends)
      results[index] = { "read", step[2], list }
    end
    events.sleep(p.period * math.random() / 4)
  end
  if #appends == 0 then return operation:ok(unpack(results)) end
  local record = { id = id, appends = appends }
  local ok, answer = rpc.acall(certifier, { "commit", snapshot, record }, p.period)
  if not ok then
    operation:info()
  elseif answer[1] then
    operation:ok(unpack(results))
  else
    operation:fail()
  end
end

events.run(function()
  assert(rpc.server(job.me))
  events.thread(function()
    while job.position > 1 do
      events.sleep(p.period / 2)
      local ok, answer = rpc.acall(certifier, { "log_after", #log }, p.period)
      for _, record in ipairs(ok and answer[1] or {}) do apply(record) end
    end
  end)
  local name = math.random(2 ^ 30) * 64 + job.position -- another one after each restart
  for number = 1, math.huge do
    events.sleep(p.period * math.random())
    transact(name .. "." .. number)
  end
end)
