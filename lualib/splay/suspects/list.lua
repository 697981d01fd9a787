--- The list behind `suspects.watch` and a layer's `rpc.suspects`. It probes one suspect per period,
--- however long they have been silent, because protocols derive their recovery times from that.

local events, nodes = require "splay.events", require "splay.nodes"
local forget_suspect = require("splay.layer_core").forget_suspect

-- Bounds the memory, and the time between two probes of a node. One returning node is enough to
-- merge two parts of an overlay.
local MAX_SUSPECTS = 32

---@param probe fun(node: splay.Node): any waits, and returns a true value if the node responds
---@param period number seconds from the end of one probe to the start of the next
---@param recovered fun(node: splay.Node)
---@param start_thread fun(f: function)
---@return fun(node: splay.Node) suspect
return function(probe, period, recovered, start_thread)
  local queue, is_probing = {}, false

  local function keep_probing()
    while queue[1] do
      events.sleep(period)
      local node = table.remove(queue, 1)
      queue[#queue + 1] = node
      if probe(node) then
        nodes.remove(queue, node)
        start_thread(function() recovered(node) end)
      end
    end
    is_probing = false
  end

  return function(node)
    nodes.remove(queue, node)
    queue[#queue + 1] = node
    if #queue > MAX_SUSPECTS then forget_suspect(table.remove(queue, 1), queue) end
    if is_probing then return end
    is_probing = true
    start_thread(keep_probing)
  end
end
