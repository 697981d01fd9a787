-- Spreads messages from random nodes, badly enough that many of them miss some nodes.
require "splay.base"
local cpu, measure = require "splay.cpu", require "splay.measure"
local messages = require "splay.messages"

local p = require("splay.cli").parameters { fanout = 2, kind = "" }
local known = {}

local function receive(message)
  if known[message.id] then return end
  known[message.id] = true
  measure("arrival", misc.time() - message.sent, message.id)
  events.thread(function()
    cpu.spend(0.002 * #p.kind * math.random())
    for _ = 1, p.fanout do
      events.sleep(0.5 * math.random())
      messages.broadcast(messages.nodes(1), "gossip", message)
    end
  end)
end

function messages.on.gossip(_, message) receive(message) end

events.run(function()
  while true do
    events.sleep(1 + 30 * math.random())
    receive { id = job.position .. "-" .. math.random(1e9), sent = misc.time() }
  end
end)
