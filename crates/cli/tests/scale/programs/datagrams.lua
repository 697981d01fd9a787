-- Two seconds into the run, each node sends a datagram to the next one on a ring. The receiver
-- prints how many milliseconds it took. The arguments are the size of the payload, and a number of
-- further datagrams that only add traffic.
require "splay.base"
local messages = require "splay.messages"
local nodes = require "splay.nodes"

local successor = nodes.in_job(job.position % job.total + 1)
local payload = ("x"):rep(tonumber(arg[1]) or 0)

function messages.on.probe(_, text)
  assert(text == payload)
  print(("%.0f"):format(1000 * (misc.time() - job.started - 2)))
end

function messages.on.traffic() end

view = {
  id = job.position,
  size = job.total + 1,
  links = { successor },
  parent = job.position > 1 and nodes.in_job(math.floor(job.position / 2)) or nil,
}

events.run(function()
  events.sleep(job.started + 2 - misc.time())
  messages.send(successor, "probe", payload)
  for _ = 1, tonumber(arg[2]) or 0 do messages.send(successor, "traffic") end
end)
