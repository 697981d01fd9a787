-- A log without failover: node 2 orders the commands, and the other replicas copy them.
local layer, nodes = require "splay.layer", require "splay.nodes"

local M = {}

function M.start(settings)
  local self = layer.new("single", settings, {
    replicas = 1, apply = layer.ignore, snapshot = layer.ignore, restore = layer.ignore,
  })
  local rpc = self:rpc(1)
  require("splay.check").assume_no("crash restart", "it keeps its state in memory")

  function self.on.copy(_, command) self.p.apply(command) end

  function rpc.serve.execute(command)
    for position = 1, self.p.replicas do
      if position ~= 2 then self.send(nodes.in_job(position), "copy", command) end
    end
    return self.p.apply(command)
  end

  function self:submit(command)
    local ok, results = rpc.acall(nodes.in_job(2), { "execute", command })
    return ok or nil, ok and results[1] or "timeout"
  end

  self:set_ready()
  return self
end

return M
