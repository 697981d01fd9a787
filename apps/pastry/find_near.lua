-- Finds the near node through which a node of pastry.lua joins, in place of IP multicast.
local misc, parallel = require "splay.misc", require "splay.parallel"

-- Goes from a node to the nearest of its landmarks, until none is nearer.
return function(rpc, node)
  local N, me, measured = rpc.serve, rpc.serve.me, {}
  local function measure(other)
    measured[other.id] = measured[other.id] or other.id ~= me.id and N.distance(other) or math.huge
  end
  repeat
    local from = node
    local nodes = misc.merge({ from }, rpc.call(from, "landmarks") or nil)
    if #nodes > 1 then parallel.each(nodes, measure) end
    for i = 2, #nodes do
      if measured[nodes[i].id] < measured[node.id] then node = nodes[i] end
    end
  until node == from
  return node
end
