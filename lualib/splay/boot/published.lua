--- Completes a module for the program that requires it: libraries that load it do without.

local base = require "splay.base_core"
local rawget, rawset, pairs = rawget, rawset, pairs
local getmetatable, setmetatable, type = getmetatable, setmetatable, type

-- A log object, for programs that set its level. It is made when first used.
local with_log = base.common("modules with a log", function()
  return {
    __index = function(module, key)
      if key ~= "l_o" then return nil end
      local l_o = require("splay.log").new(3, "[splay]")
      rawset(module, key, l_o)
      return l_o
    end,
  }
end)

-- Programs copy LuaSocket's table with `pairs`, which does not see what is loaded at first use.
local function fill(socket)
  if rawget(socket, "tcp") == nil and socket.try then
    for key, value in pairs(getmetatable(socket).__index) do
      if rawget(socket, key) == nil then rawset(socket, key, value) end
    end
  end
end

-- luacrypto, JSON4Lua and LuaSocket make globals of their names.
local function make_global(name, module)
  local G = base.globals()
  if rawget(G, name) == nil then rawset(G, name, module) end
end

--- Completes a module: one of those that `splay.boot.loading` and `splay.boot.sandbox` name.
---
--- `published("crypto", module)`
---@param name string
---@param module any
return function(name, module)
  if name == "crypto" or name == "json" then
    make_global(name, module)
  elseif name == "socket" or name == "socket.core" then
    fill(module)
    make_global("socket", module)
  elseif type(module) == "table" and getmetatable(module) == nil then
    setmetatable(module, with_log)
  end
end
