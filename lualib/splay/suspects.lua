--- Keeps track of nodes that a protocol has dropped as unresponsive, and reports any that come
--- back. An overlay that simply forgets these nodes stays split after a partition heals. This
--- module lets the parts merge again.
---
--- ```lua
--- local view = {}
--- local suspect = suspects.watch(rpc, 1, function(node) view[#view + 1] = node end)
--- suspect(job.nodes[2])
--- ```
local events, new_list = require "splay.events", require "splay.suspects.list"

local M = {}

--- Returns a function that adds a node to a list of suspects. As long as the list isn't empty, a
--- thread pings the suspects in turn and removes any that respond. The list holds the 32 most
--- recently added or pinged nodes. To ping less and less often while nothing changes, use a layer's
--- `suspects` method instead.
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
  local function probe(node) return rpc.ping(node, 3) end
  local add = new_list(probe, period, recovered, events.thread)
  return function(node)
    if type(node) ~= "table" and type(node) ~= "userdata" then
      error("bad argument #1 to 'suspect' (node expected)", 2)
    end
    add(node)
  end
end

return M
