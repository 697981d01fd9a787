--- Serves network block devices (NBD) backed by Lua callbacks. The callbacks are the same as in
--- nbdkit's Lua plugins. They run in threads and may block, for example to wait for a reply from
--- another node.
---
--- ```lua
--- local disk = nbd.memory(1048576)
--- local server = nbd.serve(20600, disk)
--- local c = nbd.connect("127.0.0.1", 20600)
--- c:pwrite("hello", 512)  --> true
--- c:pread(5, 512)         --> "hello"
--- server:close()
--- ```
local core = require "splay.nbd_core"
local events = require "splay.events"
local socket = require "splay.socket"
local socket_core = require "splay.socket_core"
local connection = require "splay.nbd.connection"

local type, tostring, tonumber, setmetatable = type, tostring, tonumber, setmetatable
local ipairs, pairs, rawset = ipairs, pairs, rawset
local thread = events.thread

local is_node = require("splay.base_core").is_node

local M = {}

--- The callbacks that implement a disk, as in an nbdkit plugin. They are called as plain functions,
--- without `self`, and `h` is the handle returned by `open`. If a callback raises an error, the
--- client receives EIO. To report another code, such as ENOSPC, use
--- `error { errno = "ENOSPC", message = "full" }`.
---@class splay.nbd.Plugin
---@field open nil|fun(readonly: boolean, name: string): any called for each connection to create
--- its handle; if omitted, the handle is nil
---@field get_size fun(h: any): integer returns the size in bytes
---@field pread fun(h: any, count: integer, offset: integer): string
---@field pwrite nil|fun(h: any, data: string, offset: integer) if omitted, the disk is read-only
---@field flush nil|fun(h: any)
---@field trim nil|fun(h: any, count: integer, offset: integer)
---@field zero nil|fun(h: any, count: integer, offset: integer, may_trim: boolean)
---@field cache nil|fun(h: any, count: integer, offset: integer)
---@field extents nil|fun(h: any, count: integer, offset: integer): table[] returns a list of
--- extents, each with a length and a type: "hole", "zero" or "hole,zero"
---@field close nil|fun(h: any)
---@field can_write nil|fun(h: any): boolean reports whether the disk is writable; can_flush,
--- can_trim, can_cache, can_extents, can_multi_conn, can_fast_zero and is_rotational have the same
--- signature
---@field block_size nil|fun(h: any): integer, integer, integer returns the minimum, preferred and
--- maximum request sizes
---@field description string? description for clients to display
---@field parallel integer|true|nil default for the `parallel` setting of `serve`

--- TLS certificates and options. Files must be in PEM format.
---@class splay.nbd.Tls
---@field certificate string? path to the server's certificate
---@field key string? path to the matching private key
---@field certificate_pem string? the certificate as a string, instead of a file
---@field key_pem string? the private key as a string, instead of a file
---@field cafile string? path to a file of CA certificates; clients must present a certificate
--- signed by one of these CAs
---@field required boolean? if true, reject unencrypted connections

---@class splay.nbd.Settings
---@field readonly boolean? if true, reject writes
---@field parallel integer|true|nil maximum number of concurrent callbacks per connection; true
--- means 16. If unset, callbacks are serialized across the whole server, as in nbdkit
---@field exports table<string, splay.nbd.Plugin>? disks to serve instead of `plugin`, keyed by
--- export name
---@field ip string? address to bind to; defaults to 127.0.0.1, or in a job to the instance's
--- addresses
---@field tls splay.nbd.Tls? TLS settings, which enable encrypted connections
---@field log nil|fun(text: string) called with each error message; by default, errors go to `l_o`

--- The functions that read and write a disk's extents. Extents are numbered from 0, and offsets are
--- relative to the start of the extent.
---@class splay.nbd.Keeper
---@field read fun(extent: integer, count: integer, offset: integer): string
---@field write fun(extent: integer, data: string, offset: integer)

--- The logger that servers report errors to if they have no `log` setting.
---
--- `nbd.l_o.level  --> 3`
---@type splay.log.Object
M.l_o = nil

-- Creates the log object at its first use.
setmetatable(M, {
  __index = function(t, key)
    if key ~= "l_o" then return nil end
    local l_o = require("splay.log").new(3, "[splay.nbd]")
    rawset(t, key, l_o)
    return l_o
  end,
})

