-- Each node sends random bytes of random sizes to the next one, in messages and in calls. It prints
-- the digest of everything that it sends and receives.
require "splay.base"
local crypto, layer = require "crypto", require "splay.layer"
local p = require("splay.cli").parameters { count = 12, most = 2e6, pause = 1, timeout = 10 }

local self = layer.new "bulk"
local rpc, peer = self:rpc(p.timeout), job.nodes[job.position % #job.nodes + 1]

local function note(what, bytes)
  print(("%s %d %s"):format(what, #bytes, crypto.evp.digest("sha1", bytes)))
  return bytes
end

-- Half of the sizes are near those at which the transport changes its method.
local function draw(least)
  local edge = misc.random_pick_one { 1472, 2760, 8192, 11040, 65507 } - math.random(0, 90)
  local size = math.random(2) == 1 and edge or math.floor(p.most ^ math.random())
  return crypto.rand.bytes(math.max(size, least))
end

function self.on.data(_, bytes) note("got message", bytes) end

function rpc.serve.swap(bytes)
  note("got call", bytes)
  return note("sent reply", draw(1))
end

events.run(function()
  events.sleep(0.5)
  for _ = 1, p.count do
    local bytes = draw(1472) -- a smaller message is an ordinary datagram
    for _ = 1, math.random(2) do self.send(peer, "data", note("sent message", bytes)) end
    events.thread(function()
      local reply = rpc.call(peer, { "swap", note("sent call", draw(1)) })
      if reply then note("got reply", reply) end
    end)
    events.sleep(p.pause * math.random())
  end
end)
