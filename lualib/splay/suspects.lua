--- Remembers nodes that a protocol has dropped as silent, and reports those that answer again.
--- An overlay that forgets silent nodes stays split after a partition; this lets it merge.
---
--- ```lua
--- local view = {}
--- local suspect = suspects.watch(rpc, 1, function(node) view[#view + 1] = node end)
--- suspect(job.nodes[2])
--- ```
---
--- Since: 0.3
local events, nodes = require "splay.events", require "splay.nodes"

local M = {}

-- Bounds the memory and the time between two pings of a node. One returning node merges two parts.
local MAX_SUSPECTS = 32

--- Returns a function that adds a node to a list of suspects. While the list is not empty, a thread
--- pings one suspect after another. A suspect that answers leaves the list. The list keeps the 32
--- nodes that were added or pinged last.
---
--- ```lua
--- rpc.server(job.me.port)
--- local suspect = suspects.watch(rpc, 0.1, function(node) events.fire("back", node.port) end)
--- suspect(job.me)
--- events.wait("back", 5)  --> true, job.me.port
--- ```
---
--- Errors: raises an error if an argument has another type, also that of the returned function.
---@param rpc table the module with which the nodes serve calls
---@param period number seconds between two pings; a ping waits for at most 3 s
---@param recovered fun(node: splay.Node) runs in a new thread, with the node that has answered
---@return fun(node: splay.Node) suspect
function M.watch(rpc, period, recovered)
  if type(rpc) ~= "table" or type(period) ~= "number" or type(recovered) ~= "function" then
    error("bad argument to 'watch' (a module of calls, seconds and a function expected)", 2)
  end
  local list, probing = {}, false
  local function probe()
    while list[1] do
      events.sleep(period)
      local node = table.remove(list, 1)
      list[#list + 1] = node
      if rpc.ping(node, 3) then
        nodes.remove(list, node)
        events.thread(function() recovered(node) end)
      end
    end
    probing = false
  end
  return function(node)
    if type(node) ~= "table" and type(node) ~= "userdata" then
      error("bad argument #1 to 'suspect' (node expected)", 2)
    end
    nodes.remove(list, node)
    list[#list + 1] = node
    if #list > MAX_SUSPECTS then table.remove(list, 1) end
    if probing then return end
    probing = true
    events.thread(probe)
  end
end

return M
