--- Implements the client side of line-based protocols such as SMTP and FTP. Each command is a
--- single line, and each reply consists of a code and one or more lines of text.
---
--- ```lua
--- net.server(20024, function(s)
---   s:send("220 localhost ready\r\n")
---   for line in function() return s:receive() end do s:send("250 heard " .. line .. "\r\n") end
--- end)
--- local c = tp.connect("127.0.0.1", 20024)
--- c:check("2..")  --> 220, "220 localhost ready"
--- c:command("helo", "me")
--- c:check(250)    --> 250, "250 heard HELO me"
--- ```
local socket = require "socket"
local ltn12 = require "ltn12"

---@class socket.tp
local M = {
  --- The timeout for each network operation, in seconds (default 60).
  TIMEOUT = 60,
}

--- Highest size of a reply in bytes.
local LIMIT = 262144

--- ```lua
--- net.server(20025, function(s)
---   s:send("220 localhost ready\r\n")
---   for line in function() return s:receive() end do s:send("250 heard " .. line .. "\r\n") end
--- end)
--- local c = assert(tp.connect("127.0.0.1", 20025))
--- ```
---@class socket.tp.Connection
---@field c splay.Tcp|splay.Tls the underlying socket
local Connection = {}
Connection.__index = Connection

-- Receives a reply and returns its code and all its lines.
local function receive_reply(c)
  local line, reason = c:receive()
  if not line then return nil, reason end
  local reply, size = { line }, #line
  local code, separator = line:match("^(%d%d%d)(.?)")
  if not code then return nil, "invalid server reply" end
  if separator == "-" then
    repeat
      line, reason = c:receive()
      if not line then return nil, reason end
      size = size + #line
      if size > LIMIT then return nil, "server reply too long" end
      reply[#reply + 1] = line
      local current, after = line:match("^(%d%d%d)(.?)")
    until current == code and after ~= "-"
  end
  return code, table.concat(reply, "\n")
end

--- Receives a reply and checks its code.
---
--- `c:check({ "1..", "2.." })  --> 220, "220 localhost ready"`
---
--- Errors: `nil, "reason"`, where the reason is the server's reply, "invalid server reply",
--- "server reply too long", or a network error.
---@async
---@param ok string|number|(string|number)[]|fun(code: integer, reply: string): any, any the codes
--- to accept: a pattern, an array of patterns, or a function that is called with the code and the
--- reply
---@return any code the reply code as a number, or nil if the check fails
---@return any reply the reply, or the error message on failure
function Connection:check(ok)
  local code, reply = receive_reply(self.c)
  if not code then return nil, reply end
  if type(ok) == "function" then return ok(tonumber(code), reply) end
  for _, pattern in ipairs(type(ok) == "table" and ok or { ok }) do
    if code:find(tostring(pattern)) then return tonumber(code), reply end
  end
  return nil, reply
end

--- Sends a command with an optional argument.
---
--- `c:command("mail", "FROM:<me@localhost>")  --> 26`
--- `c:command("two\r\nlines")                 --> nil, "invalid command"`
---
--- Errors: `nil, "invalid command"` if the command or its argument contains a line break, or
--- `nil, "reason"` on a network error.
---@async
---@param command string
---@param argument string|number|nil
---@return integer? bytes nil on error
---@return string? reason
function Connection:command(command, argument)
  command = command:upper()
  if argument then command = command .. " " .. argument end
  if command:find("[%z\r\n]") then return nil, "invalid command" end
  return self.c:send(command .. "\r\n")
end

--- Performs a single read and passes the data to a sink.
---
--- `c:sink(ltn12.sink.null())  --> 1`
---
--- Errors: whatever the sink returns.
---@async
---@param sink ltn12.Sink
---@param pattern string|integer|nil what to read, as for `Tcp:receive`
---@return any ok
---@return any reason
function Connection:sink(sink, pattern)
  return sink(self.c:receive(pattern))
end

--- Sends raw data.
---
--- `c:send("noop\r\n")  --> 6`
---
--- Errors: the same as for `Tcp:send`.
---@async
---@param data string
---@return integer? last
---@return string? reason
function Connection:send(data) return self.c:send(data) end

--- Receives raw data.
---
--- `c:receive()  --> "220 localhost ready"`
---
--- Errors: the same as for `Tcp:receive`.
---@async
---@param pattern string|integer|nil what to read, as for `Tcp:receive`
---@return string? data
---@return string? reason
function Connection:receive(pattern) return self.c:receive(pattern) end

--- Returns the file descriptor, for use by `socket.select`.
---
--- `c:getfd()  --> e.g. 12`
---@return integer
function Connection:getfd() return self.c:getfd() end

--- Returns true if there is unread data in the receive buffer.
---
--- `c:dirty()  --> false`
---@return boolean
function Connection:dirty() return self.c:dirty() end

--- Returns the connection's underlying socket.
---
--- `c:getcontrol():getpeername()  --> "127.0.0.1", 20025, "inet"`
---@return splay.Tcp
function Connection:getcontrol() return self.c end

--- Sends all the data from a source.
---
--- `c:source(ltn12.source.string("noop\r\n"))  --> 1`
---
--- Errors: any error from the source or from `Tcp:send`.
---@async
---@param source ltn12.Source
---@param step function? moves one chunk (default `ltn12.pump.step`)
---@return integer? one
---@return any reason
function Connection:source(source, step)
  return ltn12.pump.all(source, socket.sink("keep-open", self.c), step)
end

--- Upgrades the connection to TLS. See `ssl.wrap`.
---
--- ```lua not run: requires a server with a certificate
--- c:secure({ mode = "client", cafile = "ca.pem" })  --> 1
--- ```
---
--- Errors: `nil, "reason"` if `ssl.wrap` or the handshake fails.
---@async
---@param parameters ssl.Parameters
---@return integer? one nil on error
---@return string? reason
function Connection:secure(parameters)
  local wrapped, reason = require("ssl").wrap(self.c, parameters)
  if not wrapped then return nil, reason end
  self.c = wrapped
  local ok
  ok, reason = wrapped:dohandshake()
  if not ok then return nil, reason end
  return 1
end

--- Closes the connection.
---
--- `c:close()  --> 1`
---@return integer one
function Connection:close()
  self.c:close()
  return 1
end

--- Connects to a server.
---
--- `tp.connect("127.0.0.1", 1)  --> nil, "connection refused"`
---
--- Errors: `nil, "reason"` on a network error.
---@async
---@param host string
---@param port integer|string
---@param timeout number? the timeout for each operation, in seconds (default `TIMEOUT`)
---@param create (fun(): table?, string?)? creates the socket (default `socket.tcp`)
---@return socket.tp.Connection? connection nil on error
---@return string? reason
function M.connect(host, port, timeout, create)
  local c, reason = (create or socket.tcp)()
  if not c then return nil, reason end
  c:settimeout(timeout or M.TIMEOUT)
  local ok
  ok, reason = c:connect(host, port)
  if not ok then
    c:close()
    return nil, reason
  end
  return setmetatable({ c = c }, Connection)
end

return M
