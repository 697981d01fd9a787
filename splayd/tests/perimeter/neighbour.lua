-- Serves in every way, or tries every way into a node that serves. It needs three ports.
--   serve SECONDS           serves, and tries the next instance as a member of the job
--   try IP PORT [TIMEOUT]   tries that node as an outsider; with END in `job.env`, also to end it
require "splay.base"
local messages, net = require "splay.messages", require "splay.net"
local objstore = require "splay.objstore"
local rpc, urpc, rpcq = require "splay.rpc", require "splay.urpc", require "splay.rpcq"

local TIMEOUT = 2

local function at(node, offset) return { ip = node.ip, port = node.port + offset } end

function add(a, b) return a + b end
counter, ring, me = 7, { nodes = { job.first }, next = function() return 2 end }, job.me
list = setmetatable({ "a" }, { __index = table })
object = setmetatable({}, { __index = { method = function() return true end } })
computed = setmetatable({}, { __index = function(_, key) return key == "env" and job.env or 1 end })
loaded = loadstring "return 3"
local OWN = {
  { "add", 1, 2 }, { "counter" }, { "ring.nodes" }, { "ring.nodes[1].ip" }, { "ring.next" },
  { "me" }, { "list" }, { "list[1]" }, { "object.method" }, { "computed.x" }, { "loaded" },
  { "missing" }, { "object_store.list" },
}

G, system, env, say, logger = _G, os, job.env, print, log.new(1, "[logger]")
bag, keyed = { deep = { job.env } }, { [job.env] = true }
heir, strings = setmetatable({}, { __index = job }), getmetatable ""
modules, all_seeing, clock = package.loaded, setmetatable({}, { __index = _G }), misc.time
settings, write = urpc.settings, logger.print
local NOT_OWN = {
  { "job.env.KEY" }, { "job" }, { "job['position']" }, { "arg[1]" }, { "print", "written" },
  { "os.time" }, { "math.pi" }, { "tostring", 1 }, { "events.count" }, { "splay.misc.time" },
  { "splay.urpc.mode" }, { "log.global_level" }, { "G.job.env.KEY" }, { "system.time" },
  { "env" }, { "env.KEY" }, { "say", "written" }, { "logger.print", {}, "written" },
  { "write", {}, "written" }, { "bag" }, { "bag.deep[1].KEY" }, { "keyed" }, { "heir.ref" },
  { "strings.__index.rep", "x", 2 }, { "modules.os.time" }, { "all_seeing.job.env.KEY" },
  { "clock" }, { "settings.default_timeout" }, { "list.concat", { "a" } }, { "computed.env" },
  { "socket.gettime" },
}

local function serve()
  objstore.serve(objstore.open())
  assert(rpc.server(job.me))
  assert(urpc.server(job.me))
  assert(rpcq.server(at(job.me, 1)))
  function messages.on.question(from) messages.send(from, "answer") end
  assert(net.server(at(job.me, 2), function(connection)
    connection:send "hello\n"
    connection:send((connection:receive() or "") .. "\n")
  end))
  local udp = socket.udp()
  assert(udp:setsockname(job.me.ip, job.me.port + 2))
  events.thread(function()
    while true do udp:sendto(udp:receivefrom()) end
  end)
end

-- Returns "all", "none", or the names of the calls that the node withholds.
local function reached(kind, node, calls)
  local withheld = {}
  for _, call in ipairs(calls) do
    local ok, reason = kind.acall(node, call, 20)
    if not ok and reason:find "^not available" then withheld[#withheld + 1] = call[1] end
  end
  if #withheld == 0 then return "all" end
  return #withheld == #calls and "none" or "all but " .. table.concat(withheld, " ")
end

local function try_calls(kind, node, timeout)
  if not kind.ping(node, timeout) and not kind.acall(node, "counter", timeout) then
    return "closed"
  end
  return ("sum %s, key %s, own %s, others %s"):format(
    kind.call(node, { "add", 1, 2 }), (kind.call(node, "job.env.KEY")),
    reached(kind, node, OWN), reached(kind, node, NOT_OWN))
end

local function try_messages(node, timeout)
  function messages.on.answer() events.fire "answer" end
  messages.send(node, "question")
  return events.wait("answer", timeout)
end

local function try_tcp(node, timeout)
  local connection = assert(socket.connect(node.ip, node.port))
  connection:settimeout(timeout)
  return connection:receive() == "hello" and connection:send "echo\n"
    and connection:receive() == "echo"
end

local function try_udp(node, timeout)
  local udp = socket.udp()
  udp:settimeout(timeout)
  assert(udp:setpeername(node.ip, node.port))
  udp:send "longer than the proof of a job"
  return udp:receive() == "longer than the proof of a job"
end

local function try(who, node, timeout)
  local function tell(what, result) print(("%s %s: %s"):format(who, what, result)) end
  tell("rpc", try_calls(rpc, node, timeout))
  tell("urpc", try_calls(urpc, node, timeout))
  tell("rpcq", try_calls(rpcq, at(node, 1), timeout))
  tell("messages", try_messages(node, timeout) and "open" or "closed")
  tell("tcp", try_tcp(at(node, 2), timeout) and "open" or "closed")
  tell("udp", try_udp(at(node, 2), timeout) and "open" or "closed")
end

events.run(function()
  if arg[1] == "try" then
    local node = { ip = arg[2], port = tonumber(arg[3]) }
    try("outsider", node, tonumber(arg[4]) or TIMEOUT)
    for _, call in ipairs { { "os.exit", 3 }, { "system.exit", 3 }, { "events.exit" } } do
      if job.env.END then rpc.acall(node, call, TIMEOUT) end
    end
  else
    serve()
    local next_node = job.nodes[job.position % job.total + 1]
    while not rpc.ping(next_node) do events.sleep(0.1) end
    try("member " .. job.position, next_node, 20)
    events.sleep(tonumber(arg[2]))
    print "served"
  end
  events.exit()
end)
