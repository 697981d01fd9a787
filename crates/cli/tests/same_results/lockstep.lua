-- All nodes count rounds by the same clock, so no instant has two different rounds.
require "splay.base"
local check = require "splay.check"

local round = 0

check.expose(function() return round end)
check.global("one round", function(nodes)
  for _, node in ipairs(nodes) do
    if node.state ~= nodes[1].state then return false end
  end
  return #nodes == job.total
end)

events.run(function()
  for _ = 1, 3 do
    round = round + 1
    events.sleep(0.05)
  end
  print(round)
end)
