-- Spreads values by push gossip, as a layer's messages. Each node passes a new value to six others.
require "splay.base"
local events, measure, misc = require "splay.events", require "splay.measure", require "splay.misc"
local size = require("splay.cli").parameters({ size = 100000 }).size

local FANOUT, VALUES = 6, 10
local self = require("splay.layer").new "gossip"
---@type table<integer, boolean>
local seen = {}

---@param number integer
---@param published_at number
---@param value string
function self.on.value(_, number, published_at, value)
  if seen[number] then return end
  seen[number] = true
  measure("arrival", misc.time() - published_at)
  for _ = 1, FANOUT do
    self.send(job.nodes[math.random(job.total)], "value", number, published_at, value)
  end
end

---@async
events.run(function()
  for number = 1, job.position == 1 and VALUES or 0 do
    events.sleep(1)
    self.send(job.me, "value", number, misc.time(), ("x"):rep(size))
  end
end)
