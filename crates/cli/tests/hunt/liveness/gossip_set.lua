-- A set that only grows. Each node adds its position, and spreads the set once a second.
-- to=random: to two random nodes.  to=next: to its successor.  to=once: to all, but only once.
-- forget=N: node 2 loses an element at second N.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local p = require("splay.cli").parameters { to = "random", forget = 0, field = "items" }
local items, rounds = { [math.min(job.position, 5)] = true }, 0

function messages.on.items(_, others)
  for item in pairs(others) do items[item] = true end
end

check.expose(function() return { items = items, me = job.position } end)
check.converges("all have all", 15, p.field)

local receivers = {}
function receivers.random() return messages.nodes(2) end
function receivers.next() return { job.nodes[job.position % #job.nodes + 1] } end
function receivers.once() return rounds == 1 and messages.nodes() or {} end

messages.every(1, function()
  rounds = rounds + 1
  if rounds == p.forget and job.position == 2 then items[3] = nil end
  messages.broadcast(receivers[p.to](), "items", items)
end, 1)
events.run()
