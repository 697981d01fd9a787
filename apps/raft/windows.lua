-- The flow control of a Raft leader. A remote call holds a few kilobytes, so the leader sends a
-- follower a window of calls at a time. The window doubles while the follower lags, and halves when
-- a call is lost or has waited in a queue, so that only the network limits the throughput.
-- Scribe paces large values in the same way.
local misc, parallel = require "splay.misc", require "splay.parallel"

local M = {}

-- The time that a window may spend in queues, as a part of the layer's timeout. Heartbeats and
-- the calls of clients wait in the same queues.
local QUEUEING_FRACTION = 1 / 8

---@class raft.window
---@field size integer the number of calls that may be sent together
---@field send fun(requests: table[], has_more: boolean, call: fun(request: table): any) makes the
--- calls together, and waits for them. `call` returns nil if one has failed

---@param p table the settings of the layer
---@return raft.window
function M.new_window(p)
  local window, round_trip = { size = 1 }, math.huge -- the shortest so far
  function window.send(requests, has_more, call)
    local start, answered = misc.time(), 0
    if requests[2] then
      answered = misc.size(parallel.each(requests, function(one) return call(one) end, #requests))
    elseif call(requests[1]) then
      answered = 1
    end
    local seconds, allowed = misc.time() - start, QUEUEING_FRACTION * p.timeout
    if answered == #requests and seconds >= 0 then round_trip = math.min(round_trip, seconds) end
    if answered < #requests or seconds > round_trip + allowed then
      window.size = math.ceil(window.size / 2)
    elseif has_more and seconds < round_trip + allowed / 2 then
      window.size = 2 * window.size
    end
  end
  return window
end

--- Returns a function that gives the window of a server.
---@param p table the settings of the layer
---@return fun(server: integer): raft.window
function M.new(p)
  local windows = {}
  return function(server)
    windows[server] = windows[server] or M.new_window(p)
    return windows[server]
  end
end

return M
