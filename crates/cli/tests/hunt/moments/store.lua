-- A store on node 1. The bug: it acknowledges a value, and another thread writes it.
require "splay.base"
local rpc, journal = require "splay.urpc", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local disk, records = assert(journal.open("values"))
local values, history = {}, check.history("store", "map")
for _, record in ipairs(records) do values[record[1]] = record[2] end

function get(key) return true, values[key] end

function put(key, value)
  values[key] = value
  local function write() assert(disk:append { key, value }) end
  if p.bug then events.thread(write) else write() end
  return true
end

local function perform(name, ...)
  events.sleep(math.random())
  local operation = history:invoke(name, ...)
  local ok, value = rpc.call(job.nodes[1], { name, ... }, 1)
  if not ok then return operation:info() end
  if name == "get" then operation:ok(value) else operation:ok() end
end

events.run(function()
  assert(rpc.server(job.me))
  while job.position > 1 do
    local key = "k" .. math.random(1e9)
    perform("put", key, job.position)
    perform("get", key)
  end
end)
