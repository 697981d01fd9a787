--- Stores objects and runs code next to them (object classes). An object has data, attributes, an
--- ordered map with a header, and a version. A handler is a Lua function that runs in the store as
--- one transaction on one object. Either all its changes take effect, or none. [Object
--- classes](../objstore.md) describes the functions that a handler can call.
---
--- ```lua
--- local store = objstore.open()
--- local script = [[
---   function add(input, output)
---     local ok, old = pcall(cls.map_get_val, "count")
---     local count = (ok and tonumber(old:str()) or 0) + tonumber(input:str())
---     local new = bufferlist.new()
---     new:append(tostring(count))
---     cls.map_set_val("count", new)
---     cls.log("now", count)
---     output:append(tostring(count))
---   end
---   cls.register(add)
--- ]]
--- store:exec("votes", script, "add", "2")  --> 0, "2", { "now 2" }
--- store:exec("votes", script, "add", "3")  --> 0, "5", { "now 5" }
--- ```
---
--- Since: 0.1
local core = require "splay.objstore_core"

local M = {}

---@class splay.objstore.Settings
---@field directory string? directory for the objects; without it they are only in memory
---@field flush "commit"|"second"|"never"|nil time at which the store writes its log to the disk.
--- "commit" (default): before it acknowledges a change. "second": once a second. "never": the
--- operating system decides
---@field max_bytes integer? highest total size of all objects, or of the log in the directory;
--- default no limit
---@field max_object_bytes integer? largest data of an object, default 128 MiB
---@field max_steps integer? work that a handler can do, roughly in instructions, default 10 million
---@field max_memory integer? memory of a handler in bytes, default 16 MiB
---@field max_seconds number? longest run time of a handler in seconds, default 5
---@field compat "upstream"|"2013"|nil "2013": answer the call of an unregistered function with
--- -EOPNOTSUPP, as the first description does, and not with -EIO
---@field classes table<string, string>? scripts to install, by name
---@field log_level integer? also log the lines of handlers up to this level here, default 0
---@field log nil|fun(level: integer, line: string, oid: string) called with each of these lines,
--- default: write them with `splay.log`

--- `local store = objstore.open()`
---@class splay.objstore.Store
---@field handle userdata
---@field log_level integer
---@field log fun(level: integer, line: string, oid: string)
local Store = {}
Store.__index = Store

local l_o

local function to_log(level, line, oid)
  l_o = l_o or require("splay.log").new(1, "[objstore]")
  l_o:print(("%s %d: %s"):format(oid, level, line))
end

local function check(name, n, value)
  if type(value) == "string" then return end
  local text = "bad argument #%d to '%s' (string expected, got %s)"
  error(text:format(n, name, value == nil and "no value" or type(value)), 3)
end

--- Opens a store. A directory can belong to only one store at a time. In the sandbox, each instance
--- has its own directories. The size of its stores counts with its files.
---
--- `objstore.open { directory = "objects", flush = "second" }:close()`
---
--- Errors: `nil, "reason", number` with "no room in the store", "`NAME` is in use", "`FILE` is
--- damaged at byte N ..." or a reason of the operating system. Raises an error for invalid
--- settings.
---@param settings splay.objstore.Settings?
---@return splay.objstore.Store? store nil if the store cannot be opened
---@return string? reason
---@return integer? number of the error
function M.open(settings)
  settings = settings or {}
  local handle, reason, number = core.open(settings)
  if not handle then return nil, reason, number end
  local store = setmetatable({
    handle = handle, log_level = settings.log_level or 0, log = settings.log or to_log,
  }, Store)
  for name, script in pairs(settings.classes or {}) do
    local ok, why = store:install(name, script)
    if not ok then
      store:close()
      return nil, why, 22
    end
  end
  return store
end

