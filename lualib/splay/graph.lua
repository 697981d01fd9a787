--- Computes properties of overlays: degrees, clustering, path lengths, connected parts. Graphs with
--- 10,000 nodes take about a second.
---
--- ```lua
--- local g = graph.new { { 2, 3 }, { 3 }, { 4 }, {}, {} } -- node 1 knows 2 and 3, and so on
--- g.indegrees        --> { 0, 1, 2, 1, 0 }
--- g:degrees()        --> { 2, 2, 3, 1, 0 }
--- g:components()     --> { 4, 1 }
--- g:path_length()    --> 4 / 3, 2
--- ```
---
--- Since: 0.2
local core = require "splay.graph_core"

local M = {}

---@class splay.graph.Graph
---@field count integer number of nodes
---@field indegrees integer[] for each node, how many others know it
local Graph = {}
Graph.__index = Graph

--- Makes a graph from the links of each node. A link is the position of another node. With `list`,
--- links can have every form of `view.links`. Gaps, `false`, links of a node to itself, repeated
--- links and links to nodes outside the list do not count. A node without an entry in `links` has
--- no links; `without` removes it.
---
--- `graph.new({ { job.nodes[2] }, {}, { job.nodes[2] } }, job.nodes).indegrees  --> { 0, 2, 0 }`
---
--- Errors: raises an error that names the node, if one of its links is neither a position nor a
--- node.
---@param links table[] for each node the table of its links
---@param list splay.Node[]? the nodes, in the order of `links`
---@return splay.graph.Graph
function M.new(links, list)
  local packed, indegrees = core.pack(links, list)
  return setmetatable({ count = #indegrees, indegrees = indegrees, packed = packed }, Graph)
end

--- Returns for each node the number of its neighbours. Two nodes are neighbours if one knows the
--- other.
---
--- `graph.new({ { 2 }, { 1 }, {} }):degrees()  --> { 1, 1, 0 }`
---@return integer[]
function Graph:degrees() return core.degrees(self.packed) end

--- Returns the clustering coefficient: the fraction of pairs of a node's neighbours that are
--- neighbours too, as the mean over all nodes. A node with fewer than two neighbours counts as 0.
---
--- `graph.new({ { 2, 3 }, { 3 }, {} }):clustering()  --> 1`
---@return number
function Graph:clustering() return core.clustering(self.packed) end

--- Returns the mean number of links on the shortest path between two nodes, over all pairs with a
--- path. Beyond 100,000 nodes, the paths begin at 1,024 evenly spaced nodes: the mean is then an
--- estimate, and the diameter a lower bound. Beyond 10,000 nodes, other threads can run meanwhile.
---
--- `graph.new({ { 2 }, { 3 }, {} }):path_length()  --> 4 / 3, 2`
---@return number mean not a number if no two nodes are connected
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

--- Returns the sizes of the connected parts, the largest first.
---
--- `graph.new({ { 2 }, {}, {} }):components()  --> { 2, 1 }`
---@return integer[]
function Graph:components() return core.components(self.packed) end

--- Returns the graph without some nodes. The others move up in its arrays. `indegrees` is empty.
---
--- `graph.new({ { 2 }, { 3 }, {} }):without({ 2 }):components()  --> { 1, 1 }`
---@param positions integer[]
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

--- Records the properties of the overlay of all live instances of a simulation as samples of
--- `splay.measure`: the `indegree` of each node and its standard `deviation`, `clustering`, `path`,
--- `diameter`, and `outside`: the fraction of nodes outside the largest connected component. For
--- each percentage in `removed`, `outside` has a sample after removing that many random nodes;
--- the percentage is its key, so plot it with `x = "key"`. Links have the forms of `view.links`, or
--- are positions in the job.
---
--- `view = { links = function() return {} end }`
--- `graph.record()  --> true`
---
--- Errors: `nil, "only in a simulation"` in other engines. If the call fails in an instance or
--- returns a wrong link, the reason names the instance.
---@async
---@param links string|any[]|nil call that returns the links of an instance, default "view.links"
---@param removed number[]? percent of the nodes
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
