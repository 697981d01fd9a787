-- Node 1 lends each task to a worker for 4 s, and then to another. The bug: a worker looks at its
-- lease, works for 2 ms, and its result counts without another look.
require "splay.base"
local rpc = require "splay.rpcq"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local LEASE = 4
local task, holder, paid = math.random(1e9), nil, {}

function take()
  if holder then return false end
  local lease = math.random(1e9)
  holder = lease
  events.thread(function()
    events.sleep(LEASE)
    if holder == lease then holder = nil end
  end)
  return task, lease
end

function finish(done, lease)
  if lease ~= holder and not p.bug then return false end
  if (paid[done] or lease) ~= lease then check.unreachable("a task is paid once", done) end
  paid[done] = lease
  if done == task then task, holder = task + 1, nil end
  return true
end

events.run(function()
  assert(rpc.server(job.me))
  while job.position > 1 do
    events.sleep(1 + math.random())
    local expires = misc.time() + LEASE
    local mine, lease = rpc.call(job.nodes[1], "take", 1)
    if mine and misc.time() < expires then
      events.sleep(0.002)
      rpc.call(job.nodes[1], { "finish", mine, lease }, 1)
    end
  end
end)
