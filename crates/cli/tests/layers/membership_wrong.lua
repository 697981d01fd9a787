-- Cyclon with a planted bug.
local layer, messages = require "splay.layer", require "splay.messages"

local function start(settings)
  local self = layer.new("wrong", settings, { bug = "", up = layer.ignore, down = layer.ignore })
  local bug, below = self.p.bug, require("cyclon").start {}
  function self:neighbours()
    local nodes = below:neighbours()
    if bug == "self" then table.insert(nodes, messages.me()) end
    if bug == "ring" then nodes = { messages.nodes()[job.position % job.total + 1] } end
    if bug == "pairs" then nodes = { messages.nodes()[job.total + 1 - job.position] } end
    return nodes
  end
  function self:sample(k)
    if bug == "fixed" then return { unpack(self:neighbours(), 1, k) } end
    return misc.random_pick(self:neighbours(), bug == "short" and 1 or k)
  end
  for _, callback in ipairs(bug == "mute" and {} or { "up", "down" }) do
    below:watch(callback, function() self:report_neighbours() end)
  end
  self:set_ready()
  return self
end

return { start = start }
