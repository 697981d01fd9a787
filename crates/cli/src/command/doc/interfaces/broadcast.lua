---@meta

---@class splay.PROTOCOL.Callbacks
---@field deliver fun(value: any, origin: splay.messages.Node)? called at most once per broadcast

---@class splay.PROTOCOL.Channel: splay.PROTOCOL.Running
---@field join fun(self: splay.PROTOCOL.Channel, topic: string) only in gossipsub
---@field leave fun(self: splay.PROTOCOL.Channel, topic: string) only in gossipsub
---@field publish fun(self: splay.PROTOCOL.Channel, topic: string, value: any) only in gossipsub
local Channel = {}

--- Sends a copy of a value to every node, including this one, without waiting.
---@param value any
function Channel:broadcast(value) end
