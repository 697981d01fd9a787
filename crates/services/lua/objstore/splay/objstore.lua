--- Provides an object store that can run code on the objects it holds (object classes). Each object
--- has data, attributes, an ordered map with a header, and a version. A handler is a Lua function
--- that runs inside the store as a transaction on a single object: either all of its changes take
--- effect or none do. The [guide](../../services/objstore.md) explains how to write one.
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
--- Handlers reach the object through the `cls` table, also called `objclass`:
---
--- * `register(f)` makes `f` a handler. It fails with EIO if `f` isn't a function or is already
---   registered.
--- * `log([level,] ...)` logs a line and returns it.
--- * `create([exclusive])` fails with EEXIST, and `remove()` with ENOENT.
--- * `stat()` returns the size and the modification time (in seconds since 1970), or fails with
---   ENOENT.
--- * `read(offset, length)` returns a bufferlist, which is shorter than `length` if the read
---   extends past the end of the object. A length of 0 reads to the end. It fails with EINVAL if an
---   argument is negative, and with ENOENT unless the length is 0, which returns an empty
---   bufferlist.
--- * `write(offset, length, bl)` fails with EINVAL if the length isn't `#bl`. It fails with EFBIG
---   if the offset is negative or the object would be too large, as does `write_full(bl)`.
--- * `getxattr(name)` returns a bufferlist, or fails with ENODATA. `getxattrs()` returns a table
---   that maps names to bufferlists. Both can fail with ENOENT. `setxattr(name, bl)` returns `bl`.
--- * `map_get_val(key)` returns a bufferlist, or fails with ENOENT.
--- * `map_set_val(key, bl)` sets one key, and `map_set_vals(t)` sets several. The latter fails with
---   EINVAL if a key isn't a string or number, or a value isn't a string.
--- * `map_get_keys(after, max)` returns up to `max` keys that come after `after`, as a table that
---   maps each key to `true`. `map_get_vals(after, prefix, max)` maps them to bufferlists.
--- * `map_remove_key(key)` and `map_clear()` fail with ENOENT if the object doesn't exist.
--- * `map_read_header()` returns a bufferlist, and `map_write_header(bl)` replaces it.
--- * `current_version()` returns the object's version when the handler started.
---   `current_subop_num()` returns 0, and `current_subop_version()` returns `"VERSION.0"`.
---
--- Writes create the object if necessary, and fail with ENOSPC if the store is full. For these
--- errors, `pcall` returns `false, negative number, message`. An argument of the wrong type raises
--- an ordinary Lua error. `cls` also defines positive constants such as `cls.ENOENT`, for every
--- error up to ERANGE, plus ENODATA, EOPNOTSUPP and its alias ENOTSUPP.
---
--- A *bufferlist*, such as `input` or `output`, is a byte buffer. Create one with
--- `bufferlist.new()`, extend it with `bl:append(string)`, and read it with `bl:str()`. Bufferlists
--- also support `bl:length()`, `#`, `==`, `<`, `<=` and `..`.
---
--- The caller receives every line from `log` and `print`. The store's own log shows the lines up to
--- `log_level`, and a line's default level is 10.
---
--- Handlers have Lua's base functions and the `string`, `table`, `math` and `utf8` libraries,
--- except for `xpcall`, `loadfile`, `dofile` and `string.dump`. `load` only accepts source code.
--- `/` and `^` produce floats, so `10 / 2` prints as `5.0`. Random numbers and the order of `pairs`
--- are the same in every run.
local core = require "splay.objstore_core"

local M = {}

---@class splay.objstore.Settings
---@field directory string? directory to store objects in; if omitted, they are kept only in memory
---@field flush "commit"|"second"|"never"|nil when to flush the log to disk: "commit" (the default)
--- flushes before acknowledging each change, "second" flushes once a second, and "never" leaves it
--- to the operating system
---@field max_bytes integer? maximum total size of all objects, or of the on-disk log; unlimited by
--- default
---@field max_object_bytes integer? maximum size of an object's data, default 128 MiB
---@field max_steps integer? approximate instruction limit for a handler, default 100 million
---@field max_memory integer? memory limit for a handler in bytes, default 64 MiB
---@field max_seconds number? time limit for a handler in seconds, default 5
---@field compat "upstream"|"2013"|nil with "2013", calling an unregistered function returns
--- -EOPNOTSUPP, as originally documented, instead of -EIO
---@field classes table<string, string>? scripts to install, indexed by class name
---@field log_level integer? handler messages up to this level are also logged locally, default 0
---@field log nil|fun(level: integer, line: string, oid: string) called with each locally logged
--- message; by default, messages go to `splay.log`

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