--- Runs a handler on an object as one transaction, in a new Lua state.
---
--- ```lua
--- local script = "function hello(input, output) output:append('hi ' .. input:str()) return 7 end"
---   .. " cls.register(hello)"
--- store:exec("anything", script, "hello", "you")  --> 7, "hi you", {}
--- store:exec("anything", script, "bye")           --> -95, "", { error = "no function `bye`" }
--- ```
---
--- Errors: a negative number, as a RADOS client gets it. Then the object is unchanged. If the
--- handler did not return the number itself, the field `error` of the log contains the reason.
---@param oid string name of the object
---@param class string a script, the name of an installed class, or "lua". The methods of "lua",
--- such as `eval_json`, take a whole request as input
---@param handler string name of a function that the script registers; "" runs only the script
---@param input string? input of the handler
---@param ship boolean? true: also return the changes, for `apply` of other stores
---@return integer ret 0 or the result of the handler; a negative number is an error
---@return string output
---@return string[] log the lines that the handler logged, in order
---@return string? changes
function Store:exec(oid, class, handler, input, ship)
  check("exec", 1, oid)
  check("exec", 2, class)
  check("exec", 3, handler)
  if input ~= nil then check("exec", 4, input) end
  local ret, output, lines, levels, changes =
    core.exec(self.handle, oid, class, handler, input or "", ship)
  if levels then
    for i = 1, #levels do
      if levels[i] <= self.log_level then self.log(levels[i], lines[i], oid) end
    end
  end
  return ret, output, lines, changes
end

--- Installs a class: a script that clients can call by its name.
---
--- ```lua
--- store:install("greeter", "function hello() return 1 end cls.register(hello)")  --> true
--- store:exec("anything", "greeter", "hello")  --> 1, "", {}
--- store:install("greeter", "x x")  --> nil, "greeter:1: '=' expected near 'x'", 22
--- ```
---
--- Errors: `nil, "reason", 22` if the script is not valid Lua or the name is invalid.
---@param name string letters, digits, `_`, `-` and dots; not "lua"
---@param script string? nil removes the class
---@return boolean? ok nil after an error; false if there was no class to remove
---@return string? reason
---@return integer? number of the error
function Store:install(name, script)
  check("install", 1, name)
  if script ~= nil then check("install", 2, script) end
  return core.install(self.handle, name, script)
end

--- Returns the names of the installed classes.
---
--- `store:classes()  --> {}`
---@return string[] names names in alphabetical order
function Store:classes() return core.classes(self.handle) end

-- Plain operations ------------------------------------------------------------------------------

--- Creates an object.
---
--- `store:create("new")        --> true`
--- `store:create("new", true)  --> nil, "File exists", 17`
---
--- Errors: `nil, "reason", number` with EEXIST if `exclusive` is true and the object exists, or
--- ENOSPC.
---@param oid string
---@param exclusive boolean? true: fail if the object exists
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:create(oid, exclusive, ship)
  return core.create(self.handle, oid, exclusive, ship)
end

--- Removes an object with all its contents.
---
--- `store:remove("missing")  --> nil, "No such file or directory", 2`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:remove(oid, ship) return core.remove(self.handle, oid, ship) end

--- Returns the size of an object and the time of its last change.
---
--- `store:write_full("o", "text")`
--- `store:stat("o")  --> such as 4, 1700000000`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@return integer? size size in bytes; nil after an error
---@return integer|string mtime seconds since 1970
---@return integer? number of the error
function Store:stat(oid) return core.stat(self.handle, oid) end

--- Reads data of an object. At the end of the object, the result has fewer bytes.
---
--- `store:write_full("o", "text")`
--- `store:read("o")        --> "text"`
--- `store:read("o", 1, 2)  --> "ex"`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist, or EINVAL for a
--- negative argument.
---@param oid string
---@param offset integer? offset in bytes, default 0
---@param length integer? number of bytes; 0 or nil: up to the end
---@return string? data nil after an error
---@return string? reason
---@return integer? number of the error
function Store:read(oid, offset, length)
  return core.read(self.handle, oid, offset or 0, length or 0)
end

--- Writes data to an object. If the offset is beyond the end, zeroes fill the gap.
---
--- `store:write("gap", 2, "x")  --> true`
--- `store:read("gap")           --> "\0\0x"`
---
--- Errors: `nil, "reason", number` with EFBIG for a negative offset or beyond the size limit of an
--- object, or ENOSPC.
---@param oid string
---@param offset integer offset in bytes
---@param data string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:write(oid, offset, data, ship)
  return core.write(self.handle, oid, offset, data, ship)
