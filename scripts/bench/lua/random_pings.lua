-- Each node sends a message a second to a random other one, so nearly each needs a new route.
require "splay.base"
local messages = require "splay.messages"

function messages.on.ping() end

events.run(function()
  messages.every(1, function() messages.broadcast(messages.nodes(1), "ping") end)
end)
