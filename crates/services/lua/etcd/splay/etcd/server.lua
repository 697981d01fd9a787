--- Implements an embedded server for the etcd v2 API. It speaks HTTP over the instance's sockets,
--- so it also works in a simulation. This file is part of `splay.etcd`.
---@methods-of splay.etcd
local events = require "splay.events"
local socket = require "socket"
local core = require "splay.etcd_core"
local is_node = require("splay.base_core").is_node

local M = {}

--- Maximum total size of a request's headers, in bytes.
local LIMIT = 65536
--- Maximum size of a request body, in bytes.
local MOST_BODY = 10485760
--- Seconds between sweeps for expired keys. etcd uses the same interval.
local SWEEP = 0.5

--- `local server = etcd.serve(2379)`
---@class splay.etcd.Server
---@field port integer
local Server = {}
Server.__index = Server

local BAD = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n"
  .. "Content-Length: 15\r\nConnection: close\r\n\r\n400 Bad Request"

local function chunk(body) return ("%x\r\n"):format(#body) .. body .. "\r\n" end

-- Returns the method, target and fields of a request; false if it is invalid, nil at the end.
local function receive_head(c)
  local line, reason
  repeat line, reason = c:receive("*l") until line ~= ""
  if not line then return nil, reason end
  local method, target, version = line:match("^(%u+) (%S+) HTTP/1%.([01])$")
  if not method then return false end
  local fields, size = {}, #line
  while true do
    line, reason = c:receive("*l")
    if not line then return nil, reason end
    if line == "" then break end
    size = size + #line
    local name, value = line:match("^([^:%s]+):%s*(.-)%s*$")
    if not name or size > LIMIT then return false end
    fields[name:lower()] = value
  end
  return method, target, fields, version
end

local function receive_chunks(c)
  local parts, size = {}, 0
  while true do
    local line, reason = c:receive("*l")
    local length = line and tonumber("0x" .. (line:match("^%s*(%x+)") or ""))
    size = size + (length or 0)
    if not length or size > MOST_BODY then return nil, reason or "invalid chunk" end
    if length == 0 then
      repeat line = c:receive("*l") until not line or line == ""
      return table.concat(parts)
    end
    parts[#parts + 1] = c:receive(length)
    if not c:receive("*l") then return nil, "closed" end
  end
end

local function receive_body(c, fields)
  if (fields.expect or ""):lower() == "100-continue" then
    c:send("HTTP/1.1 100 Continue\r\n\r\n")
  end
  if (fields["transfer-encoding"] or ""):lower() == "chunked" then return receive_chunks(c) end
  local length = tonumber(fields["content-length"] or 0)
  if not length or length < 0 or length > MOST_BODY then return nil, "invalid length" end
  if length == 0 then return "" end
  return c:receive(length)
end

-- Passes notices of the store to the watchers.
local function tell(self)
  local list = core.notices(self.store)
  if not list then return end
  for i = 1, #list, 3 do
    local watcher = self.watchers[list[i]]
    if watcher then
      watcher[#watcher + 1] = list[i + 1]
      if list[i + 2] then
        watcher.last = true
        self.watchers[list[i]] = nil
      end
      events.fire(watcher)
    end
  end
end

-- Deletes expired keys. The thread runs only while some keys have a lifetime.
local function sweep(self)
  if self.sweeper or not core.expire(self.store) then return end
  self.sweeper = events.thread(function()
    repeat
      events.sleep(SWEEP)
      local more = not self.stopped and core.expire(self.store)
      if not self.stopped then tell(self) end
    until not more
    self.sweeper = nil
  end)
end

-- Removes a watcher without a client.
local function forget(self, id)
  if not self.watchers[id] then return end
  self.watchers[id] = nil
  if not self.stopped then core.unwatch(self.store, id) end
end

-- Sends the notices of a watcher until it ends or the client leaves. Returns whether all succeeded.
local function follow(self, c, id, watcher)
  local sentinel = events.thread(function()
    -- A client sends nothing during an answer, so that any event here is the end.
    local _, reason = c:receive(1)
    if reason ~= "timeout" then
      watcher.gone = true
      events.fire(watcher)
    end
  end)
  local sent = 0
  while true do
    while sent < #watcher do
      sent = sent + 1
      if not c:send(chunk(watcher[sent])) then watcher.gone = true end
      watcher[sent] = false
    end
    if watcher.gone or watcher.last then break end
    events.wait(watcher)
  end
  events.kill(sentinel)
  forget(self, id)
  return not watcher.gone and c:send("0\r\n\r\n")
end

-- Answers one request. Returns whether another can follow.
local function answer(self, c)
  local method, target, fields, version = receive_head(c)
  if method == nil then return false end
  local body = method and receive_body(c, fields)
  if not body then
    c:send(BAD)
    return false
  end
  local says = (fields.connection or ""):lower()
  local stays = version == "1" and not says:find("close", 1, true)
    or says:find("keep-alive", 1, true)
  if self.stopped then return false end
  local reply, id, stream, first =
    core.handle(self.store, method, target, fields["content-type"], body, not stays)
  if method == "PUT" or method == "POST" or method == "DELETE" then
    tell(self)
    sweep(self)
  end
  local watcher = id and { first, last = first and not stream }
  -- Before the server sends the header: meanwhile, changes can happen.
  if id and not first then self.watchers[id] = watcher end
  if not c:send(reply) then
    if id then forget(self, id) end
    return false
  end
  if id and not follow(self, c, id, watcher) then return false end
  return stays
end

--- Stops the server, closes its connections and deletes its data.
---
--- `etcd.serve(2390):stop()`
function Server:stop()
  if self.stopped then return end
  self.stopped = true
  self.listener:close()
  events.kill(self.thread)
  for _, c in pairs(self.clients) do c:close() end
  core.close(self.store)
end

--- Creates a server; see `splay.etcd`.
---@param port integer|table
---@param name string?
---@return splay.etcd.Server? server nil if the port can't be bound
---@return string? reason
function M.serve(port, name)
  local ip = core.default_ip
  if is_node(port) then ip, port = port.ip or ip, port.port end
  local listener, reason = socket.bind(ip, port, 1024)
  if not listener then return nil, reason end
  listener:settimeout(nil)
  local _, bound = listener:getsockname()
  local host = ip == "*" and "127.0.0.1" or ip
  local store
  store, reason = core.open(name or "default", ("http://%s:%d"):format(host, bound))
  if not store then
    listener:close()
    return nil, reason
  end
  local self = setmetatable({
    port = tonumber(bound), listener = listener, store = store, watchers = {}, clients = {},
  }, Server)
  self.thread = events.thread(function()
    local accepted = 0
    while true do
      local c, why = listener:accept()
      if c then
        accepted = accepted + 1
        local number = accepted
        self.clients[number] = c
        events.thread(function()
          c:settimeout(nil)
          c:setoption("tcp-nodelay", true)
          repeat until not answer(self, c)
          c:close()
          self.clients[number] = nil
        end)
      elseif why == "closed" then
        return
      else
        events.sleep(0.1) -- for example, no file descriptor is free: avoid a busy loop
      end
    end
  end)
  return self
end

return M
