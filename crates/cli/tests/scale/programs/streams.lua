-- Two seconds into the run, each node connects to the next one on a ring, which answers two seconds
-- later. The node prints the answer, or what went wrong.
require "splay.base"
local nodes = require "splay.nodes"

local server = assert(socket.bind(job.me.ip, job.me.port))

events.thread(function()
  local client = server:accept()
  if not client then return end
  events.sleep(2)
  client:send("from " .. job.position .. "\n")
end)

local function ask()
  local successor = nodes.in_job(job.position % job.total + 1)
  local connection, reason = socket.tcp()
  if not connection then return reason end
  connection:settimeout(5)
  local is_connected, refusal = connection:connect(successor.ip, successor.port)
  if not is_connected then return refusal end
  local answer, failure = connection:receive()
  return answer or failure
end

events.run(function()
  events.sleep(2)
  print(ask())
end)
