-- A layer that uses each part of the mechanism.
local layer = require "splay.layer"
local M = {}

function M.start(settings)
  local self = layer.new("echo", settings, { word = "a", heard = layer.ignore })
  local rpc, links = self:rpc(1), self:links()
  function self.on.say(_, how) self.p.heard(self.name .. " " .. how) end
  function rpc.serve.word(_, ending) return self.p.word .. ending end
  function self:ask(node)
    self.send(node, "say", "datagram")
    links.send(node, "say", "link")
    return rpc.call(node, { "word", nil, "!" })
  end
  self.ping = rpc.ping
  self:every(1, function() assert(not self.is_stopped) end)
  self:periodic(1, function() end)
  self:thread(function() while true do events.sleep(1) end end)
  self:after(0.1, function() self:set_ready() end)
  return self
end

return M