end

--- Replaces all data of an object.
---
--- `store:write_full("o", "other")  --> true`
---
--- Errors: like `write`.
---@param oid string
---@param data string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:write_full(oid, data, ship) return core.write_full(self.handle, oid, data, ship) end

--- Appends data to an object.
---
--- `store:append("log", "a")`
--- `store:append("log", "b")`
--- `store:read("log")  --> "ab"`
---
--- Errors: like `write`.
---@param oid string
---@param data string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:append(oid, data, ship) return core.append(self.handle, oid, data, ship) end

--- Shortens the data of an object, or extends them with zeroes.
---
--- `store:write_full("o", "text")`
--- `store:truncate("o", 2)`
--- `store:read("o")  --> "te"`
---
--- Errors: `nil, "reason", number` with EINVAL for a negative size, EFBIG or ENOSPC.
---@param oid string
---@param size integer new size in bytes
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:truncate(oid, size, ship) return core.truncate(self.handle, oid, size, ship) end

--- Reads an attribute of an object.
---
--- `store:setxattr("o", "owner", "me")`
--- `store:getxattr("o", "owner")   --> "me"`
--- `store:getxattr("o", "colour")  --> nil, "No data available", 61`
---
--- Errors: `nil, "reason", number` with ENODATA without the attribute, or ENOENT without the
--- object.
---@param oid string
---@param name string
---@return string? value nil after an error
---@return string? reason
---@return integer? number of the error
function Store:getxattr(oid, name) return core.getxattr(self.handle, oid, name) end

--- Reads all attributes of an object.
---
--- `store:setxattr("named", "owner", "me")`
--- `store:getxattrs("named")  --> { owner = "me" }`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@return table<string, string>? attributes nil after an error
---@return string? reason
---@return integer? number of the error
function Store:getxattrs(oid) return core.getxattrs(self.handle, oid) end

--- Sets an attribute of an object.
---
--- `store:setxattr("o", "owner", "you")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC.
---@param oid string
---@param name string
---@param value string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:setxattr(oid, name, value, ship)
  return core.setxattr(self.handle, oid, name, value, ship)
end

--- Removes an attribute of an object.
---
--- `store:setxattr("o", "owner", "me")`
--- `store:rmxattr("o", "owner")  --> true`
---
--- Errors: `nil, "reason", number` with ENODATA without the attribute, or ENOENT without the
--- object.
---@param oid string
---@param name string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:rmxattr(oid, name, ship) return core.rmxattr(self.handle, oid, name, ship) end

--- Reads a value of an object's map.
---
--- `store:map_set_val("o", "key", "value")`
--- `store:map_get_val("o", "key")  --> "value"`
---
--- Errors: `nil, "reason", number` with ENOENT without the object or the key.
---@param oid string
---@param key string
---@return string? value nil after an error
---@return string? reason
---@return integer? number of the error
function Store:map_get_val(oid, key) return core.map_get_val(self.handle, oid, key) end

--- Sets a value of an object's map.
---
--- `store:map_set_val("o", "key", "value")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC.
---@param oid string
---@param key string
---@param value string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:map_set_val(oid, key, value, ship)
  return core.map_set_val(self.handle, oid, key, value, ship)
end

--- Returns the keys of an object's map in the order of their bytes.
---
--- `store:map_set_val("index", "b", "")`
--- `store:map_set_val("index", "a", "")`
--- `store:map_get_keys("index")       --> { "a", "b" }`
--- `store:map_get_keys("index", "a")  --> { "b" }`
---@param oid string
---@param after string? only return keys after this one
---@param max integer? highest number of keys, default all
---@return string[] keys
function Store:map_get_keys(oid, after, max)
  return core.map_get_keys(self.handle, oid, after or "", max)
end

