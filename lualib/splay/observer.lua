--- Lets a program inspect every instance in a simulation at the same instant. No messages are sent,
--- so observing doesn't affect the protocol.
---
--- ```lua
--- view = { "a", "b" }
--- observer.look "view"  --> { { "a", "b" } }
--- ```
local core = require "splay.observer_core"

local M = {}

--- Makes the same call in every live instance and returns the results, indexed by position. The
--- call takes the same form as in `rpc.call`: either the name of a global variable or function, or
--- an array containing the name followed by the arguments. The function being called must not wait.
---
--- ```lua
--- function double(x) return 2 * x end
--- observer.look { "double", 21 }  --> { 42 }
--- ```
---
--- Errors: `nil, "only in a simulation"` on other engines. If the function fails in an instance,
--- that instance is left out of `answers`, and the first error is returned as the second result.
---@async
---@param call string|any[]
---@return table<integer, any>? answers
---@return string? reason
M.look = core.look

return M
