-- Each node calls the next one on a ring, and then all of them call node 1 at the same instant.
-- The argument names the module that makes the calls.
require "splay.base"
local nodes = require "splay.nodes"
local rpc = require(arg[1])

function add(number) return number + job.position end

events.run(function()
  assert(rpc.server(job.me.port))
  events.sleep(1)
  local neighbours = assert(rpc.call(nodes.in_job(job.position % job.total + 1), { "add", 7 }, 60))
  local firsts = assert(rpc.call(nodes.in_job(1), { "add", job.position }, 60))
  print(neighbours .. " " .. firsts)
end)