--- Opens a store. Only one store can use a directory at a time. In the sandbox, each instance has
--- its own directories, and its stores count towards the same quota as its files.
---
--- `objstore.open { directory = "objects", flush = "second" }:close()`
---
--- Errors: `nil, "reason", number`, where the reason is "no room in the store", "`NAME` is in use",
--- "`FILE` is damaged at byte N ..." or an operating system error. Raises an error if the settings
--- are invalid.
---@param settings splay.objstore.Settings?
---@return splay.objstore.Store? store nil if the store cannot be opened
---@return string? reason
---@return integer? number error code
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

--- Runs a handler on an object as a single transaction, in a fresh Lua state.
---
--- ```lua
--- local script = "function hello(input, output) output:append('hi ' .. input:str()) return 7 end"
---   .. " cls.register(hello)"
--- store:exec("anything", script, "hello", "you")  --> 7, "hi you", {}
--- store:exec("anything", script, "bye")           --> -95, "", { error = "no function `bye`" }
--- ```
---
--- Errors: returns the negative error code that a RADOS client would receive, and leaves the object
--- unchanged. Unless the handler returned the code itself, the log's `error` field explains why.
---@param oid string name of the object
---@param class string a script, the name of an installed class, or "lua", whose methods (such as
--- `eval_json`) take a complete request as input
---@param handler string name of a function registered by the script, or "" to run just the script
---@param input string? input to pass to the handler
---@param ship boolean? if true, also return the changes so that other stores can `apply` them
---@return integer ret 0 or the handler's return value; negative on error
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

--- Installs a script as a class that clients can call by name.
---
--- ```lua
--- store:install("greeter", "function hello() return 1 end cls.register(hello)")  --> true
--- store:exec("anything", "greeter", "hello")  --> 1, "", {}
--- store:install("greeter", "x x")  --> nil, "greeter:1: '=' expected near 'x'", 22
--- ```
---
--- Errors: `nil, "reason", 22` if the script is not valid Lua or the name is invalid.
---@param name string the class name, which may contain letters, digits, `_`, `-` and dots; "lua" is
--- reserved
---@param script string? the script's source code, or nil to remove the class
---@return boolean? ok nil on error; false if there was no class to remove
---@return string? reason
---@return integer? number error code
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
--- Errors: `nil, "reason", number` with EEXIST if `exclusive` is true and the object already
--- exists, or ENOSPC if the store is full.
---@param oid string
---@param exclusive boolean? if true, fail if the object exists
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:create(oid, exclusive, ship)
  return core.create(self.handle, oid, exclusive, ship)
end

--- Removes an object and all its contents.
---
--- `store:remove("missing")  --> nil, "No such file or directory", 2`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:remove(oid, ship) return core.remove(self.handle, oid, ship) end

--- Returns an object's size and modification time.
---
--- `store:write_full("o", "text")`
--- `store:stat("o")  --> e.g. 4, 1700000000`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@return integer? size size in bytes; nil on error
---@return integer|string mtime seconds since the Unix epoch
---@return integer? number error code
function Store:stat(oid) return core.stat(self.handle, oid) end

--- Reads data from an object. Returns fewer bytes than requested if it reaches the end.
---
--- `store:write_full("o", "text")`
--- `store:read("o")        --> "text"`
--- `store:read("o", 1, 2)  --> "ex"`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist, or EINVAL for a
--- negative argument.
---@param oid string
---@param offset integer? offset in bytes, default 0
---@param length integer? number of bytes; 0 or nil reads to the end
---@return string? data nil on error
---@return string? reason
---@return integer? number error code
function Store:read(oid, offset, length)
  return core.read(self.handle, oid, offset or 0, length or 0)
end

--- Writes data to an object. If the offset is past the end, the gap is filled with zeroes.
---
--- `store:write("gap", 2, "x")  --> true`
--- `store:read("gap")           --> "\0\0x"`
---
--- Errors: `nil, "reason", number` with EFBIG if the offset is negative or the object would exceed
--- its size limit, or ENOSPC if the store is full.
---@param oid string
---@param offset integer offset in bytes
---@param data string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:write(oid, offset, data, ship)
  return core.write(self.handle, oid, offset, data, ship)
end

--- Replaces all of an object's data.
---
--- `store:write_full("o", "other")  --> true`
---
--- Errors: same as `write`.
---@param oid string
---@param data string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:write_full(oid, data, ship) return core.write_full(self.handle, oid, data, ship) end

