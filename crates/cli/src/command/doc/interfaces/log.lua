---@meta

---@class splay.PROTOCOL.Callbacks
---@field apply (fun(command: any): any)? executes a command on a replica, and returns its result
---@field snapshot (fun(): any)? returns your state, so that the log can be compacted
---@field restore fun(state: any)? replaces your state

---@class splay.PROTOCOL.Log: splay.PROTOCOL.Running
---@field is_replica boolean whether this node keeps the log
local Log = {}

--- Waits until a command has been executed. Any node can call it, and the command takes effect at
--- most once. After a timeout, it may still do so.
---@param command any
---@param timeout number? in seconds
---@return boolean? ok
---@return any result or else "timeout", "stopped" or "apply failed"
function Log:submit(command, timeout) end

--- Returns whether this replica considers itself the leader.
---@return boolean
function Log:is_leader() end
