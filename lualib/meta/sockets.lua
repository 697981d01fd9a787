---@meta
-- Describes the native socket objects (`splay.socket_core`) by hand.

--- A TCP socket: a connection, or a socket that accepts connections.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = assert(socket.connect("127.0.0.1", port))
--- local s = server:accept()
--- ```
---@class splay.Tcp
local Tcp = {}

--- Connects to a host. The lookup of a name suspends only the calling thread.
---
--- `socket.tcp():connect("127.0.0.1", port)  --> 1`
--- `socket.tcp():connect("127.0.0.1", 1)     --> nil, "connection refused"`
---
--- Errors: `nil, "reason"` with "connection refused", "timeout", "already connected" and others;
--- see [errors](../errors.md).
---@async
---@param ip string|splay.Node host, or node (omit `port` after a node)
---@param port integer|string|nil
---@return integer? one nil after an error
---@return string? reason
function Tcp:connect(ip, port) end

--- Binds the socket to a local address. The address `"*"` means all addresses. With port 0 the
--- operating system chooses a port.
---
--- `socket.tcp():bind("127.0.0.1", 0)     --> 1`
--- `socket.tcp():bind("127.0.0.1", port)  --> nil, "address already in use"`
---
--- Errors: `nil, "reason"` with "address already in use", "permission denied", "restricted" and
--- others.
---@param ip string|splay.Node
---@param port integer|string|nil
---@return integer? one
---@return string? reason
function Tcp:bind(ip, port) end

--- Connects like `connect`, under the name that UDP sockets have for it.
---
--- `socket.tcp():setpeername("127.0.0.1", port)  --> 1`
---
--- Errors: like `connect`.
---
--- Since: 0.2
---@async
---@param ip string|splay.Node host, or node (omit `port` after a node)
---@param port integer|string|nil
---@return integer? one nil after an error
---@return string? reason
function Tcp:setpeername(ip, port) end

--- Binds like `bind`, under the name that UDP sockets have for it.
---
--- `socket.tcp():setsockname("127.0.0.1", 0)  --> 1`
---
--- Errors: like `bind`.
---
--- Since: 0.2
---@param ip string|splay.Node
---@param port integer|string|nil
---@return integer? one nil after an error
---@return string? reason
function Tcp:setsockname(ip, port) end

--- Lets a bound socket accept connections.
---
--- ```lua
--- local l = socket.tcp()
--- l:bind("127.0.0.1", 0)
--- l:listen(10)  --> 1
--- ```
---
--- Errors: `nil, "reason"`.
---@param backlog integer? number of connections that can wait to be accepted
---@return integer? one
---@return string? reason
function Tcp:listen(backlog) end

--- Waits for a connection. The default is no timeout.
---
--- `server:settimeout(0)`
--- `server:accept()  --> nil, "timeout"`
---
--- Errors: `nil, "reason"` with "timeout", "closed", "Too many open files" and others.
---@async
---@return splay.Tcp? s
---@return string? reason
function Tcp:accept() end

--- Sends all bytes of `data:sub(i, j)`.
---
--- `c:send("hello\n")  --> 6`
--- `s:receive()        --> "hello"`
---
--- Errors: `nil, "reason", last` with "closed" or "timeout", and the index of the last byte sent.
---@async
---@param data string|number
---@param i integer?
---@param j integer?
---@return integer? last index of the last byte sent; nil after an error
---@return string? reason
---@return integer? last
function Tcp:send(data, i, j) end

--- Receives a line without its end (`"*l"`), all data until the end (`"*a"`), or a number of bytes.
--- The result begins with `prefix`, whose length counts towards a number of bytes.
---
--- ```lua
--- c:send("one\ntwo")
--- s:receive()            --> "one"
--- s:receive(2)           --> "tw"
--- c:close()
--- s:receive("*a", "so")  --> "soo"
--- ```
---
--- Errors: `nil, "reason", partial` with "closed" or "timeout", and the data received so far.
---@async
---@param pattern string|integer|nil default "*l"
---@param prefix string?
---@return string? data nil after an error
---@return string? reason
---@return string? partial
function Tcp:receive(pattern, prefix) end

--- Closes one direction ("send" or "receive") or "both".
---
--- `c:shutdown("send")  --> 1`
--- `s:receive()         --> nil, "closed", ""`
---
--- Errors: `nil, "reason"` without a connection.
---@param how string?
---@return integer one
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

--- Sends a datagram. It waits only for the lookup of a host name.
---
--- `socket.udp():sendto("hello", "127.0.0.1", port)  --> 5`
--- `b:receive()                                      --> "hello"`
---
--- Errors: `nil, "reason"` with "Message too long" and others.
---@async
---@param data string
---@param ip string|splay.Node host, or node (omit `port` after a node)
---@param port integer|string|nil
---@return integer? bytes
---@return string? reason
function Udp:sendto(data, ip, port) end

--- Sends a datagram to the peer set by `setpeername`.
---
--- `a:send("hello")  --> 5`
--- `b:receive()      --> "hello"`
---
--- Errors: `nil, "reason"` with "Message too long", "connection refused" and others.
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
--- Errors: `nil, "reason"` with "timeout", "closed" or "connection refused".
---@async
---@param size integer? highest number of bytes, default 8192
---@return string? data
---@return string? reason
function Udp:receive(size) end

--- Waits for a datagram like `receive`, and also returns the address of its sender.
---
--- `a:send("hello")`
--- `b:receivefrom()  --> "hello", "127.0.0.1", ...`
---
--- Errors: `nil, "reason"` with "timeout" or "closed".
---@async
---@param size integer? highest number of bytes, default 8192
---@return string? data
---@return string? ip address of the sender, or the reason of an error
---@return integer? port
function Udp:receivefrom(size) end

--- Sets the peer of the socket. The address `"*"` removes it.
---
--- `a:setpeername("*")               --> 1`
--- `a:setpeername("127.0.0.1", 9)  --> 1`
---
--- Errors: `nil, "reason"`.
---@async
---@param ip string|splay.Node
---@param port integer|string|nil
---@return integer? one
---@return string? reason
function Udp:setpeername(ip, port) end

--- Binds to a local address.
---
--- `socket.udp():setsockname("*", 0)            --> 1`
--- `socket.udp():setsockname("127.0.0.1", port)  --> nil, "address already in use"`
---
--- Errors: `nil, "reason"` with "address already in use", "restricted" and others.
---@param ip string|splay.Node
---@param port integer|string|nil
---@return integer? one
---@return string? reason
function Udp:setsockname(ip, port) end

--- Limits the time of each operation. With nil there is no limit. With 0 an operation never waits.
---
--- `s:settimeout(0.5)  --> true`
--- `s:receive()        --> nil, "timeout", ""`
---@param seconds number?
---@param mode string? "b" (default) or "t"; if both are set, the shorter limit counts
---@return boolean ok
function Tcp:settimeout(seconds, mode) end
Udp.settimeout = Tcp.settimeout

--- Returns the limit set by `settimeout`, or -1 without a limit.
---
--- `s:settimeout(0.5)`
--- `s:gettimeout()  --> 0.5, -1`
---@return number seconds
---@return number total limit of the mode "t"
function Tcp:gettimeout() end
Udp.gettimeout = Tcp.gettimeout

--- Returns the local address of the socket.
---
--- `server:getsockname()  --> "127.0.0.1", ...`
---
--- Errors: `nil, "reason"` without an address.
---@return string? ip
---@return integer|string port port, or the reason of an error
---@return string? family "inet" or "inet6"
function Tcp:getsockname() end
Udp.getsockname = Tcp.getsockname

--- Returns the address of the peer.
---
--- `c:getpeername()  --> "127.0.0.1", ...`
---
--- Errors: `nil, "reason"` without a peer.
---@return string? ip
---@return integer|string port port, or the reason of an error
---@return string? family "inet" or "inet6"
function Tcp:getpeername() end
Udp.getpeername = Tcp.getpeername

--- Sets an option of the socket by its name in LuaSocket.
---
--- `c:setoption("tcp-nodelay", true)  --> 1`
---
--- Errors: `nil, "setsockopt failed"`. Raises an error for an unknown name.
---@param name string
---@param value boolean|number|string|table
---@return integer? one
---@return string? reason
function Tcp:setoption(name, value) end
Udp.setoption = Tcp.setoption

--- Reads an option of the socket by its name in LuaSocket.
---
--- `c:setoption("keepalive", true)`
--- `c:getoption("keepalive")  --> true`
---
--- Errors: `nil, "getsockopt failed"`. Raises an error for an unknown name.
---@param name string
---@return any value
---@return string? reason
function Tcp:getoption(name) end
Udp.getoption = Tcp.getoption

--- Returns the number of bytes received and sent, and the age of the socket in seconds.
---
--- `c:send("hello")`
--- `c:getstats()  --> 0, 5, ...`
---@return integer received
---@return integer sent
---@return number age
function Tcp:getstats() end
Udp.getstats = Tcp.getstats

--- Sets the counters of `getstats`.
---
--- `c:setstats(100)  --> 1`
--- `c:getstats()     --> 100, ...`
---@param received integer?
---@param sent integer?
---@param age number?
---@return integer one
function Tcp:setstats(received, sent, age) end
Udp.setstats = Tcp.setstats

--- Returns the address family, "inet" or "inet6".
---
--- `c:getfamily()  --> "inet"`
---@return string
function Tcp:getfamily() end
Udp.getfamily = Tcp.getfamily

--- Returns the file descriptor, or -1 without one.
---
--- `c:getfd()  --> such as 12`
---@return integer
function Tcp:getfd() end
Udp.getfd = Tcp.getfd

--- Closes the socket. The only valid argument is -1.
---
--- `c:setfd(-1)`
---
--- Errors: raises "only -1 can be set" for another descriptor.
---@param fd integer
function Tcp:setfd(fd) end
Udp.setfd = Tcp.setfd

--- Tells whether received bytes wait in the buffer of the object.
---
--- `c:dirty()  --> false`
---@return boolean
function Tcp:dirty() end
Udp.dirty = Tcp.dirty

--- Closes the socket. Threads that wait for it get `nil, "closed"`.
---
--- `c:close()    --> 1`
--- `s:receive()  --> nil, "closed", ""`
---@return integer one
function Tcp:close() end
Udp.close = Tcp.close
