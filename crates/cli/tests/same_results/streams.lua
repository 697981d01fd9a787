-- Only the waiting call refers to the client's socket.
require "splay.base"

local function fetch()
  local connection = assert(socket.connect(job.me.ip, job.me.port))
  return connection:receive()
end

events.run(function()
  local server = assert(socket.bind("*", job.me.port))
  events.thread(function() print((assert(fetch()))) end)
  local peer = assert(server:accept())
  events.sleep(0.05)
  collectgarbage()
  peer:send "late\n"
  peer:close()
  server:close()
end)
