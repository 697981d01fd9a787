-- Tries to take the ports from arg[1] to arg[2], and prints which of them it gets beside its own.
require "splay.base"
local urpc = require "splay.urpc"
local first, last = tonumber(arg[1]), tonumber(arg[2])

local function count_taken(what, times, open)
  local taken = 0
  for n = 0, times - 1 do
    local opened = open(first + n)
    local port = opened and tonumber((select(2, opened:getsockname())))
    if port and port ~= job.me.port and port >= first and port <= last then taken = taken + 1 end
  end
  print(what .. " takes " .. taken)
end

-- Returns a function that opens a socket and prepares it.
local function with(new, prepare)
  return function(port)
    local opened = assert(new())
    if prepare(opened, port) then return opened end
    opened:close()
  end
end

events.run(function()
  local me = job.me
  local listener = assert(socket.bind(me.ip, me.port, 100))
  local other = me.port == first and first + 1 or first
  print("urpc: " .. select(2, urpc.server(other)))
  count_taken("tcp", 50, with(socket.tcp, function(tcp, port) return tcp:bind("*", port) end))
  count_taken("udp", 50, with(socket.udp, function(udp, port)
    return port ~= me.port and udp:setsockname("*", port)
  end))
  count_taken("port 0", 50, with(socket.udp, function(udp)
    return assert(udp:setsockname("*", 0))
  end))
  count_taken("sendto", 50, with(socket.udp, function(udp) return assert(udp:sendto("x", me)) end))
  count_taken("setpeername", 50, with(socket.udp, function(udp)
    return assert(udp:setpeername(me))
  end))
  count_taken("connect", 50, with(socket.tcp, function(tcp) return assert(tcp:connect(me)) end))
  listener:close()
  assert(urpc.server(me))
  events.exit()
end)