-- Servers ----------------------------------------------------------------------------------------

--- A server returned by `serve`.
---@class splay.nbd.Server
---@field port integer? port the server listens on
---@field path string? path of the Unix socket the server listens on
---@field connections integer number of connected clients
local Server = {}
Server.__index = Server

--- Stops the server and closes all connections.
---
--- ```lua
--- local server = nbd.serve(20601, nbd.memory(512))
--- server:close()
--- nbd.connect("127.0.0.1", 20601)  --> nil, "connection refused"
--- ```
function Server:close()
  self.listener:close()
  if self.path then os.remove(self.path) end
  for _, conn in pairs(self.clients) do conn.session:close() end
end

local function connected(server, sock)
  server.number = server.number + 1
  local conn = { server = server, number = server.number, sock = sock }
  local session = core.session(sock, server.names, server.tls)
  if not session then return sock:close() end
  conn.session = session
  server.clients[conn.number] = conn
  server.connections = server.connections + 1
  thread(function()
    connection.serve(conn)
    server.clients[conn.number] = nil
    server.connections = server.connections - 1
  end)
end

local function accept_all(server)
  while true do
    local sock, reason = server.listener:accept()
    if sock then
      connected(server, sock)
    elseif reason == "closed" then
      return
    elseif reason ~= "timeout" then
      M.l_o:warn("accept: " .. tostring(reason))
      events.sleep(0.1) -- for example, no file descriptor is free: avoid a busy loop
    end
  end
end

local function listen(address, ip)
  if is_node(address) then
    ip, address = ip or address.ip, address.port
  end
  if type(address) == "string" and address:find("/", 1, true) then
    local path = address:gsub("^unix:", "")
    local listener, reason = socket_core.unix_listen(path)
    return listener, reason, path
  end
  local port = tonumber(address)
  if not port then error("nbd.serve: no port or path", 3) end
  return socket.bind(ip or core.default_ip, port)
end

local function check_plugin(plugin)
  if type(plugin) ~= "table" then error("nbd.serve: no plugin", 3) end
  for _, name in ipairs { "get_size", "pread" } do
    if type(plugin[name]) ~= "function" then
      error(("nbd.serve: the plugin has no function %q"):format(name), 3)
    end
  end
end

