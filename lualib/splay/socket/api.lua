--- Provides cooperative sockets with the LuaSocket 3 API. A blocking operation suspends only the
--- calling thread. Any function that takes an address and a port also accepts a node
--- (`{ip=, port=}`) in their place. See `Tcp` and `Udp` for the methods of socket objects.
---
--- ```lua
--- local server = assert(socket.bind("*", 20000))
--- events.thread(function() server:accept():send("hello\n") end)
--- socket.connect("127.0.0.1", 20000):receive()  --> "hello"
--- ```
---@body-of splay.socket
local core, base = require "splay.socket_core", require "splay.base_core"
local is_node = base.is_node

---@class splay.socket
local M = {
  _VERSION = "LuaSocket 3.1.0",
  _DEBUG = false,
  --- The maximum number of sockets for `select` (1048576).
  _SETSIZE = 1048576,
  --- The value that `getfd` returns for a closed socket.
  _SOCKETINVALID = -1,
  --- The default maximum datagram size for a UDP `receive` (8192 bytes).
  _DATAGRAMSIZE = 8192,
  --- The chunk size used by `socket.source` (2048 bytes).
  BLOCKSIZE = 2048,
  --- Functions for resolving host names and addresses.
  ---@type table<string, function>
  dns = {},
}

--- Creates a TCP socket. The first address you use with it determines whether it is IPv4 or IPv6.
---
--- `socket.tcp():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Tcp? s nil on error
---@return string? reason
M.tcp = core.tcp

--- Creates an IPv4 TCP socket.
---
--- `socket.tcp4():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Tcp? s nil on error
---@return string? reason
M.tcp4 = core.tcp4

--- Creates an IPv6 TCP socket.
---
--- `socket.tcp6():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Tcp? s nil on error
---@return string? reason
M.tcp6 = core.tcp6

--- Creates a UDP socket. The first address you use with it determines whether it is IPv4 or IPv6.
---
--- `socket.udp():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Udp? s nil on error
---@return string? reason
M.udp = core.udp

--- Creates an IPv4 UDP socket.
---
--- `socket.udp4():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Udp? s nil on error
---@return string? reason
M.udp4 = core.udp4

--- Creates an IPv6 UDP socket.
---
--- `socket.udp6():close()  --> 1`
---
--- Errors: `nil, "reason"`, where the reason is "Too many open files" or "restricted".
---@return splay.Udp? s nil on error
---@return string? reason
M.udp6 = core.udp6

--- Waits until at least one socket is ready for reading or writing. The returned arrays are also
--- keyed by socket, so you can check directly whether a particular socket is ready.
---
--- ```lua
--- local u = socket.udp()
--- u:setsockname("127.0.0.1", 20303)
--- socket.select({ u }, nil, 0.1)                         --> {}, {}, "timeout"
--- socket.udp():sendto("hello", "127.0.0.1", 20303)
--- #socket.select({ u }, nil, 1)  --> 1
--- ```
---
--- Errors: returns "timeout" as the third value if no socket becomes ready in time.
---@async
---@param readers table[]? sockets to watch for reading, or nil for none
---@param writers table[]? sockets to watch for writing, or nil for none
---@param timeout number? timeout in seconds, or nil to wait indefinitely
---@return table readable the sockets that are ready for reading
---@return table writable the sockets that are ready for writing
---@return string? reason "timeout" if both arrays are empty
M.select = core.select

--- Suspends the current thread, like `events.sleep`.
---
--- `socket.sleep(0.1)`
---@async
---@param seconds number
M.sleep = core.sleep

--- Returns the time in seconds since the Unix epoch (1970), including fractions of a second.
---
--- `socket.gettime()  --> e.g. 1700000000.123456`
---@return number seconds
M.gettime = core.gettime

--- Drops the first `n` values of `...` and returns the rest.
---
--- `socket.skip(1, "a", "b", "c")  --> "b", "c"`
---@param n integer number of values to drop
---@param ... any
---@return any ... the remaining arguments
M.skip = core.skip

--- Resolves a host name to an IP address.
---
--- `socket.dns.toip("127.0.0.1")  --> "127.0.0.1", ...`
---
--- Errors: `nil, "host not found"`.
---@async
---@param host string
---@return string? ip nil if the name is unknown
---@return table|string resolved a table with the fields `name`, `alias` and `ip` (a list of all the
--- addresses), or the error message on failure
M.dns.toip = core.dns.toip

--- Looks up the host name for an IP address.
---
--- ```lua not run: machines have different names
--- socket.dns.tohostname("127.0.0.1")  --> "localhost", { name = "localhost", ... }
--- ```
---
--- Errors: `nil, "host not found"`.
---@async
---@param ip string
---@return string? host nil if the address has no name
---@return table|string resolved a table with the fields `name`, `alias` and `ip` (a list of all the
--- addresses), or the error message on failure
M.dns.tohostname = core.dns.tohostname

--- Resolves a host name to all of its IPv4 and IPv6 addresses.
---
--- `socket.dns.getaddrinfo("127.0.0.1")[1].addr  --> "127.0.0.1"`
---
--- Errors: `nil, "reason"`.
---@async
---@param host string
---@return {family: string, addr: string}[]? addresses nil on error
---@return string? reason
M.dns.getaddrinfo = core.dns.getaddrinfo

--- Looks up all the host names for an IP address.
---
--- ```lua not run: machines have different names
--- socket.dns.getnameinfo("127.0.0.1")  --> { "localhost" }
--- ```
---
--- Errors: `nil, "reason"`.
---@async
---@param ip string
---@return string[]? names nil on error
---@return string? reason
M.dns.getnameinfo = core.dns.getnameinfo

--- Returns this machine's host name.
---
--- `type(socket.dns.gethostname())  --> "string"`
---@return string name
M.dns.gethostname = core.dns.gethostname

local function connect(new, ip, port, lip, lport)
  local s, reason = new()
  if not s then return nil, reason end
  local ok = true
  if lip then
    ok, reason = s:bind(lip, lport)
  end
  if ok then
    ok, reason = s:connect(ip, port)
  end
  if ok then return s end
  s:close()
  return nil, reason
end

--- Connects to a host, optionally from a given local address.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 20300))
--- local c = socket.connect({ ip = "127.0.0.1", port = 20300 })
--- c:getpeername()                 --> "127.0.0.1", 20300, "inet"
--- socket.connect("127.0.0.1", 1)  --> nil, "connection refused"
--- ```
---
--- Errors: `nil, "reason"`, with reasons such as "connection refused", "timeout" and "host or
--- service not provided, or not known"; see [errors](../errors.md).
---@async
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@param lip string|splay.Node? local address or node (omit `lport` if you pass a node)
---@param lport integer|string|nil local port
---@param family string? "inet", "inet6" or "unspec"
---@return splay.Tcp? s nil on error
---@return string? reason
function M.connect(ip, port, lip, lport, family)
  if is_node(ip) then
    ip, port, lip, lport, family = ip.ip, ip.port, port, lip, lport
  end
  if is_node(lip) then
    lip, lport, family = lip.ip, lip.port, lport
  end
  local new = family == "inet" and core.tcp4 or family == "inet6" and core.tcp6 or core.tcp
  return connect(new, ip, port, lip, lport or 0)
