-- Each node adds one item to a set, and sends the set to its successor once a second.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"

local items = { [job.position] = true }
function messages.on.items(_, others)
  for item in pairs(others) do items[item] = true end
end

check.expose(function() return items end)
check.converges("all have the same items", 20)

local successor = job.nodes[job.position % #job.nodes + 1]
messages.every(1, function() messages.send(successor, "items", items) end)
events.run()
