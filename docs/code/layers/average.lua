-- Push-sum averaging over any membership layer. Each node's initial value is its position.
require "splay.base"
local measure, messages = require "splay.measure", require "splay.messages"
local p = require("splay.cli").parameters { over = "cyclon", rounds = 40 }

local overlay = require(p.over).start {}
local sum, weight = job.position, 1

function messages.on.half(_, more_sum, more_weight)
  sum, weight = sum + more_sum, weight + more_weight
end

events.run(function()
  overlay:wait_ready()
  for round = 1, p.rounds do
    events.sleep(1)
    local partner = overlay:sample(1)[1]
    if partner then
      sum, weight = sum / 2, weight / 2
      messages.send(partner, "half", sum, weight)
    end
    measure("error", math.abs(sum / weight - (job.total + 1) / 2), round)
  end
  if job.position == 1 then print(("average %.1f"):format(sum / weight)) end
end)
