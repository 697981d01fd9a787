-- Node 1 hands out tickets, and keeps the last one in a file, which it replaces. The bug: it
-- syncs the new file, but not its name after the rename.
require "splay.base"
local rpc = require "splay.urpc"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local stored = io.open("ticket")
local ticket = stored and assert(tonumber(stored:read("*a"))) or 0
if stored then stored:close() end

function draw()
  ticket = ticket + 1
  local file = assert(io.open("ticket.new", "w"))
  assert(file:write(ticket))
  assert(file:sync())
  file:close()
  assert(os.rename("ticket.new", "ticket"))
  if not p.bug then assert(io.sync("ticket")) end
  return ticket
end

events.run(function()
  assert(rpc.server(job.me))
  local last = 0
  while job.position == 2 do
    events.sleep(0.5 + math.random())
    local number = rpc.call(job.nodes[1], "draw", 1)
    if number and number <= last then check.unreachable("tickets grow", number) end
    last = number or last
  end
end)
