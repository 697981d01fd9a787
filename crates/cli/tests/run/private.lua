-- Serves in every way, or tries every way into a node that serves. It needs three ports.
--   serve                  serves until the file `finish` exists; instance 2 tries instance 1
--   try PORT URL TIMEOUT   tries that node, and the store at that URL
require "splay.base"
local etcd, messages, net = require "splay.etcd", require "splay.messages", require "splay.net"
local rpc, urpc, rpcq = require "splay.rpc", require "splay.urpc", require "splay.rpcq"

-- A library's server may also be on a port that belongs to no node.
local OWN, QUEUE, SPARE = 1, 2, 6
local links = messages.reliable()

local function at(node, offset) return { ip = node.ip, port = node.port + offset } end

function hello() return "hello" end
function messages.on.question(from) messages.send(from, "answer") end
function messages.on.on_link(from) links.send(from, "answer") end
function messages.on.answer() events.fire "answer" end

local function serve()
  local port = job.me.port
  assert(urpc.server(port) and rpcq.server(port + QUEUE))
  assert(rpc.server(port + SPARE) and urpc.server(port + SPARE))
  assert(net.server(port + OWN, function(connection) connection:send "hello\n" end))
  local udp = socket.udp()
  assert(udp:setsockname("*", port + OWN))
  events.thread(function()
    while true do udp:sendto(udp:receivefrom()) end
  end)
  print(("serving %s %s"):format(job.etcd:gsub("//.*@", "//"), (udp:getsockname())))
end

local function try(node, store, timeout)
  local open = {}
  local function way(name, ok) open[#open + 1] = ok and name or nil end
  way("rpc", rpc.call(at(node, SPARE), "hello", timeout))
  way("urpc", urpc.call(node, "hello", timeout) or urpc.call(at(node, SPARE), "hello", timeout))
  way("rpcq", rpcq.call(at(node, QUEUE), "hello", timeout))
  messages.send(node, "question")
  way("messages", events.wait("answer", timeout))
  links.send(node, "on_link")
  way("links", events.wait("answer", timeout))
  local answer = etcd.new { host = store }:set("/key", "value")
  way("store", answer and answer.status == 201)
  way("tcp", assert(socket.connect(at(node, OWN))):receive() == "hello")
  local udp = socket.udp()
  assert(udp:sendto("longer than the proof of a run", at(node, OWN)))
  way("udp", udp:receive() == "longer than the proof of a run")
  print("reached " .. table.concat(open, " "))
end

events.run(function()
  if arg[1] == "try" then
    try({ ip = "127.0.0.1", port = tonumber(arg[2]) }, arg[3], tonumber(arg[4]))
  elseif job.position == 2 then
    repeat events.sleep(0.05) until rpc.ping(at(job.nodes[1], SPARE))
    try(job.nodes[1], job.etcd, 20)
  else
    serve()
    repeat events.sleep(0.05) until io.open "finish"
  end
  events.exit()
end)
