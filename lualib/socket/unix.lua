--- Provides Unix domain sockets with LuaSocket 3's API. Use them to talk to another program on the
--- same machine, such as a database. They have the same methods as TCP and UDP sockets, but take
--- file system paths instead of addresses.
---
--- Unix sockets work in `splay run` and `splay lua`, but not in the sandbox or in a simulation. A
--- path is limited to 107 bytes and ends at the first zero byte, so abstract socket names aren't
--- supported.
---
--- ```lua not run: requires a server
--- local unix = require "socket.unix"
--- local c = unix()
--- c:connect("/run/redis/redis.sock")  --> 1
--- c:send("PING\r\n")
--- ```
local core = require "splay.socket_core"

local M = {}

--- Creates a stream socket. Call `bind` and `listen` to use it as a server, or `connect` to use it
--- as a client. `unix()` and `unix.tcp()` are aliases.
---
--- ```lua not run: a simulation has no such sockets
--- local name = os.tmpname()
--- os.remove(name)
--- local server, client = unix.stream(), unix.stream()
--- server:bind(name)  --> 1
--- server:listen()
--- client:connect(name)
--- client:send("hello\n")
--- server:accept():receive()  --> "hello"
--- os.remove(name)
--- ```
---
--- Errors: `nil, "restricted"` in the sandbox, or `nil, "no Unix sockets here"` in a simulation.
---@return splay.Tcp? socket nil on error
---@return string? reason
function M.stream() return core.unix_socket("stream") end

--- Creates a datagram socket. To receive datagrams, call `bind` first. `sendto` takes a path, and
--- `receivefrom` returns the sender's path, or `""` if the sender has none. Sending blocks while
--- the receiver's queue is full. `unix.udp()` is an alias.
---
--- ```lua not run: a simulation has no such sockets
--- local name = os.tmpname()
--- os.remove(name)
--- local receiver, sender = unix.dgram(), unix.dgram()
--- receiver:bind(name)
--- sender:sendto("hello", name)  --> 5
--- receiver:receive()            --> "hello"
--- os.remove(name)
--- ```
---
--- Errors: the same as for `stream`.
---@return splay.Udp? socket nil on error
---@return string? reason
function M.dgram() return core.unix_socket("dgram") end

M.tcp, M.udp, M.__call = M.stream, M.dgram, M.stream

return setmetatable(M, M)
