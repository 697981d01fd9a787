-- Each node starts with one item, and sends all the items it knows to its successor once a second.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"

local names = { "apple", "banana", "cherry", "date", "elderberry" }
local items = { [job.position] = names[job.position] or "fig" }
function messages.on.items(_, others)
  for origin, item in pairs(others) do items[origin] = item end
end

check.expose(function() return items end)
check.converges("all have the same items", 20)

local nodes = messages.nodes()
local successor = nodes[job.position % #nodes + 1]
messages.every(1, function() messages.send(successor, "items", items) end)
events.run()
