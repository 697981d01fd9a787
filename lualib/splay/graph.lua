--- Computes graph properties of an overlay: degrees, clustering, path lengths and connected
--- components. A graph with 10,000 nodes takes about a second to analyse.
---
--- ```lua
--- local g = graph.new { { 2, 3 }, { 3 }, { 4 }, {}, {} } -- node 1 knows 2 and 3, and so on
--- g.indegrees        --> { 0, 1, 2, 1, 0 }
--- g:degrees()        --> { 2, 2, 3, 1, 0 }
--- g:components()     --> { 4, 1 }
--- g:path_length()    --> 4 / 3, 2
--- ```
local core = require "splay.graph_core"

local M = {}

---@class splay.graph.Graph
---@field count integer number of nodes
---@field indegrees integer[] each node's in-degree, which is the number of other nodes that link to
--- it
local Graph = {}
Graph.__index = Graph

--- Builds a graph from each node's links. A link is the position of another node. If you pass
--- `list`, links can also use any format that `view.links` accepts. Holes, `false`, self-links,
--- duplicate links and links to nodes outside the list are ignored. A node with no entry in `links`
--- is still part of the graph, but has no outgoing links; use `without` to remove it.
---
--- `graph.new({ { job.nodes[2] }, {}, { job.nodes[2] } }, job.nodes).indegrees  --> { 0, 2, 0 }`
---
--- Errors: raises an error if a link is neither a position nor a node. The message identifies the
--- node that the link belongs to.
---@param links table[] one table of links per node
---@param list splay.Node[]? the nodes, in the same order as `links`
---@return splay.graph.Graph
function M.new(links, list)
  local packed, indegrees = core.pack(links, list)
  return setmetatable({ count = #indegrees, indegrees = indegrees, packed = packed }, Graph)
end

--- Returns the number of neighbours that each node has. Two nodes are neighbours if either one
--- links to the other.
---
--- `graph.new({ { 2 }, { 1 }, {} }):degrees()  --> { 1, 1, 0 }`
---@return integer[]
function Graph:degrees() return core.degrees(self.packed) end

--- Returns the average clustering coefficient over all nodes. A node's coefficient is the fraction
--- of pairs of its neighbours that are also neighbours of each other, or 0 if it has fewer than two
--- neighbours.
---
--- `graph.new({ { 2, 3 }, { 3 }, {} }):clustering()  --> 1`
---@return number
function Graph:clustering() return core.clustering(self.packed) end

--- Returns the mean shortest path length in hops, over all pairs of connected nodes. In graphs with
--- more than 100,000 nodes, only paths from 1,024 evenly spaced source nodes are measured, so the
--- mean is an estimate and the diameter is a lower bound. With more than 10,000 nodes, other
--- threads may run during the computation.
---
--- `graph.new({ { 2 }, { 3 }, {} }):path_length()  --> 4 / 3, 2`
---@return number mean NaN if no two nodes are connected
---@return integer longest the diameter
function Graph:path_length()
  local connected, sum, longest = 0, 0, 0
  for part = 0, math.huge do
    local part_pairs, part_sum, part_longest, has_more = core.paths(self.packed, part)
    connected, sum = connected + part_pairs, sum + part_sum
    longest = math.max(longest, part_longest)
    if not has_more then return sum / connected, longest end
    -- All parts together can exceed the slice. Outside a thread, the call has no effect.
    pcall(require("splay.events").yield)
  end
end

--- Returns the sizes of the connected components, largest first.
---
--- `graph.new({ { 2 }, {}, {} }):components()  --> { 2, 1 }`
---@return integer[]
function Graph:components() return core.components(self.packed) end

--- Returns a copy of the graph with the given nodes removed. The remaining nodes are renumbered to
--- close the gaps, and the new graph's `indegrees` is empty.
---
--- `graph.new({ { 2 }, { 3 }, {} }):without({ 2 }):components()  --> { 1, 1 }`
---@param positions integer[] positions of the nodes to remove
---@return splay.graph.Graph
function Graph:without(positions)
  local packed = core.without(self.packed, positions)
  local rest = { count = #core.degrees(packed), indegrees = {}, packed = packed }
  return setmetatable(rest, Graph)
end

-- Renumbers the live instances from 1, and drops the links to others.
local function among_live(found)
  local all, indices = {}, {}
  for position = 1, table.maxn(found) do
    if found[position] then
      all[#all + 1] = found[position]
      indices[position] = #all
    end
  end
  for _, links in ipairs(all) do
    for i, position in ipairs(links) do links[i] = indices[position] or false end
  end
  return all
end

--- Measures the overlay formed by a simulation's live instances and records the results with
--- `splay.measure`. It records one `indegree` sample per node, and these measures for the whole
--- graph: `deviation` (the standard deviation of the in-degrees), `clustering`, `path`, `diameter`,
--- and `outside`, which is the fraction of nodes outside the largest connected component. For each
--- percentage in `removed`, one `outside` sample is taken after removing that share of the nodes at
--- random. The sample's key is the percentage, so plot it with `x = "key"`. Links can be positions
--- in the job, or use any format that `view.links` accepts.
---
--- `view = { links = function() return {} end }`
--- `graph.record()  --> true`
---
--- Errors: `nil, "only in a simulation"` on other engines. If the call fails in an instance or
--- returns an invalid link, the reason identifies that instance.
---@async
---@param links string|any[]|nil the call that returns an instance's links; defaults to "view.links"
---@param removed number[]? percentages of the nodes to remove; defaults to `{ 0 }`
---@return true? ok
---@return string? reason
function M.record(links, removed)
  local measure, misc = require "splay.measure", require "splay.misc"
  local found, reason = core.look(links or "view.links")
  if not found or reason then return nil, reason end
  local all, positions = M.new(among_live(found)), {}
  for i = 1, all.count do
    positions[i] = i
    measure("indegree", all.indegrees[i])
  end
  measure("deviation", require("splay.stats").running(all.indegrees):deviation())
  local mean, longest = all:path_length()
  measure("clustering", all:clustering())
  if mean == mean then measure("path", mean) end
  measure("diameter", longest)
  for _, percent in ipairs(removed or { 0 }) do
    local gone = misc.random_pick(positions, math.floor(all.count * percent / 100))
    local parts = all:without(gone):components()
    measure("outside", 1 - (parts[1] or 0) / math.max(1, all.count - #gone), percent)
  end
  return true
end

return M
