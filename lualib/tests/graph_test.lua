-- Tests of splay.graph.
local graph = require "splay.graph"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

-- A ring of n nodes in which each knows the next k.
local function ring(n, k)
  local links = {}
  for i = 1, n do
    links[i] = {}
    for j = 1, k do links[i][j] = (i + j - 1) % n + 1 end
  end
  return links
end

describe("graph", function()
  it("has the known properties of a ring lattice", function()
    local g = graph.new(ring(1000, 2))
    expect(g:degrees()[1]).equal(4)
    expect(g.indegrees[500]).equal(2)
    expect(g:clustering()).near(0.5)
    local mean, longest = g:path_length()
    expect(longest).equal(250)
    -- Four nodes at each distance up to 249, three at 250.
    expect(mean).near((4 * 249 * 250 / 2 + 3 * 250) / 999)
    expect(g:components()).same { 1000 }
  end)

  it("falls into parts without some nodes", function()
    local g = graph.new(ring(10, 1)):without { 1, 4 }
    expect(g.count).equal(8)
    expect(g:components()).same { 6, 2 }
  end)

  it("takes nodes for positions", function()
    local list = { { ip = "10.0.0.1", port = 1 }, { ip = "10.0.0.2", port = 1 } }
    local g = graph.new({ { { ip = "10.0.0.2", port = 1, age = 3 } }, {} }, list)
    expect(g.indegrees).same { 0, 1 }
    expect(graph.new({ { { ip = "10.9.9.9", port = 1 } } }, list):degrees()).same { 0, 0 }
  end)

  it("counts each other node once in an in-degree", function()
    expect(graph.new({ { 1, 3, 3 }, { 3 }, {} }).indegrees).same { 0, 0, 2 }
  end)

  it("reads links and nodes after a gap", function()
    expect(graph.new({ { [1] = 2, [3] = 4 }, { false, 3 }, {}, {} }):components()).same { 4 }
    expect(graph.new({ [1] = { 5 }, [5] = { next = 2 } }):components()).same { 3, 1, 1 }
  end)

  it("reads every form of view.links", function()
    local list = {}
    for i = 1, 6 do list[i] = { ip = "10.0.0." .. i, port = 1 } end
    local links = {
      { to = list[2], kind = "successor" },
      { to = nil, kind = "predecessor" },
      { to = { [2] = list[3], [7] = list[4], [8] = list[2] }, kind = "finger" },
      leader = "10.0.0.5:1",
    }
    expect(graph.new({ links }, list).indegrees).same { 0, 1, 1, 1, 1, 0 }
  end)

  it("lets other threads run while it searches the paths of a large graph", function()
    local n, star, has_run = 10001, { {} }, false
    for leaf = 2, n do star[leaf] = { 1 } end
    require("splay.events").thread(function() has_run = true end)
    local mean, longest = graph.new(star):path_length()
    expect({ mean, longest, has_run }).same { 2 * (n - 1) / n, 2, true }
  end)

  it("names wrong links", function()
    local node = { ip = "10.0.0.1", port = 1 }
    local function refused(links, list) return expect(function() graph.new(links, list) end) end
    refused({ { 3 }, {} }).errors "links of node 1: 3 is not a position from 1 to 2"
    refused({ {}, { 2.5 } }).errors "links of node 2"
    refused({ { [2] = true }, {} }).errors "links of node 1: node expected, got boolean"
    refused({ 2, 1 }).errors "links of node 1: table of nodes expected, got number"
    refused({ { node } }).errors "needs the argument `list`"
    refused({ a = {} }).errors "the keys of `links` must be positions from 1"
    refused({ {}, {} }, { node }).errors "`links` has 2 nodes, and `list` only 1"
    local pair = graph.new { { 2 }, {} }
    expect(function() pair:without { [2] = true } end).errors "each value must be a position"
    refused({}, { node, node }).errors "elements 1 and 2 of `list` are the same node"
  end)
end)

test.run()
