--- Implements the connections of `socket.http`. A connection sends requests and receives responses.
--- Afterwards it is kept for another request or closed. Its methods raise errors, which
--- `socket.protect` converts to `nil, "reason"`.
---@methods-of socket.http
local socket = require "socket"
local ltn12 = require "ltn12"
local core = require "splay.http_core"
local canonic = require("socket.headers").canonic

local M = {}

--- Highest size of a line, and of all header fields of a message together, in bytes.
local LIMIT = 262144
--- Highest number of bytes of a chunk to read at once.
local PIECE = 16384
--- Highest number of kept connections for one server.
local KEPT = 4

--- ```lua
--- net.server(20082, function(s)
---   repeat local line = s:receive() until not line or line == ""
---   s:send("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello")
--- end)
--- local c = http.open("127.0.0.1", 20082)
--- ```
---@class socket.http.Connection
---@field c splay.Tcp|splay.Tls the underlying socket
---@field try fun(...): ... # like `socket.try`, but closes the connection before raising an error
local Connection = {}
Connection.__index = Connection

--- Prepares the request line. It isn't sent until you call `sendheaders`.
---
--- `c:sendrequestline("GET", "/")`
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@param method string? default "GET"
---@param uri string
function Connection:sendrequestline(method, uri)
  local line = (method or "GET") .. " " .. uri .. " HTTP/1.1"
  if line:find("[%z\r\n]") then self.try(nil, "invalid request line") end
  self.line = line .. "\r\n"
  return 1
end

