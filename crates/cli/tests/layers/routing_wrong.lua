-- Kademlia with a planted bug.
local layer, messages = require "splay.layer", require "splay.messages"

local function start(settings)
  local self = layer.new("wrong", settings, { bug = "", keys_changed = layer.ignore })
  local bug, below, cache = self.p.bug, require("kademlia").start { refresh = 100 }, {}
  below:watch("keys_changed", function() return bug ~= "mute" and self.p.keys_changed() end)
  function self:replicas(key)
    local nodes = cache[key] or below:replicas(bug == "one" and "" or key, 3)
    if bug == "stale" then cache[key] = nodes end
    if bug == "order" then nodes[2], nodes[3] = nodes[3], nodes[2] end
    if bug == "twice" then nodes[3] = nodes[1] end
    return nodes
  end
  function self:lookup(key) return bug == "self" and messages.me() or self:replicas(key)[1], 7 end
  self:set_ready()
  return self
end

return { start = start }
