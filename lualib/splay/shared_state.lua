--- Separates instances that share one Lua state, as in a large simulation. Each instance has its
--- own loaded modules, default files and garbage collection. The runtime loads this file before the
--- program.

local core, base = require "splay.shared_state_core", require "splay.base_core"
local own_modules, declare_module = base.own_modules, module

-- LuaJIT looks for loaded modules in one place of the state. The call is a tail call, so that
-- errors name the line of the program.
function _G.module(...)
  own_modules()
  return declare_module(...)
end

-- A Lua state has only one ffi. The first declaration of a text serves all instances.
package.preload.ffi = function()
  local shared, declared = core.ffi()
  local ffi = {}
  for name, value in pairs(shared) do ffi[name] = value end
  function ffi.cdef(text, ...)
    if select("#", ...) == 0 and declared[text] then return end
    shared.cdef(text, ...)
    declared[text] = true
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

function _G.newproxy(model)
  local proxy = new_proxy(model)
  if model then set_environment(proxy, { on_collection(finalise, proxy) }) end
  return proxy
end

-- Settings of the compiler would affect all instances.
jit.on = jit.off

-- The state has one default file for reading and one for writing. Each instance sets its own files
-- before it uses them.
local own = base.own
local input, output = io.input, io.output
local stdin, stdout = io.stdin, io.stdout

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
  if file ~= nil then own.reading = input(file) end
  return own.reading or stdin
end

function io.output(file)
  local own = own()
  if file ~= nil then own.writing = output(file) end
  return own.writing or stdout
end

return true
