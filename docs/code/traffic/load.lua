-- Times 50 kB calls from instance 1 to instance 2, first on an idle link and then while a TCP
-- stream saturates it.
require "splay.base"
local rpc, traffic, stats = require "splay.rpc", require "splay.traffic", require "splay.stats"

function store(data) return #data end

local function calls(what)
  local delays, data = stats.running(), ("x"):rep(50000)
  for _ = 1, 10 do
    local started = misc.time()
    local stored, reason = rpc.call(job.nodes[2], { "store", data }, 30)
    if not stored then return print(what .. ": " .. reason) end
    delays:add(misc.time() - started)
    events.sleep(0.1)
  end
  print(("%s: %.2f s a call"):format(what, delays.mean))
end

function leave() os.exit(0) end

events.run(function()
  assert(rpc.server(job.me.port))
  traffic.start { rpc = rpc }
  if job.position ~= 1 then return end
  events.sleep(1)
  calls("alone")
  local load = traffic.load(job.nodes[2], { workload = "tcp_stream", length = 30 })
  events.sleep(3)
  calls("under load")
  load:stop()
  rpc.acall(job.nodes[2], { "leave" }, 1)
  os.exit(0)
end)
