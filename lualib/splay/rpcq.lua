--- Makes remote procedure calls over persistent TCP connections. Concurrent calls to the same peer
--- are multiplexed over a single connection.

---@class splay.rpcq.settings: splay.rpc.settings
---@field window_size number maximum number of outstanding calls per connection; no limit by
--- default
---@field reconnect_interval number maximum time between connection attempts, in seconds; default 5
---@field clean_timeout number how long a connection can be idle before it is closed, in seconds;
--- default 60

---@class splay.rpcq
---@field l_o splay.log.Object the module's logger, set to level 3
local M, core = require "splay.rpc.calls"("rpcq", {
  default_timeout = 60,
  clean_timeout = 60,
  window_size = math.huge,
  reconnect_interval = 5,
})

--- Returns the module's activity counters.
---
--- `rpcq.stats()  --> e.g. 3, 1, 1, 1, 0, 0`
---@return integer rpcs number of calls made
---@return integer known_peers number of peers that the module is tracking
---@return integer connected number of open connections
---@return integer connects number of connections opened so far
---@return integer cleaned number of connections closed because they were idle
---@return integer lru_cleaned number of connections closed to make room for others
M.stats = core.stats

--- Returns a three-line summary of the module's activity.
---
--- `rpcq.infos():match("^Number of RPCQs")  --> "Number of RPCQs"`
---@return string
function M.infos()
  return ("Number of RPCQs: %d\nKnown peers: %d connected: %d\nConnects: %d cleaned: %d LRU: %d")
    :format(core.stats())
end

return M
