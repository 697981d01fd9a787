-- Node 2 speaks the transfers of release 0.7.0 on a plain socket: it only sends receipts when it's
-- probed, and it sends parts without asking for receipts. Node 1 is an ordinary layer.
require "splay.base"

local function word(number)
  return string.char(0, 0, math.floor(number / 256), number % 256)
end

local function earlier_release()
  local udp, other, arrived = socket.udp(), job.nodes[1], {}
  udp:setsockname("*", job.me.port)
  local message = "\146\169bulk.data\218\11\184" .. ("y"):rep(3000)
  local header = ("\0"):rep(8) .. word(#message) .. "\0\9bulk.data"
  udp:sendto("\193\0" .. word(0) .. word(7) .. word(0) .. header .. message, other.ip, other.port)
  udp:sendto("\193\1" .. word(0) .. word(7) .. word(0) .. header, other.ip, other.port)
  while true do
    local datagram = udp:receivefrom()
    local form, first_missing = datagram:byte(2), 0
    if form == 0 then arrived[datagram:byte(13) * 256 + datagram:byte(14)] = true end
    while arrived[first_missing] do first_missing = first_missing + 1 end
    if form == 1 then
      udp:sendto("\193\2" .. datagram:sub(3, 14) .. word(first_missing), other.ip, other.port)
    end
    if form == 2 then print "confirmed" end
    if form > 2 then print "unreadable" end
    if form == 0 and first_missing == 145 then print "complete" end
  end
end

if job.position == 2 then return events.run(earlier_release) end
local self = require("splay.layer").new "bulk"
function self.on.data(_, bytes) print("got " .. #bytes) end
events.run(function()
  events.sleep(1)
  self.send(job.nodes[2], "data", ("x"):rep(200000))
end)
