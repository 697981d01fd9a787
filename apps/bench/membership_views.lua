-- Checks the views of all live nodes, for the membership bench and the demonstrations.
local messages, stats = require "splay.messages", require "splay.stats"

local function count_reached(first, links)
  local reached, is_reached = { first }, { [first] = true }
  for _, node in ipairs(reached) do -- grows meanwhile
    for _, other in ipairs(links[node]) do
      if not is_reached[other] then is_reached[other], reached[#reached + 1] = true, other end
    end
  end
  return #reached
end

-- `limits` has the fewest `entries` of a view, the highest `indegree`, and whether the walk from
-- the first node `is_directed`. Returns the statistics of the in-degrees and their array, or nil
-- and a reason.
return function(alive, views, limits)
  local place, indegrees, links = {}, {}, {}
  for i, node in ipairs(alive) do place[messages.node(node)], indegrees[i], links[i] = i, 0, {} end
  for i, node in ipairs(alive) do
    local own, view, seen = messages.node(node), views[i] or {}, { [i] = true }
    if #view < limits.entries then return nil, own .. " has a short view" end
    for _, entry in ipairs(view) do
      local other = place[messages.node(entry)]
      if not other then return nil, own .. " knows a dead node, " .. messages.node(entry) end
      if seen[other] then return nil, own .. " has a wrong view: itself, or a node twice" end
      seen[other], indegrees[other] = true, indegrees[other] + 1
      table.insert(links[i], other)
      if not limits.is_directed then table.insert(links[other], i) end
    end
  end
  local reached, degrees = count_reached(1, links), stats.running(indegrees)
  if reached < #alive then
    return nil, ("the overlay is split: %d of %d nodes reached"):format(reached, #alive)
  end
  if degrees.max > limits.indegree then return nil, "a node is in " .. degrees.max .. " views" end
  return degrees, indegrees
end
