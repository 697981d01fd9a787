-- Node 1 serves requests that take CPU time. The others print when each was sent and answered.
require "splay.base"
local cpu, signatures = require "splay.cpu", require "splay.signatures"
local transport, cost, utilization = arg[1], arg[2], tonumber(arg[3])
local MEAN_WORK, REQUESTS, SIGNATURE = 0.01, 100, 0.002
local start, ask = misc.time(), nil
signatures.set_costs { sign = SIGNATURE }

function work(units)
  if cost == "spend" then return cpu.spend(units * SIGNATURE) end
  for _ = 1, units do signatures.sign(units) end
end

local function report(sent, units)
  if units > 0 then print(sent, units * SIGNATURE, misc.time() - start, job.position) end
end

if transport == "datagrams" or transport == "links" then
  local messages = require "splay.messages"
  local channel = transport == "links" and messages.reliable() or messages
  function channel.on.request(from, sent, units)
    work(units)
    channel.send(from, "reply", sent, units)
  end
  function channel.on.reply(_, sent, units) report(sent, units) end
  function ask(units) channel.send(job.nodes[1], "request", misc.time() - start, units) end
else
  local rpc = require("splay." .. transport)
  rpc.server(job.me)
  function ask(units)
    local sent = misc.time() - start
    assert(rpc.a_call(job.nodes[1], { "work", units }))
    report(sent, units)
  end
end

events.run(function()
  if job.position == 1 then return end
  ask(0) -- opens the connection
  events.sleep(1)
  for _ = 1, REQUESTS do
    events.sleep(-math.log(1 - math.random()) * (job.total - 1) * MEAN_WORK / utilization)
    events.thread(function() ask(math.random(9)) end)
  end
end)
