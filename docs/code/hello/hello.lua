require "splay.base"
local messages = require "splay.messages"

function messages.on.hello(from, name)
  messages.send(from, "welcome", "hello " .. name .. ", this is instance " .. job.position)
end

function messages.on.welcome(_, text) print(text) end

events.run(function()
  events.sleep(0.5)
  local peer = messages.nodes(1)[1]
  messages.send(peer, "hello", "instance " .. job.position)
  events.sleep(0.5)
  events.exit()
end)
