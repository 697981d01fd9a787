-- Times one block between a hub and each of its peers, until the first K have arrived.
--
--   fan.lua out|in BYTES K PEERS                     on an engine, with node 1 as the hub
--   fan.lua out|in BYTES K PEERS POSITION ADDRESS    in `splay lua`, with the hub's address
require "splay.base"
local events, misc, socket = require "splay.events", require "splay.misc", require "splay.socket"

local bytes, needed, peers = tonumber(arg[2]) or 1, tonumber(arg[3]), tonumber(arg[4])
local position = tonumber(arg[5]) or job.position
local hub = arg[6] and { ip = arg[6], port = 9000 } or job.nodes[1]
-- A single byte confirms the block, or asks for it.
local from_hub, to_hub = arg[1] == "out" and bytes or 1, arg[1] == "in" and bytes or 1

---@async
local function run_hub()
  local server, connections, done = assert(socket.bind("0.0.0.0", hub.port)), {}, 0
  for _ = 1, peers do
    local connection = assert(server:accept())
    connections[assert(connection:receive(1)):byte() - 1] = connection
  end
  events.sleep(0.3)
  local began, block = misc.time(), ("x"):rep(from_hub)
  for _, connection in ipairs(connections) do
    ---@async
    events.thread(function()
      assert(connection:send(block))
      assert(connection:receive(to_hub))
      done = done + 1
      if done == needed then print(("BENCH fan %.4f s"):format(misc.time() - began)) end
      if done == peers then events.exit() end
    end)
  end
end

---@async
local function run_peer()
  events.sleep(0.5)
  local connection = assert(socket.connect(hub.ip, hub.port))
  assert(connection:send(string.char(position)))
  assert(connection:receive(from_hub))
  assert(connection:send(("x"):rep(to_hub)))
  connection:receive(1)
end

events.run(position == 1 and run_hub or run_peer)
