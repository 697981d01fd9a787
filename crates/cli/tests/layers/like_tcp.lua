-- The nodes form independent teams of one receiver and its `senders`. Each sender sends `count`
-- messages of `bytes`, one every `gap` seconds, either as a layer's messages or over its reliable
-- links. Each receiver prints their mean delay once it has them all.
require "splay.base"
local p = require("splay.cli").parameters {
  over = "layer", senders = 1, bytes = 1e5, count = 1, gap = 0.1, start = 16,
}

local self = require("splay.layer").new "load"
local transport = p.over == "links" and self:links() or self
local receiver = job.position - (job.position - 1) % (p.senders + 1)
local arrived, total = 0, 0

function self.on.hello() end

function self.on.data(_, sent_at)
  arrived, total = arrived + 1, total + misc.time() - sent_at
  if arrived == p.count * p.senders then print("delay " .. total / arrived) end
end

events.run(function()
  if job.position == receiver then return end
  -- TCP's handshake is over before the first message.
  events.sleep(p.start / 4)
  transport.send(job.nodes[receiver], "hello")
  local value = ("x"):rep(p.bytes)
  events.sleep(p.start * 3 / 4 + p.gap * math.random())
  for _ = 1, p.count do
    transport.send(job.nodes[receiver], "data", misc.time(), value)
    events.sleep(p.gap)
  end
end)