--- Appends data to an object.
---
--- `store:append("log", "a")`
--- `store:append("log", "b")`
--- `store:read("log")  --> "ab"`
---
--- Errors: same as `write`.
---@param oid string
---@param data string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:append(oid, data, ship) return core.append(self.handle, oid, data, ship) end

--- Truncates an object's data to the given size, or pads it with zeroes.
---
--- `store:write_full("o", "text")`
--- `store:truncate("o", 2)`
--- `store:read("o")  --> "te"`
---
--- Errors: `nil, "reason", number` with EINVAL if the size is negative, EFBIG if it is too large,
--- or ENOSPC if the store is full.
---@param oid string
---@param size integer new size in bytes
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:truncate(oid, size, ship) return core.truncate(self.handle, oid, size, ship) end

--- Reads one of an object's attributes.
---
--- `store:setxattr("o", "owner", "me")`
--- `store:getxattr("o", "owner")   --> "me"`
--- `store:getxattr("o", "colour")  --> nil, "No data available", 61`
---
--- Errors: `nil, "reason", number` with ENODATA if the attribute does not exist, or ENOENT if the
--- object does not exist.
---@param oid string
---@param name string
---@return string? value nil on error
---@return string? reason
---@return integer? number error code
function Store:getxattr(oid, name) return core.getxattr(self.handle, oid, name) end

--- Returns all of an object's attributes.
---
--- `store:setxattr("named", "owner", "me")`
--- `store:getxattrs("named")  --> { owner = "me" }`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@return table<string, string>? attributes nil on error
---@return string? reason
---@return integer? number error code
function Store:getxattrs(oid) return core.getxattrs(self.handle, oid) end

--- Sets an attribute on an object.
---
--- `store:setxattr("o", "owner", "you")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC if the store is full.
---@param oid string
---@param name string
---@param value string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:setxattr(oid, name, value, ship)
  return core.setxattr(self.handle, oid, name, value, ship)
end

--- Removes an attribute from an object.
---
--- `store:setxattr("o", "owner", "me")`
--- `store:rmxattr("o", "owner")  --> true`
---
--- Errors: `nil, "reason", number` with ENODATA if the attribute does not exist, or ENOENT if the
--- object does not exist.
---@param oid string
---@param name string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:rmxattr(oid, name, ship) return core.rmxattr(self.handle, oid, name, ship) end

--- Looks up a key in an object's map.
---
--- `store:map_set_val("o", "key", "value")`
--- `store:map_get_val("o", "key")  --> "value"`
---
--- Errors: `nil, "reason", number` with ENOENT if the object or the key does not exist.
---@param oid string
---@param key string
---@return string? value nil on error
---@return string? reason
---@return integer? number error code
function Store:map_get_val(oid, key) return core.map_get_val(self.handle, oid, key) end

--- Sets a key in an object's map.
---
--- `store:map_set_val("o", "key", "value")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC if the store is full.
---@param oid string
---@param key string
---@param value string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:map_set_val(oid, key, value, ship)
  return core.map_set_val(self.handle, oid, key, value, ship)
end

--- Returns the keys in an object's map, sorted bytewise.
---
--- `store:map_set_val("index", "b", "")`
--- `store:map_set_val("index", "a", "")`
--- `store:map_get_keys("index")       --> { "a", "b" }`
--- `store:map_get_keys("index", "a")  --> { "b" }`
---@param oid string
---@param after string? only return keys after this one
---@param max integer? maximum number of keys; unlimited by default
---@return string[] keys
function Store:map_get_keys(oid, after, max)
  return core.map_get_keys(self.handle, oid, after or "", max)
end

--- Returns entries from an object's map.
---
--- `store:map_set_val("people", "name/ann", "1")`
--- `store:map_set_val("people", "town/rome", "2")`
--- `store:map_get_vals("people", "", "name/")  --> { ["name/ann"] = "1" }`
---@param oid string
---@param after string? only return keys after this one
---@param prefix string? only return keys with this prefix
---@param max integer? maximum number of entries; unlimited by default
---@return table<string, string> values the entries' values, indexed by key
function Store:map_get_vals(oid, after, prefix, max)
  return core.map_get_vals(self.handle, oid, after or "", prefix or "", max)
end

--- Removes an entry from an object's map. Succeeds even if the entry does not exist.
---
--- `store:create("o")`
--- `store:map_remove_key("o", "missing")  --> true`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param key string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:map_remove_key(oid, key, ship)
  return core.map_remove_key(self.handle, oid, key, ship)
end

