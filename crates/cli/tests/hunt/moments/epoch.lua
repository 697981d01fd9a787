-- Each node keeps the highest epoch that it has heard of in a file, which it replaces. The bug:
-- it renames the new file, and then syncs it.
require "splay.base"
local rpc = require "splay.urpc"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local stored = io.open("epoch")
local epoch = not stored and 0 or tonumber(stored:read("*a"):match("^(%d+)\n"))
check.always("the epoch can be read", function() return epoch ~= nil end)

function advance(new)
  if not epoch or new <= epoch then return end
  local file = assert(io.open("epoch.new", "w"))
  assert(file:write(new, "\n"))
  assert(p.bug and file:flush() or file:sync())
  assert(os.rename("epoch.new", "epoch"))
  assert(file:sync())
  file:close()
  epoch = new
end

events.run(function()
  assert(rpc.server(job.me))
  while epoch do
    events.sleep(2 + math.random())
    rpc.call(misc.random_pick(job.nodes), { "advance", epoch + 1 }, 1)
  end
end)