--- Serves a disk to NBD clients. By default, callbacks run one at a time across all connections, so
--- they can share state without locks, even if they block.
---
--- ```lua
--- local zeroes = { get_size = function() return 4096 end,
---   pread = function(h, count) return ("\0"):rep(count) end }
--- local server = nbd.serve(20602, zeroes)
--- nbd.connect("127.0.0.1", 20602).readonly  --> true
--- server:close()
--- ```
---
--- Errors: `nil, "reason"`, where the reason is "address already in use", "restricted" (for a Unix
--- socket in the sandbox), "no Unix sockets here" (in a simulation) or a certificate error. Raises
--- an error if the plugin is missing `get_size` or `pread`.
---@param address integer|string|table a port, a Unix socket path (containing a `/`) or a node
---@param plugin splay.nbd.Plugin? the disk to serve; pass nil if you use `settings.exports` instead
---@param settings splay.nbd.Settings?
---@return splay.nbd.Server? server nil if the server cannot start
---@return string? reason
function M.serve(address, plugin, settings)
  settings = settings or {}
  local exports, names = settings.exports or {}, nil
  if settings.exports then
    names = {}
    for name, one in pairs(exports) do
      check_plugin(one)
      names[#names + 1] = { name = name, description = one.description }
    end
    table.sort(names, function(x, y) return x.name < y.name end)
  else
    check_plugin(plugin)
  end
  local context, tls, reason
  if settings.tls then
    context, reason = require("splay.socket.certificates").context(settings.tls)
    if not context then return nil, reason end
    tls = settings.tls.required and "required" or "allowed"
  end
  local listener, why, path = listen(address, settings.ip)
  if not listener then return nil, why end
  listener:settimeout(nil)
  local server = setmetatable({
    listener = listener, path = path, exports = exports, single = plugin, names = names,
    readonly = settings.readonly == true, parallel = settings.parallel,
    log = settings.log or function(line) M.l_o:error(line) end,
    context = context, tls = tls, clients = {}, connections = 0, number = 0, queue = {},
  }, Server)
  if not path then
    local _, port = listener:getsockname()
    server.port = tonumber(port)
  end
  thread(function() accept_all(server) end)
  return server
end

-- Other parts ------------------------------------------------------------------------------------

--- Loads an nbdkit Lua script and configures it as nbdkit would. The script runs on LuaJIT as
--- part of your program, with its own globals. It can use Lua 5.3's operators, but its integers
--- only have 53 bits; the guide to block devices lists the remaining differences.
---
--- ```lua
--- nbd.load("/no/such.lua")
---   --> nil, "could not parse Lua script cannot open /no/such.lua: No such file or directory"
--- ```
---
--- Errors: `nil, "reason"`, with the same messages as nbdkit.
---@async
---@param path string
---@param parameters nil|table<string, string>|string[] the script's parameters, as a map or an
--- ordered array of "key=value" strings
---@return splay.nbd.Plugin? plugin nil if the script fails
---@return string? reason
function M.load(path, parameters)
  local source, reason = require("splay.nbd.script").read(path)
  if not source then return nil, reason end
  return M.loadstring(source, path, parameters)
end

--- Works like `load`, but reads the script from a string.
---
--- ```lua
--- local disk = nbd.loadstring([[
---   function open() return 1 end
---   function get_size() return 1 << 20 end
---   function pread(h, count, offset) return ("x"):rep(count) end
--- ]], "script.lua")
--- disk.get_size()  --> 1048576
--- nbd.loadstring("error('no')", "script.lua")
---   --> nil, "could not run Lua script: script.lua:1: no"
--- ```
---
--- Errors: same as `load`.
---@async
---@param source string
---@param name string script name to use in messages
---@param parameters nil|table<string, string>|string[]
---@return splay.nbd.Plugin? plugin nil if the script fails
---@return string? reason
function M.loadstring(source, name, parameters)
  return require("splay.nbd.script").load(require "splay.nbd.luajit", source, name, parameters)
end

--- Creates a sparse in-memory disk. Unwritten pages use no memory and read as zeroes.
---
--- `nbd.memory(4096).pread(nil, 3, 0)  --> "\0\0\0"`
---@param size integer size in bytes
---@return splay.nbd.Plugin
function M.memory(size)
  return require("splay.nbd.memory").new(size)
end

--- Creates a disk striped across equal-sized extents. The server splits each request at extent
--- boundaries and reads or writes the pieces concurrently.
---
--- ```lua
--- local extents = {}
--- local disk = nbd.striped(8192, 4096, {
---   read = function(extent, count, offset)
---     return (extents[extent] or ("\0"):rep(4096)):sub(offset + 1, offset + count)
---   end,
---   write = function(extent, data, offset) extents[extent] = data end,
--- })
--- disk.pwrite(nil, ("x"):rep(8192), 0)
--- disk.pread(nil, 2, 4095)  --> "xx"
--- #extents[1]               --> 4096
--- ```
---@param size integer size in bytes
---@param extent_size integer size of an extent in bytes
---@param keeper splay.nbd.Keeper
---@return splay.nbd.Plugin
function M.striped(size, extent_size, keeper)
  return require("splay.nbd.striped").new(size, extent_size, keeper)
end

--- Connects to an NBD server, which doesn't have to be a SPLAY server.
---
--- ```lua
--- local server = nbd.serve(20603, nbd.memory(8192))
--- local c = nbd.connect("127.0.0.1", 20603)
--- c.size                  --> 8192
--- c:pread(10, 8190)       --> nil, "EINVAL"
--- c:close()
--- server:close()
--- ```
---
--- Errors: `nil, "reason"` if the connection fails or the server rejects it, for example with
--- "unknown export".
---@async
---@param host string|table a host, a node or a Unix socket path
---@param port integer? the server's port; omit it if `host` is a node or a path
---@param name string? name of the export; defaults to ""
---@return splay.nbd.Client? client nil if the connection fails
---@return string? reason
function M.connect(host, port, name)
  return require("splay.nbd.client").connect(host, port, name)
end

return M
