--- Makes connectionless remote procedure calls over UDP, with retransmission. Arguments and results
--- must be smaller than 8 kB.

---@class splay.urpc.settings: splay.rpc.settings
---@field retry_number integer number of retransmissions spread evenly over the timeout; default 2.
--- Additional retransmissions are sent shortly after the call starts. Set this to 0 to disable all
--- retransmission
---@field cleaning_after number how long a server remembers an unacknowledged call, in seconds;
--- default 120
---@field cleaning_interval number has no effect, because servers discard replies when they expire
---@field try_free boolean if true (the default), acknowledge large replies, and those of busy
--- servers, so that the servers can discard their copies
---@field detect_closed boolean if true, a call to a closed port on a live machine fails immediately
--- with "connection refused", as it does over TCP, which tells the caller that the instance has
--- crashed. If false (the default), the call is retransmitted until it times out, because the
--- server may just be starting late

---@class splay.urpc
---@field l_o splay.log.Object the module's logger, set to level 3
local M, core = require "splay.rpc.calls"("urpc", {
  default_timeout = 40,
  retry_number = 2,
  cleaning_after = 120,
  cleaning_interval = 5,
  try_free = true,
  detect_closed = false,
})

--- Returns the number of calls made so far.
---
--- `urpc.stats()  --> e.g. 3`
---@return integer
M.stats = core.calls

--- Returns a summary of the module's activity.
---
--- `urpc.infos()  --> e.g. "Number of URPCs: 3"`
---@return string
function M.infos()
  return "Number of URPCs: " .. core.calls()
end

--- Returns a unique key for identifying a call.
---
--- `#urpc.get_key()  --> 40`
---@return string
M.get_key = core.get_key

return M