--- Removes all entries from an object's map, but keeps the header.
---
--- `store:create("o")`
--- `store:map_clear("o")  --> true`
---
--- Errors: `nil, "reason", number` with ENOENT if the object does not exist.
---@param oid string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:map_clear(oid, ship) return core.map_clear(self.handle, oid, ship) end

--- Reads the header of an object's map.
---
--- `store:map_write_header("o", "v1")`
--- `store:map_read_header("o")  --> "v1"`
---@param oid string
---@return string header empty if there is no header
function Store:map_read_header(oid) return core.map_read_header(self.handle, oid) end

--- Sets the header of an object's map.
---
--- `store:map_write_header("o", "v1")  --> true`
---
--- Errors: `nil, "reason", number` with ENOSPC if the store is full.
---@param oid string
---@param header string
---@param ship boolean? if true, also return the changes
---@return true? ok nil on error
---@return string? changes
---@return integer? number error code
function Store:map_write_header(oid, header, ship)
  return core.map_write_header(self.handle, oid, header, ship)
end

-- The store as a whole --------------------------------------------------------------------------

--- Lists object names, sorted bytewise.
---
--- `local few = objstore.open()`
--- `few:create("b")`
--- `few:create("a")`
--- `few:list()  --> { "a", "b" }`
---@param after string? only return names after this one
---@param max integer? maximum number of names; unlimited by default
---@return string[] names
function Store:list(after, max) return core.list(self.handle, after or "", max or 1e9) end

--- Returns an object's version, which increases with every change. The store remembers the last
--- version number even after the object is removed.
---
--- `store:version("never seen")  --> 0`
---@param oid string
---@return integer version 0 if the object never existed
function Store:version(oid) return core.version(self.handle, oid) end

--- Returns the versions of all objects, including removed ones.
---
--- `objstore.open():versions()  --> {}`
---@return table<string, integer> versions the versions, indexed by object name
function Store:versions() return core.versions(self.handle) end

--- Returns the store's object count, total object size, disk usage and version.
---
--- `objstore.open():stats()  --> { objects = 0, bytes = 0, disk_bytes = 0, version = 0 }`
---@return { objects: integer, bytes: integer, disk_bytes: integer, version: integer } stats `bytes`
--- includes a small overhead for each object, attribute and key
function Store:stats() return core.stats(self.handle) end

--- Applies changes obtained from another store through the `ship` argument or the `whole` method.
---
--- ```lua
--- local _, changes = store:append("o", "text", true)
--- local copy = objstore.open()
--- copy:apply(store:whole("o"))  --> "done"
--- copy:apply(changes)           --> "known"
--- ```
---
--- Errors: `nil, "reason", number` with ESTALE (116), EINVAL or ENOSPC. ESTALE means that earlier
--- changes are missing, in which case the fourth return value is the object's version in this
--- store. EINVAL means that the argument is not a valid set of changes.
---@param changes string
---@param force boolean? if true, an object exported by `whole` overwrites the local copy regardless
--- of version
---@return "done"|"known"|nil applied "known" if the store already has these changes or later ones;
--- nil on error
---@return string? reason
---@return integer? number error code
---@return integer? version
function Store:apply(changes, force) return core.apply(self.handle, changes, force) end

--- Exports a whole object as a set of changes that another store can `apply`.
---
--- `store:whole("never seen")  --> nil`
---@param oid string
---@return string? changes nil if the object never existed
function Store:whole(oid) return core.whole(self.handle, oid) end

--- Flushes all changes to disk so that they survive a machine crash.
---
--- `store:flush()  --> true`
---
--- Errors: `nil, "reason", number` if the operating system reports an error.
---@return true? ok nil on error
---@return string? reason
---@return integer? number error code
function Store:flush() return core.flush(self.handle) end

--- Frees the space used to remember the names and versions of removed objects.
---
--- `local few = objstore.open()`
--- `few:create("a")`
--- `few:remove("a")`
--- `few:forget_removed()  --> 1`
---
--- Errors: `nil, "reason", number` if the operating system reports an error.
---@return integer? count number of objects forgotten; nil on error
---@return string? reason
---@return integer? number error code
function Store:forget_removed() return core.forget_removed(self.handle) end

--- Closes the store, leaving its directory in place.
---
--- `objstore.open():close()`
function Store:close() core.close(self.handle) end

--- Encodes a request for the `lua` class's `eval_bufferlist` method.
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
---@field rpc table? RPC module to use, default `splay.rpc`; the program must start its own RPC
--- server
---@field timeout number? timeout for each call in seconds, default 2
---@field name string? name of the global table that other nodes call, default "object_copies"

