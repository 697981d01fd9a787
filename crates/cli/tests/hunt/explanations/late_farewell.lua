-- Nodes 1 and 2 have to know node 3. Node 2 either never hears of it, or forgets it again.
require "splay.base"
local check, messages = require "splay.check", require "splay.messages"
local known = {}

function messages.on.hello(from) known[from.position] = true end
function messages.on.rejoin(from) known[from.position] = "again" end
function messages.on.farewell(from) known[from.position] = nil end

check.expose(function() return { known = known } end)
check.converges("it is known", 2, function(nodes)
  for i = 1, nodes[3] and 2 or 0 do
    if not nodes[i].state.known[3] then return false, "node " .. i .. " doesn't know it" end
  end
  return true
end)

events.run(function()
  if job.position ~= 3 then return end
  events.sleep(0.5)
  messages.send(job.nodes[1], "hello")
  for _, kinds in ipairs(arg) do
    events.sleep(0.5)
    for kind in kinds:gmatch "%a+" do messages.send(job.nodes[2], kind) end
  end
end)
