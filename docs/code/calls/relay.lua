-- Relays a request through every node. Each one replies immediately, and forwards the request
-- from a new thread. The last node calls the first.
require "splay.base"
local messages, rpc = require "splay.messages", require "splay.urpc"

function travel(request)
  request.hops = request.hops + 1
  events.thread(function()
    if job.position == job.total then
      rpc.call(request.from, { "arrived", job.position, request.hops })
    else
      rpc.call(messages.nodes()[job.position + 1], { "travel", request })
    end
  end)
end

function arrived(position, hops) events.fire("arrived", position, hops) end

events.run(function()
  assert(rpc.server(messages.me()))
  events.sleep(0.2)
  if job.position == 1 then
    rpc.call(messages.nodes()[2], { "travel", { from = messages.me(), hops = 0 } })
    print("arrived", events.wait("arrived", 5))
  end
  events.sleep(0.5)
  events.exit()
end)