--- Returns entries of an object's map.
---
--- `store:map_set_val("people", "name/ann", "1")`
--- `store:map_set_val("people", "town/rome", "2")`
--- `store:map_get_vals("people", "", "name/")  --> { ["name/ann"] = "1" }`
---@param oid string
---@param after string? only return keys after this one
---@param prefix string? only return keys with this prefix
---@param max integer? highest number of entries, default all
---@return table<string, string> values by key
function Store:map_get_vals(oid, after, prefix, max)
  return core.map_get_vals(self.handle, oid, after or "", prefix or "", max)
end

--- Removes an entry of an object's map. A missing entry is no error.
---
--- `store:create("o")`
--- `store:map_remove_key("o", "missing")  --> true`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param key string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:map_remove_key(oid, key, ship)
  return core.map_remove_key(self.handle, oid, key, ship)
end

--- Removes all entries of an object's map. The header remains.
---
--- `store:create("o")`
--- `store:map_clear("o")  --> true`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:map_clear(oid, ship) return core.map_clear(self.handle, oid, ship) end

--- Reads the header of an object's map.
---
--- `store:map_write_header("o", "v1")`
--- `store:map_read_header("o")  --> "v1"`
---@param oid string
---@return string header empty without a header
function Store:map_read_header(oid) return core.map_read_header(self.handle, oid) end

