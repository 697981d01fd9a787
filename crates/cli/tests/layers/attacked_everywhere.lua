-- A converged Chord ring has the chosen identifiers, which reverse the order of the positions.
-- Attackers forge one answer from a shared vector, and drop another.
require "splay.base"
local groups, setup = require "splay.groups", require "splay.setup"

local _, lies = setup.run("lies", function(nodes)
  local lies = require("splay.vector").float32(#nodes)
  for i, node in ipairs(nodes) do
    setup.choose_id(node, ("%02x"):format(#nodes - i))
    lies[i] = 100 + i
  end
  return nil, lies
end)
local attack = groups.is "attackers" and {
  receive = {
    predecessor = function() return { position = lies[job.position] } end,
    successors = function() end,
  },
}
local ring = require("chord").start { converged = true, period = 1000, attack = attack }

events.run(function()
  events.sleep(1)
  local rpc, successor = ring:rpc(), ring:routing_table()[1]
  local predecessor = rpc.call(successor, "predecessor", 10).position
  local ok, reason = rpc.acall(successor, "successors", 2)
  print(("node %d: %d %d %s"):format(job.position, successor.position, predecessor, ok or reason))
end)
