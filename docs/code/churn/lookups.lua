-- Measures the lookups and the routing table of any routing layer.
require "splay.base"
local measure, messages = require "splay.measure", require "splay.messages"
local rpc = require "splay.urpc"
local p = require("splay.cli").parameters { protocol = "chord", interval = 60 }

local ring = require(p.protocol).start {}

function owns(key) return ring:lookup(key) == messages.me() end

-- A lookup succeeds if the node that it finds is alive, and agrees that it owns the key.
local function look_up()
  local key, start = tostring(math.random()), misc.time()
  local owner = ring:lookup(key)
  local latency = misc.time() - start
  local is_right = owner and rpc.call(owner, { "owns", key }, 30)
  measure("success", is_right and 1 or 0)
  if is_right then measure("latency", latency) end
end

local function count_stale_entries()
  local is_live, entries, stale = {}, ring:routing_table(), 0
  for _, node in ipairs(messages.nodes()) do is_live[node] = true end
  for _, node in ipairs(entries) do
    if not is_live[node] then stale = stale + 1 end
  end
  if #entries > 0 then measure("stale", stale / #entries) end
end

messages.every(p.interval, function()
  if not ring.is_ready then return end
  count_stale_entries()
  look_up()
end)

events.run(function() assert(rpc.server(job.me)) end)
