-- Tries SPLAY's protocols on each socket that the arguments name, as in `192.0.2.1 tcp:80 udp:53`.
-- Prints "reached" if a socket is there, and "used" if it does what it's asked.
require "splay.base"
job = require("splay.utils").generate_job(1, 1, 19999)
local messages = require "splay.messages"
local nbd = require "splay.nbd"
local objstore = require "splay.objstore"
local parallel = require "splay.parallel"
local socket = require "splay.socket"

local PATIENCE = 2

function messages.on.answer() print "used" end

local function calls(library)
  return function(node) return require(library).call(node, "answer", PATIENCE) == 42 and "used" end
end

local attempts = {
  tcp = {
    function(node)
      local connection = socket.tcp()
      connection:settimeout(PATIENCE)
      return connection:connect(node.ip, node.port) and "reached"
    end,
    calls "splay.rpc",
    calls "splay.rpcq",
    function(node) return nbd.connect(node.ip, node.port) and "used" end,
    function(node) return objstore.connect(node):write_full("visit", "x") and "used" end,
  },
  udp = {
    function(node)
      local datagrams = socket.udp()
      datagrams:setpeername(node.ip, node.port)
      datagrams:settimeout(PATIENCE / 2)
      datagrams:send "?"
      local answer, reason = datagrams:receive()
      return (answer or reason == "timeout") and "reached"
    end,
    calls "splay.urpc",
    function(node) messages.send(node, "question") end,
  },
}

events.run(function()
  for i = 2, #arg do
    local transport, port = arg[i]:match "^(%a+):(%d+)$"
    events.thread(function()
      parallel.each(attempts[transport], function(attempt)
        local outcome = attempt { ip = arg[1], port = tonumber(port) }
        if outcome then print(outcome) end
      end)
    end)
  end
  events.sleep(PATIENCE)
  os.exit(0)
end)
