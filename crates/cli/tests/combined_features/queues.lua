-- Flows to node 1: queues.lua EXCHANGE BYTES COUNT. The other nodes take them in turn.
require "splay.base"
local exchange, bytes, count = arg[1], tonumber(arg[2]), tonumber(arg[3])
local BULK_BYTES, PINGS = 2e7, 5
local has_bulk = exchange == "late" or exchange == "ping"
local ended, kept = 0, {}

local function report(since, parts)
  require("splay.measure")("seconds", (misc.time() - job.started - since) / parts)
end

local function receive(flow)
  local peer = assert(socket.bind("*", 9000 + flow)):accept()
  if has_bulk and flow == 1 then
    repeat until not peer:receive(10000)
  elseif exchange == "ping" then
    for _ = 1, PINGS do peer:send((peer:receive(bytes))) end
  else
    assert(peer:receive(bytes))
    ended = ended + 1
    if ended == (exchange == "last" and count or 1) then report(has_bulk and count or 0, 1) end
  end
  kept[flow] = peer
end

local function send(flow)
  if exchange == "late" and flow == 2 then events.sleep(count) end
  local peer = assert(socket.connect(job.nodes[1].ip, 9000 + flow))
  kept[flow] = peer
  if has_bulk and flow == 1 then return peer:send(("x"):rep(BULK_BYTES)) end
  if exchange ~= "ping" then return peer:send(("x"):rep(bytes)) end
  events.sleep(count)
  local since = misc.time() - job.started
  for _ = 1, PINGS do assert(peer:send(("x"):rep(bytes)) and peer:receive(bytes)) end
  report(since, PINGS)
end

events.run(function()
  for flow = 1, has_bulk and 2 or count do
    if job.position == 1 then events.thread(function() receive(flow) end) end
    if job.position == 2 + flow % (job.total - 1) then events.thread(function() send(flow) end) end
  end
  events.sleep(99)
end)
