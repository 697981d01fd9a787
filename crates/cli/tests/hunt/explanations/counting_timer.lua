-- Node 1 sends one beat. Node 2 counts the ticks since then, and gives up at the twentieth.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"

local ticks, silence, has_given_up = 0, nil, false
function messages.on.beat() silence = 0 end

check.always("nobody gives up", function() return not has_given_up end)
events.run(function()
  messages.every(0.1, function()
    ticks = ticks + 1
    if job.position == 1 and ticks == 5 then messages.broadcast(job.nodes, "beat") end
    if job.position ~= 2 or not silence then return end
    silence = silence + 1
    if silence == 20 then has_given_up = true end
  end)
end)
