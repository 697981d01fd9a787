-- Measures the overlay at the time `from`: each node's in-degree, and the mean distance from some
-- nodes to all others.
require "splay.base"
local measure = require "splay.measure"
local p = require("splay.cli").parameters { protocol = "cyclon", from = 0 }
local overlay = require(p.protocol).start {}

function links()
  local positions = {}
  for i, node in ipairs(overlay:neighbours()) do positions[i] = node.position end
  return positions
end

local function mean_distance(graph, source)
  local distances, queue, sum = { [source] = 0 }, { source }, 0
  for _, node in ipairs(queue) do
    for _, other in ipairs(graph[node]) do
      if not distances[other] then
        distances[other], queue[#queue + 1] = distances[node] + 1, other
        sum = sum + distances[other]
      end
    end
  end
  return sum / (#queue - 1), #queue / job.total
end

events.run(function()
  if job.position > 1 then return end
  events.sleep(p.from + 1e-6)
  local graph, degrees = require("splay.observer").look "links", {}
  for _, targets in pairs(graph) do
    for _, other in ipairs(targets) do degrees[other] = (degrees[other] or 0) + 1 end
  end
  for position = 1, job.total do measure("indegree", degrees[position] or 0) end
  for _ = 1, 20 do
    local distance, reached = mean_distance(graph, math.random(job.total))
    measure("path", distance)
    measure("reached", reached)
  end
end)
