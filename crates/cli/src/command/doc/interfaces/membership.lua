---@meta

---@class splay.PROTOCOL.Callbacks
---@field up fun(node: splay.messages.Node)? called when a neighbour is added
---@field down fun(node: splay.messages.Node)? called when a neighbour is lost

---@class splay.PROTOCOL.Overlay: splay.PROTOCOL.Running
local Overlay = {}

--- Returns distinct random neighbours.
---@param k integer the most that it returns
---@return splay.messages.Node[]
function Overlay:sample(k) end

--- Returns all the neighbours in a new array.
---@return splay.messages.Node[]
function Overlay:neighbours() end
