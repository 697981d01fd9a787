-- Sends the parts of a large value no faster than the network carries them. Sent all at once, they
-- would overflow its queues, and healthy children would be dropped as silent.
local events, windows = require "splay.events", require "raft.windows"

local MAX_PARTS = 600 -- about 4 MB; a node that lags further counts as failed
local MAX_RECEIVERS = 16 -- at a time; a node can have a hundred children on one uplink

---@param self splay.layer.Layer
---@param rpc splay.layer.Calls
return function(self, rpc)
  local queues, receivers = {}, nil
  local waiting = {} -- by the identifier of a node: the requests for it

  --- Makes the calls of a queue, and removes them. After a failure, the rest stays in the queue.
  ---@async
  ---@param node splay.Node
  ---@param queue table[]
  ---@return boolean is_empty
  function queues.drain(node, queue)
    local window, has_failed = windows.new_window(self.p), false
    receivers = receivers or events.semaphore(MAX_RECEIVERS)
    while queue[1] do
      receivers:lock()
      local requests = { unpack(queue, 1, math.min(#queue, window.size)) }
      window.send(requests, #queue > #requests, function(request)
        local ok = rpc.acall(node, request, self.p.timeout)
        has_failed = has_failed or not ok
        return ok or nil
      end)
      receivers:unlock()
      if has_failed then return false end
      for _ = 1, #requests do table.remove(queue, 1) end
      if queue[1] then events.yield() end -- so that a waiting receiver gets the next turn
    end
    return true
  end

  --- Adds a call to the queue of a node, without waiting.
  ---@param node table
  ---@param request table
  ---@param on_failure function
  function queues.add(node, request, on_failure)
    local queue = waiting[node.id]
    if queue and #queue >= MAX_PARTS then
      self:warn "a child is over 4 MB behind, and misses values; broadcast large values less often"
      return on_failure()
    end
    if queue then return table.insert(queue, request) end
    waiting[node.id] = { request }
    self:thread(function()
      local is_empty = queues.drain(node, waiting[node.id])
      waiting[node.id] = nil
      if not is_empty then on_failure() end
    end)
  end

  return queues
end
