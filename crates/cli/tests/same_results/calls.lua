-- Each node calls itself over each transport, with a handler that waits.
require "splay.base"

function total()
  events.sleep(0.01)
  return job.total
end

events.run(function()
  local sum = 0
  for _, name in ipairs { "splay.rpc", "splay.urpc", "splay.rpcq" } do
    local rpc = require(name)
    assert(rpc.server(job.me.port))
    sum = sum + assert(rpc.call(job.me, "total", 30))
    rpc.stop_server(job.me.port)
    events.sleep(0.01)
  end
  print(sum)
  events.exit()
end)
