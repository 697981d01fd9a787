--- Separates instances that share one Lua state, as in a large simulation. Each instance has its
--- own loaded modules, default files and finalisers. A program that asks for something that the
--- state cannot provide for a single instance gets a warning or an error. The runtime loads this
--- file before the program.

local core, base = require "splay.shared_state_core", require "splay.base_core"
local own, own_modules, declare_module = base.own, base.own_modules, module
local warn, keep_interpreter = core.warn, core.keep_interpreter
local identity_table = base.identity_table
-- A separate state doesn't run this file, so it must not call the program's replacements for these.
local error, pairs, pcall, rawget, select = error, pairs, pcall, rawget, select
local ipairs, setmetatable = ipairs, setmetatable
local tonumber, tostring, type = tonumber, tostring, type

-- LuaJIT looks for loaded modules in one place of the state. The call is a tail call, so that
-- errors name the line of the program.
function _G.module(...)
  own_modules()
  return declare_module(...)
end

-- A Lua state has only one ffi. If all instances make the same declarations in the same order, the
-- first one makes them for the others. `declared` has them both as an array and as a set.
package.preload.ffi = function()
  keep_interpreter()
  local shared, declared = core.ffi()
  local ffi, declarations, has_metatype = {}, 0, {}
  for name, value in pairs(shared) do ffi[name] = value end

  function ffi.cdef(text, ...)
    local key = tostring(text)
    for i = 1, select("#", ...) do key = key .. "\0" .. tostring((select(i, ...))) end
    local expected = declared[declarations + 1]
    if expected ~= nil and expected ~= key then warn "ffi.cdef" end
    if expected == nil or not declared[key] then
      local ok, reason = pcall(shared.cdef, text, ...)
      if not ok then error(reason, 2) end
      declared[key], declared[#declared + 1] = true, key
    end
    declarations = declarations + 1
  end

  function ffi.metatype(ctype, metatable)
    local ok, result = pcall(shared.metatype, ctype, metatable)
    if ok then
      has_metatype[tonumber(result)] = true
      if type(metatable.__gc) == "function" then warn "ffi.gc" end
      return result
    end
    local is_taken = result == "cannot change a protected metatable"
    if is_taken and not has_metatype[tonumber(shared.typeof(ctype))] then
      result = "the instances share one Lua state, so only one of them can call ffi.metatype for a "
        .. "type; use --lua-states separate"
    end
    error(result, 2)
  end

  function ffi.gc(object, finaliser)
    if type(finaliser) == "function" then warn "ffi.gc" end
    return shared.gc(object, finaliser)
  end

  return ffi
end

local collect, floor = core.collectgarbage, math.floor
_G.collectgarbage = collect
function _G.gcinfo() return floor(collect "count") end

-- LuaJIT would call the finaliser of a proxy within whichever instance runs. So each proxy keeps a
-- younger object, whose finaliser comes first and acts for the owner.
local new_proxy, on_collection = newproxy, core.on_collection
local get_meta, set_meta, set_environment = debug.getmetatable, debug.setmetatable, debug.setfenv

local function finalise(proxy, is_owner_live)
  local finaliser = rawget(get_meta(proxy) or {}, "__gc")
  if not finaliser then return end
  if is_owner_live then pcall(finaliser, proxy) end
  set_meta(proxy, nil)
end

-- Closing a state finalises the newest object first. The runtime calls this when an instance ends.
local sort, get_environment = table.sort, debug.getfenv

local function finalise_proxies()
  local ages, companions = own().proxies, {}
  for companion in pairs(ages) do companions[#companions + 1] = companion end
  sort(companions, function(a, b) return ages[a] > ages[b] end)
  for _, companion in ipairs(companions) do finalise(get_environment(companion)[2], true) end
end

function _G.newproxy(model)
  local ok, proxy = pcall(new_proxy, model)
  -- Repeated as a tail call, a failing call names the line of the program.
  if not ok then return new_proxy(model) end
  if not model then return proxy end
  local companion = on_collection(finalise, proxy)
  set_environment(proxy, { companion })
  local own = own()
  if not own.proxies then
    own.proxies, own.proxy_count = setmetatable(identity_table(), { __mode = "k" }), 0
    own.finalise_proxies = finalise_proxies
  end
  own.proxy_count = own.proxy_count + 1
  own.proxies[companion] = own.proxy_count
  return proxy
end

-- The compiler is on or off for all instances. With a function as their argument, `jit.on` and
-- `jit.off` change only its speed. A program can't see that the state has turned it on by itself.
local compiler_off, status = jit.off, jit.status
local compiles_automatically = core.compiles_automatically

local function is_compiler_on() return status() and not compiles_automatically() end

function jit.status() return is_compiler_on(), select(2, status()) end

function jit.on(f)
  if f == nil and not is_compiler_on() then warn "jit.on" end
end

function jit.off(...)
  if ... == nil then keep_interpreter() end
  if ... == nil and is_compiler_on() then warn "jit.off" end
  return compiler_off(...)
end

-- Compiled code calls no hooks, drops unused locals, and takes some upvalues for constants.
for _, name in ipairs { "sethook", "getlocal", "setlocal", "setupvalue", "upvaluejoin" } do
  local f = debug[name]
  debug[name] = function(...)
    keep_interpreter()
    return f(...)
  end
end

local set_hook, get_registry = debug.sethook, debug.getregistry

function debug.sethook(...)
  if ... ~= nil then warn "debug.sethook" end
  return set_hook(...)
end

function debug.getregistry()
  warn "debug.getregistry"
  return get_registry()
end

-- Only tables and userdata have metatables of their own; all other values have that of their type.
local is_node = base.is_node

function debug.setmetatable(...)
  local value = ...
  local kind = type(value)
  if kind ~= "table" and (kind ~= "userdata" or is_node(value)) then warn "debug.setmetatable" end
  return set_meta(...)
end

local get_metatable, warn_of_file_metatable = getmetatable, core.warn_of_file_metatable
local stdin, stdout = io.stdin, io.stdout

function _G.getmetatable(...)
  local value = ...
  if type(value) == "userdata" and get_metatable(value) == get_metatable(stdin) then
    warn_of_file_metatable()
  end
  return get_metatable(...)
end

-- The state has one default file for reading and one for writing. Each instance sets its own files
-- before it uses them.
local input, output = io.input, io.output

for _, name in ipairs { "read", "write", "lines", "close" } do
  local f = io[name]
  io[name] = function(...)
    local own = own()
    input(own.reading or stdin)
    output(own.writing or stdout)
    return f(...)
  end
end

function io.input(file)
  local own = own()
  if file ~= nil then
    local ok, opened = pcall(input, file)
    if not ok then return input(file) end
    own.reading = opened
  end
  return own.reading or stdin
end

function io.output(file)
  local own = own()
  if file ~= nil then
    local ok, opened = pcall(output, file)
    if not ok then return output(file) end
    own.writing = opened
  end
  return own.writing or stdout
end

return true
