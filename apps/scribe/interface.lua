-- Gives a node of scribe.lua the broadcast interface: one group, whose members are the nodes with
-- a callback `deliver`.
local benc, events = require "splay.benc", require "splay.events"
local layer, messages = require "splay.layer", require "splay.messages"

local MAX_BYTES = 2 ^ 20 -- a node keeps a copy for each child until that has arrived

return function(self, N)
  local p, all = self.p, N.group("all nodes of " .. self.name)

  local function deliver(message)
    if not self.is_stopped then p.deliver(message.value, messages.node(message.origin)) end
  end

  local function receive(text)
    local message = benc.decode(text)
    if messages.node(message.origin) ~= messages.me() then deliver(message) end
  end

  function self:broadcast(value)
    local origin = messages.me()
    local ok, text = pcall(benc.encode, { origin = origin, value = value })
    if not (ok and text) or #text > MAX_BYTES then
      error("scribe cannot broadcast this value: " .. (ok and "more than 1 MiB" or text), 2)
    end
    self:thread(function()
      if not self:wait_ready() then return end
      deliver(benc.decode(text))
      N.multicast(all, text)
    end)
  end

  local watch, has_joined = self.watch, false

  function self:watch(callback, f)
    watch(self, callback, f)
    if has_joined and callback == "deliver" then N.join(all, receive) end
  end

  -- Members find a new root with their next renewal.
  function self.start_broadcasts()
    has_joined = true
    if p.deliver ~= layer.ignore then
      N.join(all, receive)
      events.wait(self.name .. all) -- each dead parent on the way costs a timeout
      events.sleep(2 * p.renewal)
    end
    self:set_ready()
  end

  local function parent()
    return N.parent(p.deliver ~= layer.ignore and all or N.group "group 1")
  end

  self.node, self.view = N, { parent = parent }
  return self
end