---@class splay.objstore.Peer
---@field ip string
---@field port integer
---@field name string? name of the peer's global table; defaults to the name used on this node

--- Sets up a store to replicate objects to and from other nodes.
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
  return require("splay.objstore.replica").new(store, settings)
end

-- Over the network ------------------------------------------------------------------------------

-- The operations that clients can call.
local remote = {
  "create", "remove", "stat", "read", "write", "write_full", "append", "truncate", "getxattr",
  "getxattrs", "setxattr", "rmxattr", "map_get_val", "map_set_val", "map_get_keys",
  "map_get_vals", "map_remove_key", "map_clear", "map_read_header", "map_write_header", "list",
  "version", "stats", "install", "classes",
}

--- A store's certificate and private key. Files must be in PEM format.
---@class splay.objstore.Identity
---@field certificate string? path to the certificate
---@field key string? path to the private key
---@field certificate_pem string? the certificate as a string, instead of a file
---@field key_pem string? the private key as a string, instead of a file
---@field cafile string? path to a file of CA certificates; clients must present a certificate
--- signed by one of these CAs

---@class splay.objstore.Service
---@field port integer|splay.Node|nil port to listen on; if omitted, the program must start its own
--- RPC server
---@field rpc table? `splay.rpc` (default) or `splay.rpcq`
---@field name string? name of the global table that exposes the operations, default "object_store"
---@field secret string? shared secret that clients need to use the store; by default, any client
--- that can reach the port has access
---@field tls splay.objstore.Identity? enables TLS; requires `port` and cannot be combined
--- with `rpc`

--- Exposes a store to other nodes over RPC.
---
--- `objstore.serve(objstore.open(), { port = 20110 })  --> true`
---
--- Errors: `nil, "reason"` if the port cannot be bound or a certificate is invalid.
---@param store splay.objstore.Store
---@param service splay.objstore.Service?
---@return true? ok nil on error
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
    functions = require("splay.objstore.access").guard(functions, service.secret)
  end
  if service.tls then return require("splay.objstore.tls").serve(functions, service) end
  _G[service.name or "object_store"] = setmetatable(functions, { __served = true })
  if not service.port then return true end
  local rpc = service.rpc or require "splay.rpc"
  return rpc.server(service.port)
end

--- A client for a store on another node. Each operation is a remote call.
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
  if self.secret then return require("splay.objstore.access").ask(self, operation, ...) end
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

--- Runs a handler in the remote store, like `Store:exec`.
---
--- ```lua
--- objstore.serve(objstore.open(), { port = 20112 })
--- local far = objstore.connect { ip = "127.0.0.1", port = 20112 }
--- far:exec("o", "cls.create() cls.log('made')", "")  --> 0, "", { "made" }
--- ```
---
--- Errors: `nil, "reason"` if the call fails. After a "timeout", the handler may still have run.
---@async
---@param oid string
---@param class string
---@param handler string
---@param input string?
---@return integer? ret nil if the store does not respond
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

--- A client's TLS settings. Files must be in PEM format. Pass `{}` to trust the standard public
--- certificate authorities (CAs).
---@class splay.objstore.Trust
---@field cafile string? path to the CA certificates used to verify the store's certificate
---@field ca string? the CA certificates as a string, instead of a file
---@field server_name string? name expected in the store's certificate; defaults to the store's
--- address
---@field certificate string? path to the client certificate, if the store requires one
---@field key string? path to the matching private key
---@field certificate_pem string? the client's certificate as a string, instead of a file
---@field key_pem string? the private key as a string, instead of a file

---@class splay.objstore.Connection
---@field rpc table? RPC module to use, default `splay.rpc`; the server must use the same one
---@field timeout number? timeout for each call in seconds
---@field name string? name of the table that the other node serves, default "object_store"
---@field secret string? the store's shared secret, which is never sent over the network
---@field tls splay.objstore.Trust? enables TLS, for a store that requires it

--- Creates a client for a store on another node. The client connects on first use.
---
--- `objstore.connect({ ip = "127.0.0.1", port = 20113 }):read("o")  --> nil, "connection refused"`
---
--- Errors: none. The client's methods return `nil, "reason"` if a call fails.
---@param node splay.Node
---@param connection splay.objstore.Connection?
---@return splay.objstore.Remote
function M.connect(node, connection)
  connection = connection or {}
  local rpc = connection.tls and require("splay.objstore.tls").carrier(connection.tls)
  return setmetatable({
    node = node, rpc = rpc or connection.rpc or require "splay.rpc", timeout = connection.timeout,
    name = connection.name or "object_store", secret = connection.secret,
  }, Remote)
end

return M
