-- Push-pull averaging: every node estimates the mean of all the nodes' positions.
require "splay.base"
local messages = require "splay.messages"
local on, send = messages.on, messages.send

local estimate = job.position

function on.push(from, theirs)
  local surplus = (estimate - theirs) / 2
  estimate = estimate - surplus
  send(from, "pull", surplus)
end

function on.pull(_, surplus) estimate = estimate + surplus end

events.run(function()
  local stop = messages.every(1, function() send(messages.nodes(1)[1], "push", estimate) end)
  events.sleep(20)
  stop()
  events.sleep(1) -- let in-flight messages arrive
  if job.position == 1 then
    local push = messages.counts().push
    print(("estimate %.1f, %d pushes sent, %d received"):format(estimate, push.sent, push.received))
  end
  events.exit()
end)
