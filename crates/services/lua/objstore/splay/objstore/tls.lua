--- Serves an object store over TLS. This file is part of `splay.objstore`. Clients keep connections
--- for further calls. A call is a bencoded block with a name and arguments. The answer is a
--- bencoded block too. Clients can reach only the functions of the store.
local benc = require "splay.benc"
local events = require "splay.events"
local llenc = require "splay.llenc"
local socket = require "splay.socket"
local ssl = require "ssl"
local is_node = require("splay.base_core").is_node

local M = {}

--- Highest size of a call or an answer in bytes, as in `splay.rpc`.
local MOST_BYTES = 256 * 1024 * 1024
--- Seconds for the TLS handshake of a client.
local HANDSHAKE = 10
--- Highest number of idle connections.
local IDLE = 16
--- Seconds for a call without a timeout, as in `splay.rpc`.
local DEFAULT_TIMEOUT = 60

-- Servers ----------------------------------------------------------------------------------------

-- Returns whether the function returned, and its value or the reason.
local function answer(functions, prefix, call)
  local name = type(call) == "table" and type(call[1]) == "string" and call[1] or "nothing"
  local called = name:sub(1, #prefix) == prefix and functions[name:sub(#prefix + 1)]
  if not called then return false, "not available to remote callers: " .. name end
  return pcall(called, unpack(call, 2, table.maxn(call)))
end

local function converse(c, context, functions, prefix)
  local secured = assert(ssl.wrap(c, context))
  secured:settimeout(HANDSHAKE)
  if secured:dohandshake() then
    secured:settimeout(nil)
    repeat
      local request = llenc.receive(secured, MOST_BYTES)
      local readable, call = pcall(benc.decode, request)
      local done = request and readable
        and llenc.send(secured, benc.encode { answer(functions, prefix, call) })
    until not done
  end
  secured:close()
end

--- Serves calls of the given functions until the instance ends.
---@param functions table<string, function> each returns one value
---@param service splay.objstore.Service settings with `port` and `tls`
---@return true? ok nil after an error
---@return string? reason
function M.serve(functions, service)
  local context, reason = require("splay.socket.certificates").context(service.tls)
  if not context then return nil, reason end
  local node = is_node(service.port) and service.port or { port = service.port }
  local listener
  listener, reason = socket.bind(node.ip or "*", node.port)
  if not listener then return nil, reason end
  listener:settimeout(nil)
  local prefix = (service.name or "object_store") .. "."
  events.thread(function()
    while true do
      local c, why = listener:accept()
      if c then
        c:setoption("tcp-nodelay", true)
        c:setoption("keepalive", true)
        events.thread(function() converse(c, context, functions, prefix) end)
      elseif why == "closed" then
        return
      elseif why ~= "timeout" then
        require("splay.log").new(3, "[splay.objstore]"):warn("accept: " .. tostring(why))
        events.sleep(0.1) -- for example, no file descriptor is free: avoid a busy loop
      end
    end
  end)
  return true
end

-- Clients ----------------------------------------------------------------------------------------

-- Tells whether the connection is open and has received nothing.
local function is_quiet(c)
  c:settimeout(0)
  local data, reason = c:receive(1)
  return not data and (reason == "timeout" or reason == "wantread")
end

local function connect(self, node, left)
  if not self.context then
    local context, reason = ssl.newcontext(self.parameters)
    if not context then return nil, reason end
    self.context = context
  end
  local c = socket.tcp()
  c:settimeout(left())
  local ok, reason = c:connect(node.ip, node.port)
  if not ok then
    c:close()
    return nil, reason
  end
  c:setoption("tcp-nodelay", true)
  c = assert(ssl.wrap(c, self.context))
  c:settimeout(left())
  ok, reason = c:dohandshake()
  if ok then return c end
  c:close()
  return nil, reason
end

--- Makes the remote calls over TLS, in place of `splay.rpc`.
---@param tls splay.objstore.Trust
---@return table carrier its `acall` works like that of `splay.rpc`
function M.carrier(tls)
  local self = { parameters = { mode = "client" } }
  for name, value in pairs(tls) do self.parameters[name] = value end
  local idle = {}

  function self.acall(node, call, timeout)
    local over = socket.gettime() + (timeout or DEFAULT_TIMEOUT)
    local function left() return math.max(over - socket.gettime(), 0.001) end
    local c, reason = table.remove(idle), nil
    while c and not is_quiet(c) do
      c:close()
      c = table.remove(idle)
    end
    if not c then
      c, reason = connect(self, node, left)
      if not c then return false, reason end
    end
    c:settimeout(left())
    local sent, reply
    sent, reason = llenc.send(c, benc.encode(call))
    if sent then
      c:settimeout(left())
      reply, reason = llenc.receive(c, MOST_BYTES)
    end
    if not reply or #idle >= IDLE then c:close() else idle[#idle + 1] = c end
    if not reply then return false, reason end
    reply = benc.decode(reply)
    if not reply[1] then return false, reply[2] end
    return true, { reply[2] }
  end
  return self
end

return M
