-- Each of two instances asks the other in every way. It prints the ways in which it got an answer,
-- and both ends saw the right sender. It needs two ports.
require "splay.base"
local layer, messages, urpc = require "splay.layer", require "splay.messages", require "splay.urpc"

local TIMEOUT, LARGE = 5, ("x"):rep(100000)

local other = job.nodes[3 - job.position]
local links, self = messages.reliable(), layer.new "asking"
local calls = self:rpc(TIMEOUT)

local function is_other(from, offset)
  return from.ip == other.ip and from.port == other.port + (offset or 0)
end

local function answered(from, was_known) events.fire("answer", was_known and is_other(from)) end
local function wait() return select(2, events.wait("answer", TIMEOUT)) == true end

messages.on.answer, self.on.answer = answered, answered
function messages.on.question(from) messages.send(from, "answer", is_other(from)) end
function messages.on.on_link(from) links.send(from, "answer", is_other(from)) end
function self.on.question(from, text) self.send(from, "answer", is_other(from), text) end
function calls.serve.echo(text) return text end
function echo(text) return text end

local udp = socket.udp()
assert(udp:setsockname(job.me.ip, job.me.port + 1))

local function serve_udp()
  while true do
    local text, ip, port = udp:receivefrom()
    if text == "question" then udp:sendto("answer", ip, port) end
    if text == "answer" then events.fire("answer", is_other({ ip = ip, port = port }, 1)) end
  end
end

local function ask_as_client()
  local client = socket.udp()
  client:settimeout(TIMEOUT)
  client:sendto("question", other.ip, other.port + 1)
  local text, ip, port = client:receivefrom()
  return text == "answer" and is_other({ ip = ip, port = port }, 1)
end

events.run(function()
  assert(urpc.server(job.me))
  events.thread(serve_udp)
  events.sleep(1)
  local right = {}
  local function way(name, ok) right[#right + 1] = ok and name or nil end
  messages.send(other, "question")
  way("messages", wait())
  links.send(other, "on_link")
  way("links", wait())
  self.send(other, "question", LARGE)
  way("transfers", wait())
  way("layer-calls", calls.call(other, { "echo", LARGE }) == LARGE)
  way("urpc", urpc.call(other, { "echo", "text" }, TIMEOUT) == "text")
  udp:sendto("question", other.ip, other.port + 1)
  way("udp", wait())
  way("udp-client", ask_as_client())
  print("right: " .. table.concat(right, " "))
  events.sleep(1)
  events.exit()
end)
