--- Hides from a program that `job` gets its node list only at the first use. Until then `job` is a
--- partial table with a metatable, and reading a special key completes it. Lua's functions that
--- ignore metamethods would see the difference, so their replacements read that key first. The
--- runtime loads this file before the program, and only if `job` begins as a partial table.
---@diagnostic disable: duplicate-set-field (replacing standard functions is the point)
-- The originals get exactly the program's arguments, in tail calls, so that their errors are the
-- same and name the line of the program.

local get_metatable, set_metatable = getmetatable, setmetatable
local plain_pairs, plain_next, raw_get, raw_set = pairs, next, rawget, rawset
local foreach, debug_get, debug_set = table.foreach, debug.getmetatable, debug.setmetatable

-- What `getmetatable` returns for a partial table.
local PARTIAL = "partial job"
local COMPLETE = "(complete)"

function _G.pairs(...)
  local t = ...
  if get_metatable(t) == PARTIAL then local _ = t[COMPLETE] end
  return plain_pairs(...)
end

function _G.next(...)
  local t, key = ...
  if key == nil and get_metatable(t) == PARTIAL then local _ = t[COMPLETE] end
  return plain_next(...)
end

function table.foreach(...)
  local t = ...
  if get_metatable(t) == PARTIAL then local _ = t[COMPLETE] end
  return foreach(...)
end

function _G.rawget(...)
  local t, key = ...
  if (key == "nodes" or key == "get_live_nodes") and get_metatable(t) == PARTIAL then
    local _ = t[COMPLETE]
  end
  return raw_get(...)
end

function _G.rawset(...)
  local t, key = ...
  if (key == "nodes" or key == "get_live_nodes") and get_metatable(t) == PARTIAL then
    local _ = t[COMPLETE]
  end
  return raw_set(...)
end

function _G.setmetatable(...)
  local t = ...
  if get_metatable(t) == PARTIAL then local _ = t[COMPLETE] end
  return set_metatable(...)
end

function debug.setmetatable(...)
  local value = ...
  if get_metatable(value) == PARTIAL then local _ = value[COMPLETE] end
  return debug_set(...)
end

function _G.getmetatable(...)
  if get_metatable((...)) == PARTIAL then return nil end
  return get_metatable(...)
end

function debug.getmetatable(...)
  if get_metatable((...)) == PARTIAL then return nil end
  return debug_get(...)
end

return true
