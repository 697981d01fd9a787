-- Node 1 forgets its sequence number in a restart, so the others ignore its new value.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"

local sequence, newest, value = 0, 0, nil
function messages.on.publish(_, number, new)
  if number <= newest then
    return
  end
  newest = number
  value = new
end
function messages.on.heartbeat() end

check.expose(function() return { value = value } end)
check.converges("all have one value", 2, "value")
events.run(function()
  if job.position > 1 then return end
  value = "since " .. os.time() % 100
  messages.every(0.1, function() messages.broadcast(job.nodes, "heartbeat") end)
  for _ = 1, 3 do
    sequence = sequence + 1
    for to = 2, #job.nodes do messages.send(job.nodes[to], "publish", sequence, value) end
    events.sleep(0.2)
  end
end)
