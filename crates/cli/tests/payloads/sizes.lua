-- Each node sends payloads of random sizes to the next one on every transport, and prints when they
-- arrive. They are real strings, or values that only declare their size.
require "splay.base"
local layer, messages = require "splay.layer", require "splay.messages"
local rpcq, urpc = require "splay.rpcq", require "splay.urpc"
local p = require("splay.cli").parameters { declared = false, extra = 0 }

local bulk, links = layer.new "bulk", messages.reliable()
local peer = require("splay.nodes").in_job(job.position % job.total + 1)

-- Half of the sizes are near those at which a length gets another digit or byte, or near a limit.
local function payload(most)
  local edges = { 32, 100, 256, 1000, 1472, 8120, 8192, 10000, 65500, 65536, 100000 }
  local size = misc.random_pick_one(edges) + math.random(-8, 8)
  if math.random(2) == 1 then size = 12 + math.floor(most ^ math.random()) end
  if p.declared then return messages.sized(size + p.extra, size % 100) end
  return ("x"):rep(size)
end

local function note(what, value)
  assert(not p.declared or value:value() == (#value - p.extra) % 100)
  print(("%s of %d at %.7f"):format(what, #value - p.extra, misc.time() - job.started))
  return value
end

function messages.on.data(_, transport, value) note(transport, value) end
function bulk.on.data(_, value) note("layer", value) end
function echo(value) return note("call", value) end

local function call(rpc, node, most)
  local is_sent, reply, problem = pcall(rpc.call, node, { "echo", payload(most) })
  if is_sent and reply then note("reply", reply) else print(problem or reply) end
end

events.run(function()
  assert(urpc.server(job.me))
  assert(rpcq.server(job.me.port + 1))
  for _ = 1, 25 do
    events.sleep(math.random())
    print(select(2, pcall(messages.send, peer, "data", "datagram", payload(1e5))))
    links.send(peer, "data", "link", payload(3e5))
    bulk.send(peer, "data", payload(1e5))
    call(urpc, peer, 1e4)
    call(rpcq, { ip = peer.ip, port = peer.port + 1 }, 3e5)
  end
  for _, kind in ipairs { "data", "bulk.data", "urpc.call", "rpcq.call" } do
    print(kind, messages.counts()[kind].bytes)
  end
end)
