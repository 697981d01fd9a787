-- The origin sends a value to each node, `copies` times. The setting `bug` plants a mistake.
local layer, messages = require "splay.layer", require "splay.messages"
local M = {}

function M.start(settings)
  local self = layer.new("direct", settings, { bug = "", copies = 1, deliver = layer.ignore })
  local bug, me, seen = self.p.bug, messages.me(), {}

  function self.on.value(from, id, value)
    if seen[id] and bug ~= "twice" or bug == "deaf" and me.position == 3 then return end
    seen[id] = true
    if bug == "cut" then value.data = value.data:sub(1, 1400) end
    self.p.deliver(value, bug == "origin" and me or from)
  end

  function self:broadcast(value)
    local id = math.random()
    if bug == "waits" then events.sleep(0.1) end
    for _ = 1, self.p.copies do self.multicast(messages.nodes(job.total), "value", id, value) end
    if bug == "alias" then return self:after(0, function() self.p.deliver(value, me) end) end
    if bug ~= "selfless" then self.p.deliver(value, me) end
  end

  if bug ~= "unready" then self:set_ready() end
  return self
end

return M