--- Sends the request line and the request headers.
---
--- `c:sendrequestline("GET", "/")`
--- `c:sendheaders({ host = "localhost" })`
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param fields table<string, string|number> the request headers
function Connection:sendheaders(fields)
  local lines = {}
  for name, value in pairs(fields) do
    local line = canonic[tostring(name)] .. ": " .. tostring(value)
    if line:find("[%z\r\n]") then self.try(nil, "invalid header '" .. tostring(name) .. "'") end
    lines[#lines + 1] = line .. "\r\n"
  end
  table.sort(lines)
  local head = (self.line or "") .. table.concat(lines) .. "\r\n"
  self.line = nil
  self.try(self.c:send(head))
  return 1
end

--- Sends the request body. If `fields` includes `content-length`, the body is sent as is.
--- Otherwise, it's sent with chunked encoding.
---
--- ```lua
--- c:sendrequestline("PUT", "/")
--- c:sendheaders({ ["content-length"] = 2 })
--- c:sendbody({ ["content-length"] = 2 }, ltn12.source.string("hi"))
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param fields table<string, string|number> the request headers
---@param source ltn12.Source?
---@param step function? moves one chunk (default `ltn12.pump.step`)
function Connection:sendbody(fields, source, step)
  local mode = fields["content-length"] and "keep-open" or "http-chunked"
  local sink = socket.sink(mode, self.c)
  return self.try(ltn12.pump.all(source or ltn12.source.empty(), sink, step))
end

--- Receives the response's status line.
---
--- ```lua
--- c:sendrequestline("GET", "/")
--- c:sendheaders({})
--- c:receivestatusline()  --> 200, "HTTP/1.1 200 OK"
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@return integer? code nil if the response has no status line (HTTP/0.9)
---@return string status the status line or, if there isn't one, the first bytes of the response
function Connection:receivestatusline()
  local status, reason, partial = self.c:receive(5)
  if not status then
    if partial and #partial > 0 and reason == "closed" then return nil, partial end
    self.try(nil, reason)
  end
  if status ~= "HTTP/" then return nil, status end
  status = self.try(self.c:receive("*l", status))
  local version, code = status:match("^HTTP/(%d+%.?%d*)%s+(%d%d%d)")
  self.version = version
  return self.try(tonumber(code), "malformed status line"), status
end

-- Receives the lines up to the next empty one.
local function receive_fields(c)
  local lines, size = {}, 0
  while true do
    local line, reason = c:receive("*l")
    if not line then return nil, reason end
    lines[#lines + 1] = line
    if line == "" then break end
    size = size + #line
    if size > LIMIT then return nil, "response headers too long" end
  end
  lines[#lines + 1] = ""
  return core.fields(table.concat(lines, "\r\n"))
end

--- Receives the response headers.
---
--- ```lua
--- c:sendrequestline("GET", "/")
--- c:sendheaders({})
--- c:receivestatusline()
--- c:receiveheaders()  --> { ["content-length"] = "5" }
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@return table<string, string> fields the headers, indexed by lowercase name
function Connection:receiveheaders()
  return self.try(receive_fields(self.c))
end

--- Receives the response body.
---
--- ```lua
--- c:sendrequestline("GET", "/")
--- c:sendheaders({})
--- c:receivestatusline()
--- local sink, parts = ltn12.sink.table()
--- c:receivebody(c:receiveheaders(), sink)
--- parts  --> { "hello" }
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param fields table<string, string> the response headers; any trailers that follow the body are
--- added to this table
---@param sink ltn12.Sink
---@param step function? moves one chunk (default `ltn12.pump.step`)
function Connection:receivebody(fields, sink, step)
  local length = tonumber(fields["content-length"])
  local encoding = fields["transfer-encoding"]
  local source
  if encoding and encoding:lower() ~= "identity" then
    source = socket.source("http-chunked", self.c, fields)
  elseif length then
    source = socket.source("by-length", self.c, length)
  else
    source = socket.source("until-closed", self.c)
    self.until_closed = true
  end
  self.try(ltn12.pump.all(source, sink, step))
  self.complete = not self.until_closed
  return 1
end

--- Receives the rest of a response that has no status line (HTTP/0.9).
---
--- ```lua
--- c:sendrequestline("GET", "/")
--- c:sendheaders({})
--- local sink, parts = ltn12.sink.table()
--- c:receive09body("", sink)
--- table.concat(parts):match("hello")  --> "hello"
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param beginning string the bytes that have already been received
---@param sink ltn12.Sink
---@param step function? moves one chunk (default `ltn12.pump.step`)
function Connection:receive09body(beginning, sink, step)
  local source = ltn12.source.rewind(socket.source("until-closed", self.c))
  source(beginning)
  return self.try(ltn12.pump.all(source, sink, step))
end

--- Closes the connection.
---
--- `c:close()  --> 1`
function Connection:close() return self.c:close() end

socket.sinkt["http-chunked"] = function(sock)
  return function(chunk)
    if not chunk then return sock:send("0\r\n\r\n") end
    if chunk == "" then return 1 end
    return sock:send(("%X\r\n"):format(#chunk) .. chunk .. "\r\n")
  end
end

socket.sourcet["http-chunked"] = function(sock, fields)
  local left, ended = 0, false
  return function()
    if ended then return nil end
    if left == 0 then
      local line, reason = sock:receive("*l")
      if not line then return nil, reason end
      left = tonumber("0x" .. (line:match("^%s*(%x+)%s*$") or line:match("^%s*(%x+)%s*;") or ""))
      if not left then return nil, "invalid chunk size" end
      if left == 0 then
        ended = true
        local trailers
        trailers, reason = receive_fields(sock)
        if not trailers then return nil, reason end
        for name, value in pairs(trailers) do
          fields[name] = fields[name] and fields[name] .. ", " .. value or value
        end
        return nil
      end
    end
    local chunk, reason = sock:receive(math.min(left, PIECE))
    if not chunk then return nil, reason end
    left = left - #chunk
    if left == 0 then
      local rest
      rest, reason = sock:receive("*l")
      if rest ~= "" then return nil, reason or "invalid chunk" end
    end
    return chunk
  end
end

--- Connects to a server.
---
--- `connection.open("localhost", 80, socket.tcp, 60)`
---@async
---@param host string
---@param port integer
---@param create fun(): table?, string?
---@param timeout number? seconds for each step
---@return socket.http.Connection
function M.open(host, port, create, timeout)
  local self = setmetatable({ c = socket.try(create()) }, Connection)
  self.try = socket.newtry(function() self:close() end)
  self.try(self.c:settimeout(timeout))
  self.try(self.c:connect(host, port))
  return self
end

-- Kept connections by server.
local pool = {}

-- Requests with the same key can share a connection.
local function key_of(request)
  local proxy = request.proxy
  local key = { request.scheme, request.host:lower(), request.port }
  if proxy then key[#key + 1] = proxy.authority or proxy.host end
  if request.scheme == "https" then key[#key + 1] = require("ssl.https").identity(request) end
  return table.concat(key, " ")
end

-- Tells whether the connection is open and has received nothing.
local function is_quiet(c)
  c:settimeout(0)
  local data, reason = c:receive(1)
  return not data and (reason == "timeout" or reason == "wantread")
end

--- Makes a connection for a request.
---@async
---@param request table request, completed by `socket.http`
---@param settings {TIMEOUT: number?}
---@return socket.http.Connection
function M.new(request, settings)
  local host, port = request.host, request.port
  if request.proxy and request.scheme == "http" then
    host, port = request.proxy.host, request.proxy.port
    if not host then socket.try(nil, "invalid proxy") end
  end
  return M.open(host, port, request.create, settings.TIMEOUT)
end

--- Returns a connection for a request: a kept one if there is one, else a new one.
---@async
---@param request table request, completed by `socket.http`
---@param settings {TIMEOUT: number?}
---@return socket.http.Connection
function M.get(request, settings)
  local kept = request.pooled and pool[key_of(request)]
  while kept and #kept > 0 do
    local self = table.remove(kept)
    if socket.gettime() < self.expires and is_quiet(self.c) then
      self.c:settimeout(settings.TIMEOUT)
      self.reused, self.complete = true, nil
      return self
    end
    self:close()
  end
  return M.new(request, settings)
end

--- Keeps a connection after a response if it can be used again. Otherwise closes it.
---@param self socket.http.Connection
---@param request table
---@param headers table<string, string>
---@param settings {KEEPALIVE: number}
function M.put(self, request, headers, settings)
  local says = (headers.connection or ""):lower()
  local stays = self.version == "1.1" and not says:find("close", 1, true)
    or says:find("keep-alive", 1, true)
  if not (request.pooled and stays and self.complete) then
    self:close()
    return
  end
  local key = key_of(request)
  local kept = pool[key] or {}
  pool[key] = kept
  self.expires = socket.gettime() + settings.KEEPALIVE
  kept[#kept + 1] = self
  if #kept > KEPT then table.remove(kept, 1):close() end
end

--- Closes all kept connections.
---
--- `connection.close_idle()`
function M.close_idle()
  for _, kept in pairs(pool) do
    for _, self in ipairs(kept) do self:close() end
  end
  pool = {}
end

return M
