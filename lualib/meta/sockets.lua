---@meta
-- Describes the native socket objects (`splay.socket_core`) by hand.

--- A TCP socket, which is either a connection or a listening socket.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = assert(socket.connect("127.0.0.1", port))
--- local s = server:accept()
--- ```
---@class splay.Tcp
local Tcp = {}

--- Connects to a host. Resolving a host name suspends only the calling thread.
---
--- `socket.tcp():connect("127.0.0.1", port)  --> 1`
--- `socket.tcp():connect("127.0.0.1", 1)     --> nil, "connection refused"`
---
--- Errors: `nil, "reason"`, where the reason is "connection refused", "timeout",
--- "already connected" or another network error; see [errors](../errors.md).
---@async
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:connect(ip, port) end

--- Binds the socket to a local address. Use `"*"` to bind to all addresses (in `splay run`, to
--- loopback), and port 0 to let the operating system choose a port.
---
--- `socket.tcp():bind("127.0.0.1", 0)     --> 1`
--- `socket.tcp():bind("127.0.0.1", port)  --> nil, "address already in use"`
---
--- Errors: `nil, "reason"`, with reasons such as "address already in use", "permission denied" and
--- "restricted".
---@param ip string|splay.Node local address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:bind(ip, port) end

--- An alias for `connect`, named after the equivalent UDP method.
---
--- `socket.tcp():setpeername("127.0.0.1", port)  --> 1`
---
--- Errors: the same as for `connect`.
---@async
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:setpeername(ip, port) end

--- An alias for `bind`, named after the equivalent UDP method.
---
--- `socket.tcp():setsockname("127.0.0.1", 0)  --> 1`
---
--- Errors: the same as for `bind`.
---@param ip string|splay.Node local address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:setsockname(ip, port) end

--- Starts listening for connections on a bound socket.
---
--- ```lua
--- local l = socket.tcp()
--- l:bind("127.0.0.1", 0)
--- l:listen(10)  --> 1
--- ```
---
--- Errors: `nil, "reason"`.
---@param backlog integer? maximum number of connections waiting to be accepted
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:listen(backlog) end

--- Waits for an incoming connection and accepts it. By default, there is no timeout.
---
--- `server:settimeout(0)`
--- `server:accept()  --> nil, "timeout"`
---
--- Errors: `nil, "reason"`, with reasons such as "timeout", "closed" and "Too many open files".
---@async
---@return splay.Tcp? s the new connection
---@return string? reason
function Tcp:accept() end

--- Sends all of `data`, or the substring `data:sub(i, j)`.
---
--- `c:send("hello\n")  --> 6`
--- `s:receive()        --> "hello"`
---
--- Errors: `nil, "reason", last`, where the reason is "closed" or "timeout" and `last` is the index
--- of the last byte sent.
---@async
---@param data string|number
---@param i integer? index of the first byte to send
---@param j integer? index of the last byte to send
---@return integer? last index of the last byte sent, or nil on error
---@return string? reason
---@return integer? last on error, the index of the last byte sent
function Tcp:send(data, i, j) end

--- Receives a line without its line ending (`"*l"`), everything until the connection closes
--- (`"*a"`), or a number of bytes. The result starts with `prefix`, which counts towards the total
--- if you ask for a number of bytes.
---
--- ```lua
--- c:send("one\ntwo")
--- s:receive()            --> "one"
--- s:receive(2)           --> "tw"
--- c:close()
--- s:receive("*a", "so")  --> "soo"
--- ```
---
--- Errors: `nil, "reason", partial`, where the reason is "closed" or "timeout" and `partial` is the
--- data received so far.
---@async
---@param pattern string|integer|nil default "*l"
---@param prefix string? text to prepend to the result
---@return string? data nil on error
---@return string? reason
---@return string? partial
function Tcp:receive(pattern, prefix) end

--- Shuts down one or both directions of the connection.
---
--- `c:shutdown("send")  --> 1`
--- `s:receive()         --> nil, "closed", ""`
---
--- Errors: raises an error if the socket was never connected, or if `how` is invalid.
---@param how string? "send", "receive" or "both" (the default)
---@return integer one always 1
function Tcp:shutdown(how) end

--- A UDP socket.
---
--- ```lua
--- local b, a = socket.udp(), socket.udp()
--- b:setsockname("127.0.0.1", 0)
--- local _, port = b:getsockname()
--- a:setpeername("127.0.0.1", port)
--- ```
---@class splay.Udp
local Udp = {}

--- Sends a datagram. The call waits only if it has to resolve a host name.
---
--- `socket.udp():sendto("hello", "127.0.0.1", port)  --> 5`
--- `b:receive()                                      --> "hello"`
---
--- Errors: `nil, "reason"`, with reasons such as "Message too long".
---@async
---@param data string
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? bytes
---@return string? reason
function Udp:sendto(data, ip, port) end

--- Sends a datagram to the peer set by `setpeername`.
---
--- `a:send("hello")  --> 5`
--- `b:receive()      --> "hello"`
---
--- Errors: `nil, "reason"`, with reasons such as "Message too long" and "connection refused".
---@param data string
---@return integer? bytes
---@return string? reason
function Udp:send(data) end

--- Waits for a datagram and returns its first `size` bytes.
---
--- ```lua
--- a:send("hello")
--- b:receive(4)  --> "hell"
--- b:settimeout(0.1)
--- b:receive()   --> nil, "timeout"
--- ```
---
--- Errors: `nil, "reason"`, where the reason is "timeout", "closed" or "connection refused".
---@async
---@param size integer? maximum number of bytes to return, default 8192
---@return string? data
---@return string? reason
function Udp:receive(size) end

--- Waits for a datagram, like `receive`, and also returns the sender's address.
---
--- `a:send("hello")`
--- `b:receivefrom()  --> "hello", "127.0.0.1", ...`
---
--- Errors: `nil, "reason"`, where the reason is "timeout" or "closed".
---@async
---@param size integer? maximum number of bytes to return, default 8192
---@return string? data
---@return string? ip the sender's address, or the error message on failure
---@return integer? port
function Udp:receivefrom(size) end

--- Sets the socket's peer. Pass `"*"` as the address to clear it.
---
--- `a:setpeername("*")               --> 1`
--- `a:setpeername("127.0.0.1", 9)  --> 1`
---
--- Errors: `nil, "reason"`.
---@async
---@param ip string|splay.Node host name, IP address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Udp:setpeername(ip, port) end

--- Binds the socket to a local address.
---
--- `socket.udp():setsockname("*", 0)            --> 1`
--- `socket.udp():setsockname("127.0.0.1", port)  --> nil, "address already in use"`
---
--- Errors: `nil, "reason"`, with reasons such as "address already in use" and "restricted".
---@param ip string|splay.Node local address or node (omit `port` if you pass a node)
---@param port integer|string|nil
---@return integer? one 1 on success, nil on error
---@return string? reason
function Udp:setsockname(ip, port) end

--- Sets the timeout for each operation on the socket. Pass nil for no timeout, or 0 to make
--- operations non-blocking.
---
--- `s:settimeout(0.5)  --> true`
--- `s:receive()        --> nil, "timeout", ""`
---@param seconds number?
---@param mode string? "b" (the default) or "t"; if you set a timeout in both modes, the shorter one
--- applies
---@return boolean ok
function Tcp:settimeout(seconds, mode) end
Udp.settimeout = Tcp.settimeout

--- Returns the timeout set by `settimeout`, or -1 if there is none.
---
--- `s:settimeout(0.5)`
--- `s:gettimeout()  --> 0.5, -1`
---@return number seconds
---@return number total the timeout for mode "t"
function Tcp:gettimeout() end
Udp.gettimeout = Tcp.gettimeout

--- Returns the socket's local address.
---
--- `server:getsockname()  --> "127.0.0.1", ...`
---
--- Errors: `nil, "reason"` if the socket has no address.
---@return string? ip
---@return integer|string port the port, or the error message on failure
---@return string? family "inet" or "inet6"
function Tcp:getsockname() end
Udp.getsockname = Tcp.getsockname

--- Returns the peer's address.
---
--- `c:getpeername()  --> "127.0.0.1", ...`
---
--- Errors: `nil, "reason"` if the socket has no peer.
---@return string? ip
---@return integer|string port the port, or the error message on failure
---@return string? family "inet" or "inet6"
function Tcp:getpeername() end
Udp.getpeername = Tcp.getpeername

--- Sets a socket option, using LuaSocket's option names.
---
--- `c:setoption("tcp-nodelay", true)  --> 1`
---
--- Errors: `nil, "setsockopt failed"`. Raises an error if the option name is unknown.
---@param name string
---@param value boolean|number|string|table
---@return integer? one 1 on success, nil on error
---@return string? reason
function Tcp:setoption(name, value) end
Udp.setoption = Tcp.setoption

--- Returns the value of a socket option, using LuaSocket's option names.
---
--- `c:setoption("keepalive", true)`
--- `c:getoption("keepalive")  --> true`
---
--- Errors: `nil, "getsockopt failed"`. Raises an error if the option name is unknown.
---@param name string
---@return any value
---@return string? reason
function Tcp:getoption(name) end
Udp.getoption = Tcp.getoption

--- Returns the number of bytes received, the number of bytes sent, and the socket's age in seconds.
---
--- `c:send("hello")`
--- `c:getstats()  --> 0, 5, ...`
---@return integer received
---@return integer sent
---@return number age
function Tcp:getstats() end
Udp.getstats = Tcp.getstats

--- Sets the counters that `getstats` returns.
---
--- `c:setstats(100)  --> 1`
--- `c:getstats()     --> 100, ...`
---@param received integer? number of bytes received
---@param sent integer? number of bytes sent
---@param age number? the socket's age in seconds
---@return integer one always 1
function Tcp:setstats(received, sent, age) end
Udp.setstats = Tcp.setstats

--- Returns the address family, "inet" or "inet6".
---
--- `c:getfamily()  --> "inet"`
---@return string
function Tcp:getfamily() end
Udp.getfamily = Tcp.getfamily

--- Returns the socket's file descriptor, or -1 if it doesn't have one.
---
--- `c:getfd()  --> e.g. 12`
---@return integer
function Tcp:getfd() end
Udp.getfd = Tcp.getfd

--- Closes the socket by setting its file descriptor to -1. No other value is allowed.
---
--- `c:setfd(-1)`
---
--- Errors: raises "only -1 can be set" for any other descriptor.
---@param fd integer must be -1
function Tcp:setfd(fd) end
Udp.setfd = Tcp.setfd

--- Returns whether the socket's buffer holds data that has been received but not yet read.
---
--- `c:dirty()  --> false`
---@return boolean
function Tcp:dirty() end
Udp.dirty = Tcp.dirty

--- Closes the socket. Any threads waiting on it get `nil, "closed"`.
---
--- `c:close()    --> 1`
--- `s:receive()  --> nil, "closed", ""`
---@return integer one always 1
function Tcp:close() end
Udp.close = Tcp.close
