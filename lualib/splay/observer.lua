--- Shows a program all instances of a simulation at one instant. No message is sent, so the
--- observation does not affect the protocol.
---
--- ```lua
--- view = { "a", "b" }
--- observer.look "view"  --> { { "a", "b" } }
--- ```
---
--- Since: 0.2
local core = require "splay.observer_core"

local M = {}

--- Makes the same call in all live instances, and returns the answers by position. The call is
--- written as for `rpc.call`: the name of a global variable or function, or an array of the name
--- and the arguments. The function may not wait.
---
--- ```lua
--- function double(x) return 2 * x end
--- observer.look { "double", 21 }  --> { 42 }
--- ```
---
--- Errors: `nil, "only in a simulation"` in other engines. The answer of an instance whose function
--- fails is missing, and the second result is the first such error.
---@async
---@param call string|any[]
---@return table<integer, any>? answers
---@return string? reason
M.look = core.look

return M
