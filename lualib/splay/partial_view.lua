--- Stores a gossip protocol's partial view: a short list of nodes, each with an age and optional
--- data. A view occupies a single block of memory, which makes it several times faster than Lua
--- tables. Views can be sent in messages, but not in remote calls.
---
--- ```lua
--- local view = partial_view.new(20, { { ip = "192.0.2.1", port = 7 } })
--- view:grow_older()
--- tostring(view)  --> "view{192.0.2.1:7 age 1}"
--- ```
local base, core = require "splay.base_core", require "splay.partial_view_core"
local getmetatable, setmetatable = getmetatable, setmetatable

local M = {}

--- Creates a view that can hold `capacity` entries. It is initialized with as many of `nodes` as
--- fit, in order, each with age 0.
---
--- `#partial_view.new(2, job.nodes)  --> 2`
---
--- Errors: raises an error if the capacity exceeds 10,000.
---@param capacity integer
---@param nodes (splay.messages.Node|splay.Node)[]?
---@return splay.partial_view.View
M.new = core.new

-- The instances of a simulation have one module.
local common = base.common("splay.partial_view", function()
  local function refuse() error("cannot change the module splay.partial_view", 2) end
  return setmetatable({}, { __index = M, __newindex = refuse })
end)
return setmetatable({}, getmetatable(common))
