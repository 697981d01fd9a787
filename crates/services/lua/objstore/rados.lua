--- Provides an object store client with the lua-rados API, so you can run programs written for
--- Ceph. A cluster is a local or remote `splay.objstore` store, and a pool is an object name
--- prefix.
---
--- Store errors are returned as `nil, "reason", number`. As in librados, the number is negative:
--- for example, -2 for ENOENT.
---
--- ```lua
--- local cluster = rados.create("admin")
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("data")
--- ioctx:write("greeting", "hello", 5, 0)  --> 0
--- ioctx:read("greeting", 100, 0)          --> "hello"
--- ```
local errno = require "splay.errno"
local objstore = require "splay.objstore"

local M = {}

--- `local cluster = rados.create()`
---@class rados.Cluster
---@field options table<string, string>
---@field store splay.objstore.Store|splay.objstore.Remote|nil
local Cluster = {}
Cluster.__index = Cluster

--- ```lua
--- local cluster = rados.create()
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("data")
--- ```
---@class rados.Ioctx
---@field store splay.objstore.Store|splay.objstore.Remote
---@field pool string
local Ioctx = {}
Ioctx.__index = Ioctx

-- Returns 0 or, after an error, nil, its text and its negative number.
local function status(ok, reason, number)
  if ok then return 0 end
  return nil, reason, number and -number
end

-- Returns results of the store. The number of an error becomes negative.
local function results(value, ...)
  if value ~= nil then return value, ... end
  return status(nil, ...)
end

-- The first `length` bytes of argument `n` of a method; its length is the next argument.
local function prefix(name, n, data, length)
  if length < 0 or length > #data then
    error(("bad argument #%d to '%s' (length beyond the data)"):format(n + 1, name), 3)
  end
  return data:sub(1, length)
end

-- The store of clusters without an address, in the memory of this instance.
local own
local has_warned = false

local function configured_path()
  local path = os.getenv and os.getenv("CEPH_CONF")
  return path ~= "" and path or nil
end

-- Programs written for Ceph rarely check whether they found their configuration.
local function warn_of_memory()
  if has_warned then return end
  has_warned = true
  io.stderr:write("rados: warning: mon_host isn't set, so objects are kept in this program's ",
    "memory and lost when it exits; set it in ./ceph.conf or in the file named by CEPH_CONF\n")
end

--- Creates a client. Call `connect` to connect it to the cluster.
---
--- `getmetatable(rados.create("admin")) ~= nil  --> true`
---@param id string? user name (ignored)
---@return rados.Cluster
function M.create(id)
  return setmetatable({ options = { id = id } }, Cluster)
end

--- Returns the librados API version.
---
--- `rados.version()  --> 3, 0, 0`
---@return integer major
---@return integer minor
---@return integer extra
function M.version() return 3, 0, 0 end

