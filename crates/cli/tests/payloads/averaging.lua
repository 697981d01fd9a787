-- In round r, each node sends its vector to the node 2^r places further on, which averages it with
-- its own. With `strings`, the nodes only send equally long strings, to compare the CPU time.
require "splay.base"
local messages, nodes = require "splay.messages", require "splay.nodes"
local vector = require "splay.vector"
local p = require("splay.cli").parameters { bits = 32, rounds = 10, strings = false }

local LENGTH = 10000
local own
if p.strings then
  own = ("%4d"):format(job.position):rep(LENGTH * p.bits / 32)
else
  own = p.bits == 32 and vector.float32(LENGTH) or vector.float64(LENGTH)
  for k = 1, 100 do
    own[(job.position * 37 + k * 101) % LENGTH + 1] = job.position * k % 97 / 7 - 5
  end
end

-- With 64 bits, a vector doesn't fit into a datagram.
local send = p.bits == 32 and messages.send or messages.reliable().send

function messages.on.model(_, other)
  if not p.strings then own:scale(0.7):add(other, 0.3) end
end

events.run(function()
  for round = 0, p.rounds - 1 do
    send(nodes.in_job((job.position - 1 + 2 ^ (round % 10)) % job.total + 1), "model", own)
    events.sleep(1)
  end
  if not p.strings then
    print(("%d %.17g %.17g %.17g"):format(job.position, own[job.position], own:sum(), own:dot(own)))
  end
  events.sleep(1)
  events.exit()
end)