--- Sets the header of an object's map.
---
--- `store:map_write_header("o", "v1")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC.
---@param oid string
---@param header string
---@param ship boolean? true: also return the changes
---@return true? ok nil after an error
---@return string? changes
---@return integer? number of the error
function Store:map_write_header(oid, header, ship)
  return core.map_write_header(self.handle, oid, header, ship)
end

-- The store as a whole --------------------------------------------------------------------------

--- Returns the names of objects in the order of their bytes.
---
--- `local few = objstore.open()`
--- `few:create("b")`
--- `few:create("a")`
--- `few:list()  --> { "a", "b" }`
---@param after string? only return names after this one
---@param max integer? highest number of names, default all
---@return string[] names
function Store:list(after, max) return core.list(self.handle, after or "", max or 1e9) end

--- Returns the version of an object. Every change increases it. The store keeps the last version of
--- a removed object.
---
--- `store:version("never seen")  --> 0`
---@param oid string
---@return integer version 0 if the object never existed
function Store:version(oid) return core.version(self.handle, oid) end

--- Returns the versions of all objects, including removed ones.
---
--- `objstore.open():versions()  --> {}`
---@return table<string, integer> versions by name
function Store:versions() return core.versions(self.handle) end

--- Returns the number and the size of all objects, the size on disk and the version of the store.
---
--- `objstore.open():stats()  --> { objects = 0, bytes = 0, disk_bytes = 0, version = 0 }`
---@return { objects: integer, bytes: integer, disk_bytes: integer, version: integer } stats `bytes`
--- includes a small overhead for each object, attribute and key
function Store:stats() return core.stats(self.handle) end

--- Applies changes of another store, which `ship` or `whole` returned there.
---
--- ```lua
--- local _, changes = store:append("o", "text", true)
--- local copy = objstore.open()
--- copy:apply(store:whole("o"))  --> "done"
--- copy:apply(changes)           --> "known"
--- ```
---
--- Errors: `nil, "reason", number` with ESTALE (116), EINVAL or ENOSPC. ESTALE means that earlier
--- changes are missing. The fourth result is then the version of the object in this store. EINVAL
--- means that the argument contains no changes.
---@param changes string
---@param force boolean? true: a whole object replaces the one here regardless of its version
---@return "done"|"known"|nil applied "known" if the store has these changes or later ones; nil
--- after an error
---@return string? reason
---@return integer? number of the error
---@return integer? version
function Store:apply(changes, force) return core.apply(self.handle, changes, force) end

--- Returns a whole object as changes for `apply` of another store.
---
--- `store:whole("never seen")  --> nil`
---@param oid string
---@return string? changes nil if the object never existed
function Store:whole(oid) return core.whole(self.handle, oid) end

--- Writes all changes to the disk, so that they survive a failure of the machine.
---
--- `store:flush()  --> true`
---
--- Errors: `nil, "reason", number` of the operating system.
---@return true? ok nil after an error
---@return string? reason
---@return integer? number of the error
function Store:flush() return core.flush(self.handle) end

--- Deletes the names and versions of removed objects, which need some space.
---
--- `local few = objstore.open()`
--- `few:create("a")`
--- `few:remove("a")`
--- `few:forget_removed()  --> 1`
---
--- Errors: `nil, "reason", number` of the operating system.
---@return integer? count number of objects; nil after an error
---@return string? reason
---@return integer? number of the error
function Store:forget_removed() return core.forget_removed(self.handle) end

--- Closes the store. Its directory remains.
---
--- `objstore.open():close()`
function Store:close() core.close(self.handle) end

--- Encodes the input for the method `eval_bufferlist` of the class `lua`.
---
--- ```lua
--- local input = objstore.encode_bufferlist("cls.create()", "", "")
--- objstore.open():exec("made", "lua", "eval_bufferlist", input)  --> 0, "", {}
--- ```
---@param script string
---@param handler string name of a function, or ""
---@param input string
---@return string
function M.encode_bufferlist(script, handler, input)
  return core.encode_bufferlist(script, handler, input)
end

-- Copies ----------------------------------------------------------------------------------------

---@class splay.objstore.Copies
---@field rpc table? module that makes the remote calls, default `splay.rpc`; the program itself
--- must serve calls
---@field timeout number? seconds for a call, default 2
---@field name string? name of the global table that other nodes call, default "object_copies"

---@class splay.objstore.Peer
---@field ip string
---@field port integer
---@field name string? name of the table there, default the name here

--- Connects a store with copies of its objects on other nodes.
---
--- ```lua
--- local store = objstore.open()
--- local copies = objstore.replica(store)
--- copies:promise("o", 1)  --> true, 0, 0
--- local _, _, _, changes = store:exec("o", "cls.create()", "", "", true)
--- copies:ship({}, "o", 1, changes)  --> {}
--- ```
---@param store splay.objstore.Store
---@param settings splay.objstore.Copies?
---@return splay.objstore.Replica
function M.replica(store, settings)
  return require("splay.objstore_replica").new(store, settings)
end

-- Over the network ------------------------------------------------------------------------------

-- The operations that clients can call.
local remote = {
  "create", "remove", "stat", "read", "write", "write_full", "append", "truncate", "getxattr",
  "getxattrs", "setxattr", "rmxattr", "map_get_val", "map_set_val", "map_get_keys",
  "map_get_vals", "map_remove_key", "map_clear", "map_read_header", "map_write_header", "list",
  "version", "stats", "install", "classes",
}

--- Certificate and private key of a store. Files are in PEM form.
---@class splay.objstore.Identity
---@field certificate string? file with the certificate
---@field key string? file with the private key
---@field certificate_pem string? the certificate itself, in place of a file
---@field key_pem string? the private key itself, in place of a file
---@field cafile string? file with certificate authorities; clients need a certificate that one of
--- them signed

---@class splay.objstore.Service
---@field port integer|splay.Node|nil port to serve; without it the program serves remote calls
--- itself
---@field rpc table? `splay.rpc` (default) or `splay.rpcq`
---@field name string? name of the global table with the operations, default "object_store"
---@field secret string? only clients with this secret can use the store; default: all clients that
--- reach the port
---@field tls splay.objstore.Identity? serve TLS; this needs `port` and excludes `rpc`

--- Lets other nodes use a store through remote calls.
---
--- `objstore.serve(objstore.open(), { port = 20110 })  --> true`
---
--- Errors: `nil, "reason"` if the port cannot be bound or a certificate is invalid.
---@param store splay.objstore.Store
---@param service splay.objstore.Service?
---@return true? ok nil after an error
---@return string? reason
function M.serve(store, service)
  service = service or {}
  local functions = {}
  for _, name in ipairs(remote) do
    functions[name] = function(...)
      local first, second, third = store[name](store, ...)
      return { first, second, third }
    end
  end
  function functions.exec(oid, class, handler, input)
    local ok, ret, output, lines = pcall(store.exec, store, oid, class, handler, input)
    if not ok then return { -22, "", {}, ret } end
    return { ret, output, lines, lines.error }
  end
  if service.secret then
    functions = require("splay.objstore_access").guard(functions, service.secret)
  end
  if service.tls then return require("splay.objstore_tls").serve(functions, service) end
  _G[service.name or "object_store"] = setmetatable(functions, { __served = true })
  if not service.port then return true end
  local rpc = service.rpc or require "splay.rpc"
  return rpc.server(service.port)
end

--- The store of another node. Each operation is a remote call.
---
--- ```lua
--- objstore.serve(objstore.open(), { port = 20111 })
--- local far = objstore.connect { ip = "127.0.0.1", port = 20111 }
--- far:write_full("o", "text")  --> true
--- far:read("o")                --> "text"
--- ```
---@class splay.objstore.Remote
---@field node splay.Node
---@field rpc table
---@field timeout number?
---@field name string
---@field secret string?
local Remote = {}
Remote.__index = Remote

local function ask(self, operation, ...)
  if self.secret then return require("splay.objstore_access").ask(self, operation, ...) end
  local call = { self.name .. "." .. operation, ... }
  local ok, answer = self.rpc.acall(self.node, call, self.timeout)
  if not ok then return nil, answer end
  return answer[1]
end

for _, name in ipairs(remote) do
  Remote[name] = function(self, ...)
    local answer, reason = ask(self, name, ...)
    if type(answer) ~= "table" then return nil, reason or "no object store there" end
    return answer[1], answer[2], answer[3]
  end
end

--- Runs a handler in the store of the other node, like `exec` of a store.
---
--- ```lua
--- objstore.serve(objstore.open(), { port = 20112 })
--- local far = objstore.connect { ip = "127.0.0.1", port = 20112 }
--- far:exec("o", "cls.create() cls.log('made')", "")  --> 0, "", { "made" }
--- ```
---
--- Errors: `nil, "reason"` if the call fails. After "timeout", the handler may have run.
---@async
---@param oid string
---@param class string
---@param handler string
---@param input string?
---@return integer? ret nil if the store does not answer
---@return string output
---@return string[] log
function Remote:exec(oid, class, handler, input)
  check("exec", 1, oid)
  check("exec", 2, class)
  check("exec", 3, handler)
  if input ~= nil then check("exec", 4, input) end
  local answer, reason = ask(self, "exec", oid, class, handler, input or "")
  if type(answer) ~= "table" then return nil, reason or "no object store there" end
  local lines = answer[3]
  lines.error = answer[4]
  return answer[1], answer[2], lines
end

--- Certificates of a client. Files are in PEM form. With `{}` the client trusts the authorities of
--- the web.
---@class splay.objstore.Trust
---@field cafile string? file with the authorities that sign the store's certificate
---@field ca string? their certificates themselves, in place of a file
---@field server_name string? name in the store's certificate, default the address of the store
---@field certificate string? file with the client's own certificate, if the store requires one
---@field key string? file with its private key
---@field certificate_pem string? the client's certificate itself, in place of a file
---@field key_pem string? the private key itself, in place of a file

---@class splay.objstore.Connection
---@field rpc table? module that makes the remote calls, default `splay.rpc`; the other side must
--- serve with it
---@field timeout number? seconds for a call
---@field name string? name of the table that the other node serves, default "object_store"
---@field secret string? secret of the store; the client does not send it
---@field tls splay.objstore.Trust? use TLS, as the store requires it

--- Creates an object for the store of another node. It connects at the first operation.
---
--- `objstore.connect({ ip = "127.0.0.1", port = 20113 }):read("o")  --> nil, "connection refused"`
---
--- Errors: none. The methods return `nil, "reason"` if a call fails.
---@param node splay.Node
---@param connection splay.objstore.Connection?
---@return splay.objstore.Remote
function M.connect(node, connection)
  connection = connection or {}
  local rpc = connection.tls and require("splay.objstore_tls").carrier(connection.tls)
  return setmetatable({
    node = node, rpc = rpc or connection.rpc or require "splay.rpc", timeout = connection.timeout,
    name = connection.name or "object_store", secret = connection.secret,
  }, Remote)
end

return M