--- Sets an option. Only two options have any effect: `mon_host` (the store's `ADDRESS:PORT`) and
--- `key` (the store's shared secret). If `mon_host` is `memory`, the client uses an in-memory store
--- in this instance. It does the same if `mon_host` isn't set, but prints a warning.
---
--- `rados.create():conf_set("mon_host", "127.0.0.1:7480")  --> 0`
---@param option string
---@param value string
---@return integer zero
function Cluster:conf_set(option, value)
  self.options[option:gsub("[%s-]", "_")] = value
  return 0
end

--- Reads options from a file of `NAME = VALUE` lines, such as ceph.conf.
---
--- `rados.create():conf_read_file("none")  --> nil, "none: No such file or directory"`
---
--- Errors: `nil, "reason"` if the file cannot be read.
---@param path string? defaults to the environment variable `CEPH_CONF`, or else `ceph.conf`
---@return integer? zero nil on error
---@return string? reason
function Cluster:conf_read_file(path)
  local file, reason = io.open(path or configured_path() or "ceph.conf")
  if not file then return nil, reason end
  for line in file:lines() do
    local name, value = line:match("^%s*([%w_ -]-)%s*=%s*(.-)%s*$")
    if name then self:conf_set(name, value) end
  end
  file:close()
  return 0
end

--- Connects the client so that it can open pools.
---
--- `rados.create():connect()  --> 0`
---
--- Errors: `nil, "reason"` if `mon_host` is not of the form `ADDRESS:PORT`, or if it isn't set
--- although `CEPH_CONF` is. Raises an error if the client is already connected.
---@return integer? zero nil on error
---@return string? reason
function Cluster:connect()
  if self.store then error("already connected to cluster", 2) end
  local path = configured_path()
  if path and not self.options.mon_host then
    local key = self.options.key
    local _, reason = self:conf_read_file(path)
    self.options.key = key or self.options.key
    if not self.options.mon_host then
      return nil, "CEPH_CONF: " .. (reason or path .. " doesn't set mon_host")
    end
  end
  local where = self.options.mon_host
  if not where then warn_of_memory() end
  if not where or where == "memory" then
    own = own or objstore.open()
    self.store = own
    return 0
  end
  local ip, port = where:match("^%[?([^%]]+)%]?:(%d+)$")
  if not ip then return nil, "mon_host is not ADDRESS:PORT" end
  local node = { ip = ip, port = tonumber(port) }
  self.store = objstore.connect(node, { secret = self.options.key })
  return 0
end

--- Disconnects from the cluster.
---
--- `rados.create():shutdown()`
function Cluster:shutdown() self.store = nil end

--- Opens a pool.
---
--- `rados.create():open_ioctx("data")  --> nil, "not connected"`
---
--- Errors: `nil, "reason"` if called before `connect`.
---@param pool string
---@return rados.Ioctx? ioctx nil on error
---@return string? reason
function Cluster:open_ioctx(pool)
  if not self.store then return nil, "not connected" end
  return setmetatable({ store = self.store, pool = pool .. "/" }, Ioctx)
end

--- Closes the pool. This has no effect on the store.
---
--- `ioctx:close()`
function Ioctx:close() end

--- Returns an object's size and modification time.
---
--- `ioctx:write("o", "text", 4, 0)`
--- `ioctx:stat("o")  --> e.g. 4, 1700000000`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist. Connection errors have
--- no error code.
---@param oid string
---@return integer? size size in bytes; nil on error
---@return integer|string mtime seconds since the Unix epoch
---@return integer? number error code
function Ioctx:stat(oid) return results(self.store:stat(self.pool .. oid)) end

--- Writes the first `length` bytes of a string to an object.
---
--- `ioctx:write("o", "text", 2, 0)  --> 0`
---
--- Errors: `nil, "reason", number`. Raises an error if `length` exceeds the length of the data.
---@param oid string
---@param data string
---@param length integer
---@param offset integer
---@return integer? zero nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:write(oid, data, length, offset)
  data = prefix("write", 2, data, length)
  return status(self.store:write(self.pool .. oid, offset, data))
end

--- Reads up to `length` bytes from an object.
---
--- `ioctx:write("o", "text", 4, 0)`
--- `ioctx:read("o", 2, 1)  --> "ex"`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param length integer
---@param offset integer
---@return string? data nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:read(oid, length, offset)
  if length == 0 then return "" end
  return results(self.store:read(self.pool .. oid, offset, length))
end

--- Sets an attribute to the first `length` bytes of a string.
---
--- `ioctx:setxattr("o", "owner", "me", 2)  --> 0`
---
--- Errors: `nil, "reason", number`. Raises an error if `length` exceeds the length of the data.
---@param oid string
---@param name string
---@param data string
---@param length integer
---@return integer? zero nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:setxattr(oid, name, data, length)
  data = prefix("setxattr", 3, data, length)
  return status(self.store:setxattr(self.pool .. oid, name, data))
end

--- Reads one of an object's attributes.
---
--- `ioctx:setxattr("o", "owner", "me", 2)`
--- `ioctx:getxattr("o", "owner")  --> "me"`
---
--- Errors: `nil, "reason", number` with ENODATA if the attribute does not exist, or ENOENT if the
--- object does not exist.
---@param oid string
---@param name string
---@return string? data nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:getxattr(oid, name)
  return results(self.store:getxattr(self.pool .. oid, name))
end

--- Sets entries in an object's map, one at a time.
---
--- `ioctx:omapset("o", { a = "1", b = "2" })  --> 0`
---
--- Errors: `nil, "reason", number`.
---@param oid string
---@param entries table<string, string>
---@return integer? zero nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:omapset(oid, entries)
  for key, value in pairs(entries) do
    local ok, reason, number = self.store:map_set_val(self.pool .. oid, key, value)
    if not ok then return status(ok, reason, number) end
  end
  return 0
end

--- Reads entries from an object's map in key order.
---
--- ```lua
--- ioctx:omapset("index", { a = "1", b = "2", c = "3" })
--- ioctx:omapget("index", "a", 1)  --> { b = "2" }
--- ```
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param after string? only return entries after this key; by default, start at the beginning
---@param max integer? maximum number of entries
---@return table<string, string>? entries nil on error
---@return string? reason
---@return integer? number error code
function Ioctx:omapget(oid, after, max)
  return results(self.store:map_get_vals(self.pool .. oid, after, nil, max))
end

--- Calls a method of an installed class or the built-in `lua` class.
---
--- ```lua
--- local request = '{"script": "function f(i, o) o:append(i:str()) end cls.register(f)",'
---   .. ' "handler": "f", "input": "hi"}'
--- ioctx:exec("o", "lua", "eval_json", request, #request)  --> 0, "hi", {}
--- ```
---
--- Errors: `nil, "reason", number, log`, where `number` is the method's negative return value, or
--- `nil, "reason"` if the store does not respond. Raises an error if `length` exceeds the length of
--- the input.
---@param oid string
---@param class string
---@param method string
---@param input string
---@param length integer
---@return integer? ret 0 or the method's return value; nil on error
---@return string output the method's output, or the error message on failure
---@return string[]|integer|nil log the lines logged by the method (which Ceph does not return), or
--- the error code on failure
---@return string[]? log the logged lines, on failure
function Ioctx:exec(oid, class, method, input, length)
  input = prefix("exec", 4, input, length)
  local ret, output, log = self.store:exec(self.pool .. oid, class, method, input)
  if ret and ret < 0 then return nil, errno.message(ret), ret, log end
  return ret, output, log
end

return M
