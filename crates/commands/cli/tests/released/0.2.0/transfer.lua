-- Instances 2 and 3 send 300 kB each to instance 1. With an argument they first call themselves.
require "splay.base"
local socket, urpc = require "splay.socket", require "splay.urpc"
local measure = require "splay.measure"
events.run(function()
  if arg[1] then
    assert(urpc.server(job.me))
    assert(urpc.ping(job.me))
  end
  if job.position == 1 then
    local server = assert(socket.bind("*", job.me.port))
    for _ = 1, 2 do
      local c = server:accept()
      print(#c:receive("*a"))
      measure("done", misc.time() - job.started)
    end
  else
    events.sleep(0.1)
    local c = assert(socket.connect(job.nodes[1].ip, job.nodes[1].port))
    for _ = 1, 3 do c:send(("x"):rep(100000)) end
    c:close()
  end
  os.exit(0)
end)
