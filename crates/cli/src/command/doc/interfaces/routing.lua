---@meta

---@class splay.PROTOCOL.Callbacks
---@field keys_changed fun()? called when this node's keys, or their replicas, may have changed

---@class splay.PROTOCOL.Ring: splay.PROTOCOL.Running
---@field put fun(id: string, value: any): integer only in kademlia
---@field get fun(id: string): any only in kademlia
local Ring = {}

--- Finds the node that is responsible for a key. It waits until this node has joined.
---@param key string
---@return splay.messages.Node? node
---@return integer|string hops or the reason for a failure
function Ring:lookup(key) end

--- Finds the responsible node, followed by the nodes that would take over from it.
---@param key string
---@param k integer the most nodes that it returns
---@return splay.messages.Node[]? nodes
---@return string? reason
function Ring:replicas(key, k) end
