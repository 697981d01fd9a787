-- Publishes a few large blocks over GossipSub, and records when each one reaches each node.
require "splay.base"
local groups, measure = require "splay.groups", require "splay.measure"
local p = require("splay.cli").parameters { size = 500000, blocks = 2, idontwant = false }

local channel = require("gossipsub").start {
  d = 8, d_low = 6, d_high = 12, idontwant = p.idontwant,
  deliver = function(block) measure("arrival", misc.time() - block.sent, block.number) end,
}

events.run(function()
  local publishers = groups.members("fast")
  events.sleep(10) -- wait for the meshes to form
  for number = 1, p.blocks do
    if publishers[number].position == job.position then
      channel:broadcast { number = number, sent = misc.time(), body = ("x"):rep(p.size) }
    end
    events.sleep(4)
  end
end)
