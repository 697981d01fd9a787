--- Adds functions of Lua 5.1 that LuaJIT lacks. The runtime loads this file once, before the
--- program.
math.mod = math.mod or math.fmod
string.gfind = string.gfind or string.gmatch
table.setn = table.setn or function() error("'setn' is obsolete", 2) end

-- LuaJIT takes an empty interval.
local is_compiled, checked = jit.status(), nil
checked, math.randomseed =
  require("splay.lists_core").random(math.randomseed, is_compiled and math.random)
if not is_compiled then
  math.random = checked
  return true
end

-- The call of its function is a tail call, so that errors name the program's line.
local random, floor, tonumber = math.random, math.floor, tonumber

function math.random(...)
  local low, high = ...
  local first, last = tonumber(high and low or 1), tonumber(high or low or 1)
  if first and last and first > last and floor(first) > floor(last) then
    error("bad argument #" .. (high and 2 or 1) .. " to 'random' (interval is empty)", 2)
  end
  return random(...)
end

return true
