-- Asks the next instance a few times. The argument is `messages`, or `udp` for raw datagrams.
require "splay.base"

local next_node = job.nodes[job.position % job.total + 1]

local function in_messages()
  local messages = require "splay.messages"
  function messages.on.question(from) messages.send(from, "answer") end
  function messages.on.answer() end
  return function() messages.send(next_node, "question") end
end

local function in_datagrams()
  local udp = socket.udp()
  assert(udp:setsockname(job.me.ip, job.me.port))
  events.thread(function()
    while true do
      local text, ip, port = udp:receivefrom()
      if text == "question" then udp:sendto("answer", ip, port) end
    end
  end)
  return function() udp:sendto("question", next_node.ip, next_node.port) end
end

events.run(function()
  local ask = arg[1] == "udp" and in_datagrams() or in_messages()
  for _ = 1, 20 do
    ask()
    events.sleep(0.1)
  end
  events.exit()
end)
