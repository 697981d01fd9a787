-- Times an exchange over TCP between two instances, from the client's `connect` on.
--
--   tcp.lua EXCHANGE BYTES               in `splay sim` and `splay run`
--   tcp.lua EXCHANGE BYTES whole         with one long `receive`, which the simulator batches
--   tcp.lua EXCHANGE BYTES ROLE ADDRESS  in `splay lua`, as `client` or `server`
require "splay.base"
local socket = require "splay.socket"

local name, bytes = arg[1], tonumber(arg[2])
local is_server = arg[3] == "server" or (job and job.position == 1)
local is_whole = arg[3] == "whole"
local server = job and job.nodes[1] or { ip = arg[4], port = 9000 }

local BLOCK, ROUNDS, BUFFER_BYTES = 50000, 10, 50000
local began

local function send(c, count)
  local block = ("x"):rep(BLOCK)
  for sent = 0, count - 1, BLOCK do assert(c:send(block, 1, math.min(BLOCK, count - sent))) end
end

local function receive(c, count)
  if is_whole then return assert(c:receive(count)) end
  for received = 0, count - 1, BLOCK do assert(c:receive(math.min(BLOCK, count - received))) end
end

local function upload(c)
  send(c, bytes)
  receive(c, 1)
end

local function take(c)
  receive(c, bytes)
  send(c, 1)
end

local function times(count, step)
  return function(c)
    for _ = 1, count do step(c) end
  end
end

-- Only the second upload counts.
local function upload_again_after(seconds)
  return function(c)
    upload(c)
    events.sleep(seconds)
    began = misc.time()
    upload(c)
  end
end

-- A header and a body in two writes: the second waits for an acknowledgement, which waits too.
local function ask(c)
  send(c, 4)
  send(c, bytes - 4)
  receive(c, 1)
end

local function swap(c)
  local sender = events.thread(function() send(c, bytes) end)
  receive(c, bytes)
  while not events.dead(sender) do events.sleep(0.001) end
  send(c, 1)
  receive(c, 1)
end

local exchanges = {
  upload = { client = upload, server = take },
  download = {
    client = function(c) receive(c, bytes) end,
    server = function(c) send(c, bytes) end,
  },
  again = { client = upload_again_after(0), server = times(2, take) },
  ["after-idle"] = { client = upload_again_after(5), server = times(2, take) },
  nagle = { client = times(ROUNDS, ask), server = times(ROUNDS, take) },
  ["no-delay"] = {
    client = times(ROUNDS, ask),
    server = times(ROUNDS, take),
    option = { "tcp-nodelay", true },
  },
  ["both-ways"] = { client = swap, server = swap },
  ["send-buffer"] = {
    client = upload,
    server = take,
    option = { "send-buffer-size", BUFFER_BYTES },
  },
  ["receive-buffer"] = {
    client = function(c) receive(c, bytes) end,
    server = function(c) send(c, bytes) end,
    option = { "recv-buffer-size", BUFFER_BYTES },
  },
}
local exchange = assert(exchanges[name], "no such exchange")

events.run(function()
  if is_server then
    local c = assert(assert(socket.bind("0.0.0.0", server.port)):accept())
    exchange.server(c)
    c:receive(1)
  else
    events.sleep(0.5)
    local c = assert(socket.tcp4())
    if exchange.option then assert(c:setoption(unpack(exchange.option))) end
    began = misc.time()
    assert(c:connect(server.ip, server.port))
    exchange.client(c)
    print(("BENCH exchange %.4f s"):format(misc.time() - began))
  end
  events.exit()
end)
