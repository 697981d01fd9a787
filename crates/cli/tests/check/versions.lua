-- Usual lines of modules for several versions of Lua.
local unpack = unpack or table.unpack
local pack = table.pack or function(...) return { n = select("#", ...), ... } end
local load = loadstring or load
local bits = bit32 or bit or require "bit32"
local searchers = package.loaders or package.searchers
local rawlen = rawlen or function(t) return #t end
local is_old = _VERSION == "Lua 5.1"
local spread = is_old and unpack or table.unpack
local integer = math.type and math.type(1) == "integer"
local char = rawget(_G, "utf8") and utf8.char
if not setfenv then debug.setuservalue({}, {}) end
if _VERSION:match("5%.[34]") then print(math.tointeger(1), string.pack("i4", 1)) end
if is_old then print(unpack({})) else print(table.move({}, 1, 0, 1, {}), warn("late")) end
if tonumber(_VERSION:sub(5)) > 5.1 then print(coroutine.close) end
if type(table.unpack) == "function" then print(table.unpack({})) end
local spread_later = unpack
if not spread_later then spread_later = table.unpack end
local number = tonumber(_VERSION:match("%d%.%d"))
if number >= 5.4 then print(math.ult(1, 2)) end
print(pack, load, bits, searchers, rawlen, spread, integer, char)
-- Without such a choice, a name has to exist.
local found = tostring(1)
print(found or table.unpak, math.tointeger(1))
