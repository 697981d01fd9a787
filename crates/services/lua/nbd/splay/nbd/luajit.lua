--- Runs an nbdkit script on LuaJIT, where it can use SPLAY's libraries. This file is part of
--- `splay.nbd`.
---
--- The script may still be written for Lua 5.3, and LuaJIT would silently compute something else.
--- So the script, and any code that it loads, is translated (src/nbd/translate) to call the
--- functions of `splay.nbd.operators` and `splay.nbd.library`.

local core = require "splay.nbd_core"
local library = require "splay.nbd.library"
local operators = require "splay.nbd.operators"

local M = { version = "LuaJIT, with the operators of Lua 5.3", print = print, can_wait = true }

-- Mentioning `...` stops the function from getting Lua 5.1's implicit `arg`.
local PREFIX = "local __op = ... return function(...) do local _ = ... end "

local function compile(source, name, env)
  local translated, has_new_operators = core.translate(source)
  local chunk, reason = loadstring(translated and PREFIX .. translated .. "\nend" or source, name)
  if not chunk then return nil, reason end
  if translated then chunk = chunk(operators.new(has_new_operators)) end
  return setfenv(chunk, env)
end

-- Adds the functions that load further code, which runs with `env` as its globals.
local function add_loaders(env)
  function env.require(name)
    local preload = package.preload
    if not package.loaded[name] and not preload[name] then
      local source, file = core.module_source(name, package.path)
      -- Modules that were installed for Lua 5.1 need no translation.
      if source and not file:find("/lua/5.1/", 1, true) then
        preload[name] = assert(compile(source, "@" .. file, env))
      end
    end
    return _G.require(name)
  end

  for _, loader in ipairs { "load", "loadstring" } do
    env[loader] = _G[loader] and function(source, name, mode, own_env)
      if type(source) ~= "string" or source:byte() == 27 or mode == "b" then
        return _G[loader](source, name, mode, own_env)
      end
      return compile(source, name or source, own_env or env)
    end
  end

  if not loadfile then return end -- in the sandbox

  function env.loadfile(path, mode, own_env)
    local source = path and require("splay.nbd.script").read(path)
    if path and not source then library.check_spellings(path) end
    if not source then return loadfile(path, mode, own_env) end
    return compile(source, "@" .. path, own_env or env)
  end

  function env.dofile(path) return assert(env.loadfile(path))() end
end

--- Compiles a script, which gets its own globals.
---@param source string
---@param name string
---@return splay.nbd.Script? script
---@return string? reason
function M.compile(source, name)
  -- Modules share the program's globals, and can read the script's too.
  local env, module_env = {}, library.globals()
  add_loaders(module_env)
  for key, value in pairs(module_env) do env[key] = value end
  env._G = setmetatable(env, { __index = _G })
  local function find_global(_, key)
    if _G[key] == nil then return rawget(env, key) end
    return _G[key]
  end
  setmetatable(module_env, { __index = find_global, __newindex = _G })
  local chunk, reason = compile(source, "@" .. name, env)
  if not chunk then return nil, reason end
  local function global(key) return rawget(env, key) end
  local function callback(key) return type(global(key)) == "function" and global(key) or nil end
  return { run = chunk, global = global, callback = callback }
end

return M
