-- A store on node 1 under a YCSB workload. Each operation takes another time, and records its key.
require "splay.base"
local load, measure, rpc = require "splay.load", require "splay.measure", require "splay.urpc"
local p = require("splay.cli").parameters { workload = "a", loop = "closed", bug = "", level = "" }

local data, cache = {}, {}
function get(key) return data[key] end
function put(key, value) data[key] = p.bug == "truncates" and value:sub(1, -2) or value end

local function call(name, seconds, key, ...)
  measure(name, key)
  events.sleep(seconds)
  return rpc.call(job.nodes[1], { ... })
end

local function read(key, client)
  cache[client] = cache[client] or {}
  if p.bug == "caches" and cache[client][key] then return cache[client][key] end
  cache[client][key] = call("read", 0.01, key, "get", key)
  return cache[client][key]
end

local function update(key, value)
  assert(#value == 100)
  call("update", 0.02, key, "put", key, value)
  if p.bug == "times_out" and math.random(2) == 1 then return nil, "timeout" end
end

events.run(function()
  if job.position == 1 then return assert(rpc.server(job.me.port)) end
  load.ycsb {
    workload = p.workload, keys = { count = 50 },
    history = "store", level = p.level ~= "" and p.level or nil,
    clients = p.loop == "closed" and 5 or nil, rate = p.loop == "open" and 300 or nil,
    read = read, update = update,
    insert = function(key, value) return call("insert", 0.03, key, "put", key, value) end,
    scan = function(key, count)
      measure("length", count)
      return call("scan", 0.04, key, "get", key)
    end,
  }
end)
