-- Node 1 ships its log to backups over TCP, a line for each entry. The bug: a backup acknowledges
-- an entry, and then writes it.
require "splay.base"
local socket, journal = require "splay.socket", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local function back_up()
  local disk, records = assert(journal.open("log"))
  local length, server = #records, assert(socket.bind("*", job.me.port))
  while true do
    local primary = assert(server:accept())
    primary:settimeout(3)
    primary:send("length " .. length .. "\n")
    for entry in function() return (primary:receive()) end do
      length = length + 1
      if not p.bug then assert(disk:append(entry)) end
      primary:send("stored " .. length .. "\n")
      if p.bug then assert(disk:append(entry)) end
    end
    primary:close()
  end
end

local function ship(node)
  local acknowledged = 0
  while true do
    events.sleep(0.5)
    local backup = socket.tcp()
    backup:settimeout(2)
    local line = backup:connect(node.ip, node.port) and backup:receive()
    while line do
      local length = tonumber(line:match("%d+"))
      if length < acknowledged then check.unreachable("a backup keeps entries", length) end
      acknowledged = length
      events.sleep(1 + math.random())
      line = backup:send("entry " .. math.random(1e9) .. "\n") and backup:receive()
    end
    backup:close()
  end
end

events.run(function()
  if job.position > 1 then return back_up() end
  for i = 2, job.total do events.thread(function() ship(job.nodes[i]) end) end
end)
