--- Runs an nbdkit script on Lua 5.3, while the server itself stays on LuaJIT. The other side of
--- each call is src/nbd/binding/host.lua. This file is part of `splay nbd`.

local host53 = require("splay.nbd_core").host53

local M = { version = "5.3.6", can_wait = false }

local WITHOUT_HANDLE = { config = true, config_complete = true, dump_plugin = true }

local HINT = "\nIf the script needs LuaJIT or SPLAY's libraries, pass --lua luajit."

-- Returns the results of a callback, or raises its error.
local function results(ok, first, second, third)
  if ok then return first, second, third end
  if second then error({ message = first, errno = second }, 0) end
  -- These are Lua's errors for a name or a module that it doesn't have.
  if type(first) == "string" and (first:find "a nil value" or first:find "module '") then
    first = first .. HINT
  end
  error(first, 0)
end

-- A script that checks its interpreter fails in its own words, so any error of one gets the hint.
local function run(source)
  local ok, message, errno = host53("run")
  local checks_interpreter =
    source:find "%f[%w]jit" or source:find "%f[%w]ffi" or source:find "_VERSION"
  if not ok and checks_interpreter and type(message) == "string" then error(message .. HINT, 0) end
  results(ok, message, errno)
end

local function extents(handle, count, offset)
  results(host53("extents", handle, count, offset))
  local list = {}
  while true do
    local exists, length, flags, hole, zero = host53("extent", #list + 1)
    if not exists then return list end
    list[#list + 1] = { length, flags, hole = hole, zero = zero }
  end
end

local function bridge(name)
  if name == "extents" then return extents end
  if name == "open" or name == "close" then
    return function(...) return results(host53(name, ...)) end
  end
  local call = WITHOUT_HANDLE[name] and "call" or "call_with_handle"
  return function(...) return results(host53(call, name, ...)) end
end

local function global(name)
  local kind, value = host53("global", name)
  return kind == "function" and bridge(name) or value
end

local function callback(name) return host53("has_callback", name) and bridge(name) or nil end

--- Compiles a script.
---@param source string
---@param name string
---@return splay.nbd.Script? script
---@return string? reason
function M.compile(source, name)
  local reason = host53("compile", source, name)
  if reason then
    local is_for_luajit = require("splay.nbd.luajit").compile(source, name)
    return nil, is_for_luajit and reason .. HINT or reason
  end
  return { run = function() run(source) end, global = global, callback = callback }
end

--- Frees a handle. This stands in for the `close` callback if the script has none.
---@param handle integer
function M.close(handle) results(host53("close", handle)) end

--- Prints a line, in order with the script's own output.
---@param line string
function M.print(line) host53("print", line) end

return M
