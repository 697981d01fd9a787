-- A message broker on node 1 that syncs its log 3 ms after a write. The bug: it acknowledges a
-- message before that.
require "splay.base"
local rpc = require "splay.rpc"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local file, stored = assert(io.open("messages", "a+")), {}
for line in file:lines() do stored[line] = true end

function has(message) return stored[message] and "yes" or "no" end

local function sync()
  events.sleep(0.003)
  assert(file:sync())
end

function publish(message)
  stored[message] = true
  assert(file:write("\n", message, "\n"))
  assert(file:flush())
  if p.bug then events.thread(sync) else sync() end
  return true
end

events.run(function()
  assert(rpc.server(job.me))
  while job.position > 1 do
    local message = "m" .. math.random(1e9)
    local accepted = rpc.call(job.nodes[1], { "publish", message }, 1)
    events.sleep(1 + math.random())
    if accepted and rpc.call(job.nodes[1], { "has", message }, 1) == "no" then
      check.unreachable("accepted messages stay", message)
    end
  end
end)
