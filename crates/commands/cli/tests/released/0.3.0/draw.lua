-- Prints numbers from the instance's generator, its node list and the losses of the network.
require "splay.base"
local rpc = require "splay.urpc"

rpc.server(job.me.port)
events.run(function()
  local first, peer = math.random(1e6), misc.random_pick(job.nodes)
  math.randomseed(job.position)
  local delay = rpc.ping(peer, 5)
  if job.position % 10 == 0 then print(first, math.random(1e6), peer.ip, delay) end
  events.sleep(10)
  events.exit()
end)
