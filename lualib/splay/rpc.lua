--- Makes remote procedure calls over TCP, using one connection per call. Arguments and results can
--- be up to 256 MiB.

---@class splay.rpc
---@field l_o splay.log.Object the module's logger, set to level 3
local M, core = require "splay.rpc.calls"("rpc", { default_timeout = 60 })

--- Returns the number of calls made so far.
---
--- `rpc.stats()  --> e.g. 3`
---@return integer
M.stats = core.calls

--- Restricts remote callers to a single global. The restriction applies to
--- every transport. Calling `offer` again replaces the previous choice.
---
--- ```lua not run: it affects the whole program
--- function answer() return 42 end
--- rpc.offer("answer")
--- rpc.server(20114)
--- rpc.acall({ ip = "127.0.0.1", port = 20114 }, "answer")   --> true, { 42 }
--- rpc.acall({ ip = "127.0.0.1", port = 20114 }, "os.time")
---   --> false, "not available to remote callers: os.time"
--- ```
---@param name string name of the global to expose
M.offer = core.offer

--- Returns a summary of the module's activity.
---
--- `rpc.infos()  --> e.g. "Number of RPCs: 3"`
---@return string
function M.infos()
  return "Number of RPCs: " .. core.calls()
end

return M
