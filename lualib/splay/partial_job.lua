--- Hides from a program that `job` gets its node list only at the first use. Until then `job` is a
--- partial table with a metatable, and reading `job.nodes` completes it. Lua's functions that
--- ignore metamethods would see the difference, so their replacements read that field first. The
--- runtime loads this file before the program, and only if `job` begins as a partial table.
---@diagnostic disable: duplicate-set-field (replacing standard functions is the point)
-- The originals are called in tail calls, so that errors name the line of the program.

local get_metatable, set_metatable = getmetatable, setmetatable
local plain_pairs, plain_next, raw_get, raw_set = pairs, next, rawget, rawset
local foreach, debug_get, debug_set = table.foreach, debug.getmetatable, debug.setmetatable

-- What `getmetatable` returns for a partial table.
local PARTIAL = "partial job"

function _G.pairs(t)
  if get_metatable(t) == PARTIAL then local _ = t.nodes end
  return plain_pairs(t)
end

function _G.next(t, key)
  if key == nil and get_metatable(t) == PARTIAL then local _ = t.nodes end
  return plain_next(t, key)
end

function table.foreach(t, f)
  if get_metatable(t) == PARTIAL then local _ = t.nodes end
  return foreach(t, f)
end

function _G.rawget(t, key)
  if (key == "nodes" or key == "get_live_nodes") and get_metatable(t) == PARTIAL then
    local _ = t.nodes
  end
  return raw_get(t, key)
end

function _G.rawset(t, key, value)
  if (key == "nodes" or key == "get_live_nodes") and get_metatable(t) == PARTIAL then
    local _ = t.nodes
  end
  return raw_set(t, key, value)
end

function _G.setmetatable(t, ...)
  if get_metatable(t) == PARTIAL then local _ = t.nodes end
  return set_metatable(t, ...)
end

function debug.setmetatable(value, ...)
  if get_metatable(value) == PARTIAL then local _ = value.nodes end
  return debug_set(value, ...)
end

function _G.getmetatable(value)
  local metatable = get_metatable(value)
  if metatable == PARTIAL then return nil end
  return metatable
end

function debug.getmetatable(value)
  if get_metatable(value) == PARTIAL then return nil end
  return debug_get(value)
end

return true
