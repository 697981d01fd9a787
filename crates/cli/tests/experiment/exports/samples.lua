-- Records random samples for a random time. Some runs fail, and some lack a measure or a key.
require "splay.base"
local cli, measure = require "splay.cli", require "splay.measure"
local rpc = require "splay.urpc"

local p = cli.parameters { load = 1, kind = "", pause = "", scale = 1 }
local KEYS = { "m1", "m2", "m10", "=2+2" }

function echo() end

events.run(function()
  assert(rpc.server(job.me))
  -- Runs with the same seed differ by their levels.
  for _ = 1, p.load + 7 * #p.kind + 31 * #p.pause do math.random() end
  local fails, is_silent = math.random() < 0.06, math.random() < 0.4
  for step = 1, math.random(30, 70) do
    events.sleep(0.1) -- the clock is then at the edge of an interval, or a little before it
    if fails and step == 25 then error("planned failure") end
    if math.random() < 0.5 then events.thread(function() rpc.call(job.nodes[1], "echo") end) end
    for _ = 1, is_silent and 0 or math.random(0, 3) do
      local delay = p.scale * (p.load - 5 * math.log(1 - math.random()))
      measure("delay", delay, KEYS[math.random(step % 40 == 0 and 4 or 3)])
    end
    measure("tenths", math.random(-10, 30) / 20, math.random(3) * 2.5)
    if math.random() < 0.01 then measure("rare", step) end
  end
  events.exit()
end)