end

local connect_any = M.connect
local function of_family(family)
  return function(ip, port, lip, lport)
    if is_node(ip) then ip, port, lip, lport = ip.ip, ip.port, port, lip end
    if is_node(lip) then lip, lport = lip.ip, lip.port end
    return connect_any(ip, port, lip, lport, family)
  end
end

--- Connects like `socket.connect`, but only over IPv4.
---
--- `local server = assert(socket.bind("127.0.0.1", 20301))`
--- `socket.connect4("127.0.0.1", 20301):getfamily()  --> "inet"`
---
--- Errors: `nil, "reason"`, with reasons such as "connection refused", "timeout" and "host or
--- service not provided, or not known"; see [errors](../errors.md).
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@param lip string|splay.Node? local address or node (omit `lport` if you pass a node)
---@param lport integer|string|nil local port
---@return splay.Tcp?
---@return string?
M.connect4 = of_family "inet"

--- Connects like `socket.connect`, but only over IPv6.
---
--- `socket.connect6("::1", 1)  --> nil, "connection refused"`
---
--- Errors: `nil, "reason"`, with reasons such as "connection refused", "timeout" and "host or
--- service not provided, or not known"; see [errors](../errors.md).
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@param lip string|splay.Node? local address or node (omit `lport` if you pass a node)
---@param lport integer|string|nil local port
---@return splay.Tcp?
---@return string?
M.connect6 = of_family "inet6"

--- Creates a listening TCP socket. The port can be reused as soon as the socket is closed.
---
--- `local server = assert(socket.bind("*", 20302))`
--- `socket.bind("*", 20302)  --> nil, "address already in use"`
---
--- Errors: `nil, "reason"`, with reasons such as "address already in use".
---@param ip string|splay.Node local address, `"*"` for all addresses, or a node (omit `port` if you
--- pass a node)
---@param port integer|string|nil local port, or 0 to let the operating system choose one
---@param backlog integer? maximum number of connections waiting to be accepted
---@return splay.Tcp? s nil on error
---@return string? reason
function M.bind(ip, port, backlog)
  if is_node(ip) then ip, port, backlog = ip.ip or "*", ip.port, port end
  local s, reason = core.tcp()
  if not s then return nil, reason end
  s:setoption("reuseaddr", true)
  local ok
  ok, reason = s:bind(ip, port)
  if ok then
    ok, reason = s:listen(backlog)
  end
  if ok then return s end
  s:close()
  return nil, reason
end

-- try, newtry, protect, choose, sink, source and headers are loaded at their first use.
--
setmetatable(M, {
  __index = function(t, name)
    if name == "headers" then return require "socket.headers" end
    if name == "infos" or name == "limits" or name == "stats" then
      -- Programs of a job read these, whether the job has limits or not.
      return base.globals().job and require("splay.restricted_socket").wrap(t)[name]
    end
    local more = require "splay.socket.helpers"
    if rawget(t, "try") == nil then
      for key, value in pairs(more) do rawset(t, key, value) end
    end
    return more[name]
  end,
})

if core.restricted() then require("splay.restricted_socket").wrap(M) end

return M
