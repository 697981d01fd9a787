--- Generates and measures streaming or request/response traffic between nodes, over TCP or UDP. You
--- can use it to build a matrix of measurements between all pairs of nodes, or to add background
--- load during an experiment.
---
--- Each test has a server (`serve`) and a client (`run`), and the `splay traffic` command can play
--- either role. On a real network, tests run at full speed in OS threads. In a simulation, they use
--- the instance's own threads and sockets. On a testbed, the sandbox rejects all tests unless the
--- job was submitted with `traffic_threads`.
---
--- In a [hook](../../services/traffic.md#scripts), `S`, or `require "syscall"`, is a subset of
--- ljsyscall. Its functions, types and socket constants are also globals, so `SO_REUSEPORT` is
--- `S.c.SO.REUSEPORT`.
---
--- It provides `clock_gettime`, `gettimeofday`, `setsockopt`, `getsockopt`, `recvmsg`, `sendmsg`,
--- `read`, `recv`, `recvfrom`, `write`, `send`, `sendto`, `getsockname` and `getpeername`. The
--- socket calls fail with EPERM on anything but the running hook's socket, or with EBADF on a
--- negative descriptor. To inspect an error, use `tostring(err)`, `err.errno` or a name such as
--- `err.EAGAIN`.
---
--- Option values can be numbers, booleans, strings or structures. `getsockopt` returns a table for
--- SO_LINGER, SO_RCVTIMEO, SO_SNDTIMEO and TCP_INFO. It returns a string for SO_BINDTODEVICE and
--- TCP_CONGESTION, or if you pass a length, and a number otherwise.
---
--- Structures have the same fields as in C:
---
--- * In a `msghdr`, you can reduce `iov_len` and `msg_controllen`, and access `iov_base` through
---   `ffi.cast`. Read control messages with `:cmsg_firsthdr()`, `:cmsg_nxthdr()` or `:cmsgs()`; you
---   can't send them.
--- * `addrinfo`, `sockaddr_in(port, addr)` and `in_addr(text)` have IPv6 equivalents. Socket
---   addresses also have `family`, `addr` and `port`, which is in host byte order.
--- * `uint32_ptr` and the other integer pointers, `scm_timestamping_ptr` and
---   `sock_extended_err_ptr` decode `cmsg_data`. Integers are exact up to 2^53.
--- * There are `linger`, `timespec` and `timeval` structures. Times also have `time`, in seconds.
--- * `sock_filter("RET,K", k, jt, jf)` and `sock_fprog{...}` build a socket filter. With a numeric
---   code, the order is `code, jt, jf, k`.
local core = require "splay.traffic_core"
local events, misc = require "splay.events", require "splay.misc"
local is_node = require("splay.base_core").is_node

local M = {}

---@class splay.traffic.settings
---@field workload string? tcp_rr (default), tcp_stream, tcp_crr, udp_rr or udp_stream
---@field host string|splay.Node|nil the server; for `serve`, the address to listen on
---@field control_port integer? port for the control connection, default 12866
---@field port integer? data port, default 12867; for UDP, the first thread's port
---@field flows integer? number of connections or senders, default 1
---@field threads integer? number of threads, default 1
---@field clients integer? number of clients that a server waits for, default 1
---@field length number? duration in seconds, default 1; the native engine rounds it up
---@field interval number? sampling interval in seconds, default 1
---@field percentiles number[]? latency percentiles to report
---@field request_size integer? size of each request in bytes, default 1
---@field response_size integer? size of each response in bytes, default 1
---@field buffer_size integer? maximum number of bytes to read or write at once
---@field rate number? rate limit for each flow in a stream, in bits per second
---@field patience number? how long each side waits for the other, in seconds, default 30
---@field hooks table? hook functions, keyed by name: socket, close, sendmsg, recvmsg and recverr
---@field native boolean? if false, use the instance's own sockets

--- The results from one side of a test. The fields have the same names as in the output of
--- `splay traffic`. They include num_transactions, throughput (in transactions per second),
--- latency_min, latency_mean, latency_p50 (in seconds) and throughput_Mbps.
---@class splay.traffic.figures
---@field throughput number?
---@field throughput_Mbps number?
---@field num_transactions integer?
---@field latency_mean number?
---@field sent_bytes integer
---@field received_bytes integer

local wrappers = setmetatable({}, { __mode = "k" })
local names, syscalls

--- Returns the system calls and constants available to hooks, keyed by their C names, like
--- ljsyscall's `S`. Outside a hook, every call returns a "not permitted" error.
---
--- ```lua
--- local S = traffic.syscalls()
--- S.SOL_SOCKET  --> 1
--- S.setsockopt(3, S.SOL_SOCKET, S.SO_PRIORITY, 1)  --> nil, ...
--- ```
---@return table
function M.syscalls()
  if not syscalls then
    local made = {}
    names, syscalls = core.syscalls(made), made
  end
  return syscalls
end

--- Returns the name of the engine that runs tests: `native`, which uses OS threads, or
--- `cooperative` in a simulation.
---
--- `traffic.engine()  --> "cooperative"`
---
--- Errors: `nil, "Operation not permitted"` if the job is not allowed to run tests.
---@return string? engine
---@return string? reason
function M.engine() return core.engine() end

--- Wraps a variable used by hooks so that you can read its values after a test. Hooks see the
--- unwrapped value, and each worker gets its own copy. When the test finishes, the returned table
--- contains each worker's value.
---
--- `traffic.collect(0)  --> { 0 }`
---@param value any
---@return table
function M.collect(value)
  local wrapper = { value }
  wrappers[wrapper] = true
  return wrapper
end

--- Returns the settings for the engine, or nil and a reason.
local function prepared(settings, client)
  local made = misc.merge({}, settings)
  made.workload, made.client = made.workload or "tcp_rr", client
  made.hooks, made.native = nil, nil
  local host = made.host
  if is_node(host) then host = host.ip end
  if client and type(host) ~= "string" then return nil, "host: a node or an address is needed" end
  if client then
    local socket = require "socket.core"
    local address, err = socket.dns.toip(host)
    if not address then return nil, err end
    host = address
  end
  made.host = host
  if made.rate then
    local size = made.buffer_size or (made.workload == "tcp_stream" and 16384 or 1400)
    made.buffer_size = size
    if made.workload == "tcp_stream" then made.pacing = made.rate / 8 end
    if made.workload == "udp_stream" then made.delay = size * 8 / made.rate end
  end
  return made
end

local function carry_out(settings, client)
  local engine, refused = core.engine()
  if not engine then return nil, refused end
  local made, err = prepared(settings or {}, client)
  if not made then return nil, err end
  if engine ~= "native" or settings.native == false then
    if settings.hooks then return nil, "hooks: there are none over the instance's own sockets" end
    return require("splay.traffic.flows")[client and "run" or "serve"](made)
  end
  local hooks, marks
  if settings.hooks then
    M.syscalls()
    hooks, marks = settings.hooks, setmetatable({}, { __index = wrappers })
    for wrapper in pairs(wrappers) do marks[wrapper] = true end
  end
  local figures, collected = core.test(made, hooks, names, marks)
  if not figures then return nil, collected end
  for n, wrapper in ipairs(marks and rawget(marks, "met") or {}) do
    for thread, values in pairs(collected) do wrapper[thread] = values[n] end
  end
  return figures
end

--- Runs the client side of a test and waits for the test to finish.
---
--- ```lua
--- events.thread(function() traffic.serve { patience = 5 } end)
--- local metrics = traffic.run { host = "127.0.0.1", length = 1, percentiles = { 50 } }
--- metrics.throughput > 1  --> true
--- metrics.latency_p50 <= metrics.latency_max  --> true
--- ```
---
--- Errors: `nil, "reason"`. The reason is "Operation not permitted" if the job is not allowed to
--- run tests, or "restricted" if the test would exceed the job's limits.
---@async
---@param settings splay.traffic.settings
---@return splay.traffic.figures? metrics
---@return string? reason
function M.run(settings) return carry_out(settings, true) end

--- Runs the server side of a single test and waits for all clients to finish.
---
--- `traffic.serve { patience = 0.1 }  --> nil, ...`
---
--- Errors: same as `run`.
---@async
---@param settings splay.traffic.settings?
---@return splay.traffic.figures? metrics
---@return string? reason
function M.serve(settings) return carry_out(settings or {}, false) end

-- Tests that other nodes ask for ---------------------------------------------------------------

local offered -- the node's part in remote tests: { rpc =, me =, ports = }
local serving, tokens = {}, 0

--- Returns two ports for a test: the given ones, or any free ones.
local function two_ports()
  if offered.ports then return offered.ports[1], offered.ports[2] end
  local socket = require "socket.core"
  local found, held = {}, {}
  for n = 1, 2 do
    local listener = assert(socket.tcp())
    assert(listener:bind("*", 0))
    held[n], found[n] = listener, tonumber((select(2, listener:getsockname())))
  end
  for _, listener in ipairs(held) do listener:close() end
  return found[1], found[2]
end

--- The functions that other nodes call through the global `splay_traffic`.
local remote = setmetatable({}, { __served = true })

function remote.serve(settings)
  local ok, control, port = pcall(two_ports)
  if not ok then return nil, control end
  tokens = tokens + 1
  local token, result = tokens, {}
  serving[token] = result
  settings = misc.merge(settings, { host = "*" })
  settings.host, settings.control_port, settings.port = nil, control, port
  settings.drains = not settings.control -- background load must not pause between its tests
  events.thread(function()
    result.figures, result.reason = M.serve(settings)
    result.over = true
    events.fire(result)
  end)
  return { token = token, control_port = control, port = port }
end

function remote.result(token)
  local result = serving[token]
  if not result then return nil, "no such test" end
  if not result.over then events.wait(result, 60) end
  serving[token] = nil
  return result.figures, result.reason
end

function remote.run(node, settings)
  local rpc = offered.rpc
  local told, err = rpc.call(node, { "splay_traffic.serve", settings }, 10)
  if type(told) ~= "table" then return nil, err or "the node does not take part" end
  settings = misc.merge({}, settings)
  settings.host, settings.control_port, settings.port = node, told.control_port, told.port
  local figures, reason = M.run(settings)
  if not figures then return nil, reason end
  local other = rpc.call(node, { "splay_traffic.result", told.token }, 30)
  return { client = figures, server = other }
end

---@class splay.traffic.part
---@field rpc table RPC module to use
---@field ports integer[]? the control and data ports to use if the job cannot bind arbitrary ports

--- Lets other nodes start tests with this node over RPC. The program must start its own RPC server
--- with `rpc.server`.
---
--- ```lua
--- rpc.server(job.me.port)
--- traffic.start { rpc = rpc }
--- ```
---@param settings splay.traffic.part
function M.start(settings)
  offered = { rpc = settings.rpc, ports = settings.ports }
  rawset(_G, "splay_traffic", remote)
end

--- Runs a test, as the client, against another node that has called `start`.
---
--- ```lua not run: requires another node
--- local metrics = traffic.test(job.nodes[2], { workload = "tcp_stream", length = 5 })
--- metrics.server.throughput_Mbps  --> e.g. 94.1
--- ```
---
--- Errors: same as `run`, plus RPC errors. Raises an error if called before `start`.
---@async
---@param node splay.Node
---@param settings splay.traffic.settings
---@return { client: splay.traffic.figures, server: splay.traffic.figures? }? metrics results from
--- both sides
---@return string? reason
function M.test(node, settings)
  if not offered then error("traffic.start was not called", 2) end
  return remote.run(node, settings)
end

--- Generates background load during an experiment by streaming data to a node until you stop it.
--- The receiving node must have called `start`.
---
--- ```lua not run: requires another node
--- local load = traffic.load(job.nodes[2], { workload = "udp_stream", rate = 1e6 })
--- events.sleep(10)
--- load:stop()
--- ```
---@param node splay.Node
---@param settings splay.traffic.settings? `workload` defaults to tcp_stream. The load is a series
--- of back-to-back tests, each lasting `length` seconds (default 10)
---@return { stop: fun(self: table), tests: integer, reason: string? } load
function M.load(node, settings)
  if not offered then error("traffic.start was not called", 2) end
  settings = misc.merge({}, settings or {})
  settings.workload, settings.length = settings.workload or "tcp_stream", settings.length or 10
  local load, control = { tests = 0 }, {}
  settings.control = control
  local thread = events.thread(function()
    while not control.stopped do
      local figures, reason = remote.run(node, settings)
      if figures then
        load.tests, load.figures = load.tests + 1, figures
      else
        load.reason = reason
        events.sleep(1)
      end
    end
  end)
  function load.stop()
    control.stopped = true
    -- A native test ends with the thread that waits for it.
    if core.engine() == "native" then events.kill(thread) end
  end
  return load
end

-- The matrix -----------------------------------------------------------------------------------

---@class splay.traffic.entry
---@field from integer position of the sender
---@field to integer position of the receiver
---@field latency number? mean round-trip time in seconds
---@field throughput_Mbps number? throughput at the receiver, in 10^6 bits per second
---@field reason string? why the test failed

---@class splay.traffic.matrix
---@field nodes splay.Node[]
---@field entries splay.traffic.entry[]

---@class splay.traffic.measuring
---@field length number? duration of each test in seconds, default 1
---@field bandwidth boolean? if false, measure only the latency
---@field rr string? workload used to measure latency, default tcp_rr
---@field stream string? workload used to measure bandwidth, default tcp_stream
---@field rate number? rate limit for the stream, in bits per second
---@field progress fun(entry: splay.traffic.entry)? called with each result

--- Measures network performance between every pair of nodes, one pair at a time: first latency with
--- tcp_rr, then bandwidth with tcp_stream. All nodes must have called `start`.
---
--- ```lua not run: requires other nodes
--- local matrix = traffic.matrix(job.nodes, { length = 1 })
--- io.open("matrix.svg", "w"):write(traffic.heatmap(matrix, "latency")):close()
--- ```
---@async
---@param nodes splay.Node[]
---@param settings splay.traffic.measuring?
---@return splay.traffic.matrix
function M.matrix(nodes, settings)
  if not offered then error("traffic.start was not called", 2) end
  settings = settings or {}
  local matrix = { nodes = nodes, entries = {} }
  local length = settings.length or 1
  local function ask(from, to, test)
    local both, reason = offered.rpc.call(from, { "splay_traffic.run", to, test }, length + 60)
    if type(both) ~= "table" then return nil, reason or "no answer" end
    return both
  end
  for i, from in ipairs(nodes) do
    for j, to in ipairs(nodes) do
      if i ~= j then
        local entry = { from = i, to = j }
        local both, reason = ask(from, to, { workload = settings.rr or "tcp_rr", length = length })
        if both then entry.latency = both.client.latency_mean else entry.reason = reason end
        if both and settings.bandwidth ~= false then
          both, reason = ask(from, to, { workload = settings.stream or "tcp_stream",
            length = length, rate = settings.rate })
          entry.throughput_Mbps = both and both.server and both.server.throughput_Mbps
          entry.reason = reason
        end
        matrix.entries[#matrix.entries + 1] = entry
        if settings.progress then settings.progress(entry) end
      end
    end
  end
  return matrix
end

--- Returns the matrix as CSV with the columns from, to, latency_seconds and throughput_Mbps.
---
--- ```lua
--- local matrix = { nodes = job.nodes, entries = { { from = 1, to = 2, latency = 0.04 } } }
--- traffic.csv(matrix)  --> "from,to,latency_seconds,throughput_Mbps\n1,2,0.040000,\n"
--- ```
---@param matrix splay.traffic.matrix
---@return string
function M.csv(matrix)
  local lines = { "from,to,latency_seconds,throughput_Mbps" }
  for _, entry in ipairs(matrix.entries) do
    lines[#lines + 1] = ("%d,%d,%s,%s"):format(entry.from, entry.to,
      entry.latency and ("%.6f"):format(entry.latency) or "",
      entry.throughput_Mbps and ("%.3f"):format(entry.throughput_Mbps) or "")
  end
  return table.concat(lines, "\n") .. "\n"
end

local fields = {
  latency = { name = "latency", unit = "ms", scale = 1e3, title = "Latency, there and back (ms)" },
  bandwidth = { name = "throughput_Mbps", unit = "Mbit/s", scale = 1,
    title = "Bandwidth (Mbit/s)" },
}

local function short(value)
  if value >= 100 then return ("%.0f"):format(value) end
  return value >= 10 and ("%.1f"):format(value) or ("%.2f"):format(value)
end

--- Renders the matrix as an SVG heatmap, with a row for each sender and a column for each receiver.
--- Darker cells indicate higher values.
---
--- ```lua
--- local matrix = { nodes = job.nodes, entries = { { from = 1, to = 2, latency = 0.04 } } }
--- traffic.heatmap(matrix, "latency"):match("^<svg") ~= nil  --> true
--- ```
---@param matrix splay.traffic.matrix
---@param what string "latency" or "bandwidth"
---@return string
function M.heatmap(matrix, what)
  local field = fields[what]
  if not field then error("bad argument #2 to 'heatmap' (latency or bandwidth expected)", 2) end
  local n = #matrix.nodes
  local cell = math.max(6, math.min(48, math.floor(720 / math.max(n, 1))))
  local left, top = 56, 56
  local width, height = left + n * cell + 16, top + n * cell + 40
  local least, most = math.huge, -math.huge
  for _, entry in ipairs(matrix.entries) do
    local value = entry[field.name]
    if value then least, most = math.min(least, value), math.max(most, value) end
  end
  local out = {
    ('<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" '
      .. 'font-family="sans-serif" font-size="11">'):format(width, height, width, height),
    ("<title>%s</title>"):format(field.title),
    ('<rect width="%d" height="%d" fill="#ffffff"/>'):format(width, height),
    ('<text x="%d" y="20" font-size="14">%s</text>'):format(left, field.title),
    ('<text x="%d" y="%d">from (rows) to (columns)</text>'):format(left, height - 12),
  }
  local function put(line, ...) out[#out + 1] = line:format(...) end
  local step = math.max(1, math.ceil(14 / cell))
  for i = 1, n, step do
    put('<text x="%d" y="%d" text-anchor="middle">%d</text>', left + (i - 0.5) * cell, top - 6, i)
    put('<text x="%d" y="%d" text-anchor="end">%d</text>', left - 6, top + (i - 0.5) * cell + 4, i)
  end
  for _, entry in ipairs(matrix.entries) do
    local value = entry[field.name]
    local x, y = left + (entry.to - 1) * cell, top + (entry.from - 1) * cell
    local share = value and (most > least and (value - least) / (most - least) or 0.5)
    local colour = "#eeeeee"
    if share then
      colour = ("#%02x%02x%02x"):format(247 - 239 * share, 251 - 203 * share, 255 - 148 * share)
    end
    put('<rect class="cell" x="%d" y="%d" width="%d" height="%d" fill="%s">'
      .. "<title>%d to %d: %s</title></rect>",
      x, y, cell, cell, colour, entry.from, entry.to,
      value and short(value * field.scale) .. " " .. field.unit or "no figure")
    if value and cell >= 32 then
      put('<text x="%.1f" y="%.1f" text-anchor="middle" font-size="10" fill="%s">%s</text>',
        x + cell / 2, y + cell / 2 + 4, share > 0.55 and "#ffffff" or "#222222",
        short(value * field.scale))
    end
  end
  out[#out + 1] = "</svg>\n"
  return table.concat(out, "\n")
end

return M
