-- A replicated store whose reads and writes are atomic: H. Attiya, A. Bar-Noy and D. Dolev,
-- "Sharing Memory Robustly in Message-Passing Systems", JACM 1995, for several writers. `bug`
-- breaks it:
--   read    a read does not write back what it saw    clock   a write counts from its own copy
--   quorum  half of the nodes are enough              forget  copies are lost by a restart
require "splay.base"
local rpc = require "splay.urpc"
local check, journal = require "splay.check", require "splay.journal"

local p = require("splay.cli").parameters { bug = "none", period = 0.5 }
local total = #job.nodes
local origin = math.random(2 ^ 30) * 64 + job.position -- another one after each restart
local store = {} -- by key: { value, count, origin }
local disk, records = assert(journal.open("copies"))
for _, record in ipairs(records) do store[record.key] = record.copy end
local history = check.history("store", "map")

local nothing = { count = 0, origin = 0 }
local function newer(a, b)
  return a.count > b.count or a.count == b.count and a.origin > b.origin
end

function fetch(key) return store[key] or nothing end

function keep(key, copy)
  if newer(copy, fetch(key)) then
    store[key] = copy
    if p.bug ~= "forget" then assert(disk:append { key = key, copy = copy }) end
  end
  return true
end

-- The answers of a majority, or nil.
local function majority(call)
  local answers, missing = {}, total
  local needed = p.bug == "quorum" and math.ceil(total / 2) or math.floor(total / 2) + 1
  for _, node in ipairs(job.nodes) do
    events.thread(function()
      local ok, answer = rpc.acall(node, call, p.period)
      missing = missing - 1
      if ok then answers[#answers + 1] = answer[1] end
      events.fire(answers)
    end)
  end
  repeat events.wait(answers) until #answers >= needed or missing == 0
  return #answers >= needed and answers or nil
end

local function latest(key)
  local answers = majority { "fetch", key }
  if not answers then return nil end
  local best = nothing
  for _, copy in ipairs(answers) do if newer(copy, best) then best = copy end end
  return best
end

local function write(key, value)
  local operation = history:invoke("put", key, value)
  local last = p.bug == "clock" and fetch(key) or latest(key)
  local copy = last and { value = value, count = last.count + 1, origin = origin }
  if copy and majority { "keep", key, copy } then operation:ok() else operation:info() end
end

local function read(key)
  local operation = history:invoke("get", key)
  local copy = latest(key)
  if copy and (p.bug == "read" or majority { "keep", key, copy }) then
    operation:ok(copy.value)
  else
    operation:info()
  end
end

events.run(function()
  assert(rpc.server(job.me))
  local number = 0
  while true do
    events.sleep(p.period * math.random())
    number = number + 1
    local key = "key " .. math.floor(number / 8)
    if math.random() < 0.4 then write(key, origin .. "." .. number) else read(key) end
  end
end)
