--- Sockets of the file system ("Unix sockets"), with the interface of LuaSocket 3. They connect
--- programs of one machine, for example with a database. Objects have the methods of TCP and UDP
--- sockets, and paths in place of addresses. They work in `splay run` and `splay lua`, not in the
--- sandbox and not in a simulation. A path has at most 107 bytes and ends at a zero byte, so there
--- are no abstract names.
---
--- ```lua not run: a server is needed
--- local unix = require "socket.unix"
--- local c = unix()
--- c:connect("/run/redis/redis.sock")  --> 1
--- c:send("PING\r\n")
--- ```
---
--- Since: 0.2
local core = require "splay.socket_core"

local M = {}

--- Creates a socket for connections: call `bind` and `listen`, or `connect`. `unix()` and
--- `unix.tcp()` are the same.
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
--- Errors: `nil, "restricted"` in the sandbox, `nil, "no Unix sockets here"` in a simulation.
---@return splay.Tcp? socket nil after an error
---@return string? reason
function M.stream() return core.unix_socket("stream") end

--- Creates a socket for datagrams. A receiver needs `bind`. `sendto` takes a path, and
--- `receivefrom` returns that of the sender, or `""`. A sender waits while the receiver's queue is
--- full. `unix.udp()` is the same.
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
--- Errors: as `stream`.
---@return splay.Udp? socket nil after an error
---@return string? reason
function M.dgram() return core.unix_socket("dgram") end

M.tcp, M.udp, M.__call = M.stream, M.dgram, M.stream

return setmetatable(M, M)
