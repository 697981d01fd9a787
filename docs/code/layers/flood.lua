-- Flooding over any membership layer: each node forwards new values to all its neighbours.
local layer, messages = require "splay.layer", require "splay.messages"
local M = {}

function M.start(settings)
  local self = layer.new("flood", settings, { over = "cyclon", deliver = layer.ignore })
  local overlay, seen, me = self:below("neighbours"), {}, messages.me()

  function self.on.gossip(_, id, origin, value)
    if seen[id] then return end
    seen[id] = true
    self.multicast(overlay:neighbours(), "gossip", id, origin, value)
    self.p.deliver(value, origin)
  end

  function self:broadcast(value) self.on.gossip(me, math.random(), me, value) end

  self:thread(function()
    if overlay:wait_ready() then self:set_ready() end
  end)
  return self
end

return M
