--- Keeps track of nodes that a protocol has dropped as unresponsive, and reports any that come
--- back. An overlay that simply forgets these nodes stays split after a partition heals. This
--- module lets the parts merge again.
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

--- Returns a function that adds a node to a list of suspects. As long as the list isn't empty, a
--- thread pings the suspects in turn and removes any that respond. The list holds the 32 most
--- recently added or pinged nodes.
---
--- ```lua
--- rpc.server(job.me.port)
--- local suspect = suspects.watch(rpc, 0.1, function(node) events.fire("back", node.port) end)
--- suspect(job.me)
--- events.wait("back", 5)  --> true, job.me.port
--- ```
---
--- Errors: raises an error if an argument has the wrong type, as does the returned function.
---@param rpc table the RPC module that the nodes use to serve calls
---@param period number seconds between pings; each ping times out after 3 s
---@param recovered fun(node: splay.Node) called in a new thread with the node that responded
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
