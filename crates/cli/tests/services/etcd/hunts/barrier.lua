-- Two threads on each node arrive at different times, and retry until the barrier opens.
local stage, patterns = require "stage", require "splay.etcd.patterns"
local check = require "splay.check"

local PARTICIPANTS = 2 * (job.total - 1)
local arrived, passed = 0, 0
check.expose(function() return { arrived = arrived, passed = passed } end)

local arrivals = {}
check.global("nobody passes early", function(nodes)
  local total, is_open = 0, false
  for _, node in ipairs(nodes) do
    local state = node.state or { arrived = 0, passed = 0 }
    arrivals[node.position] = math.max(arrivals[node.position] or 0, state.arrived)
    is_open = is_open or state.passed > 0
  end
  for _, count in pairs(arrivals) do total = total + count end
  return not is_open or total == PARTICIPANTS, total .. " have arrived"
end)
stage.settles("everybody passes", function(state) return state.passed == 2 end)

stage.run(function(client)
  for thread = 1, 2 do
    events.thread(function()
      events.sleep(math.random() * 25)
      arrived = arrived + 1
      while not patterns.barrier(client, "/start", PARTICIPANTS, thread == 1 and 3 or nil) do
        events.sleep(0.5)
      end
      passed = passed + 1
    end)
  end
  while true do events.sleep(60) end -- a node that exits is no longer checked
end)
