-- Prints `lua53_results.lua`. Run it in this folder with a real Lua 5.3:
--   lua5.3 lua53_generate.lua [SEED [COUNT]] > lua53_results.lua
local setup = require "lua53_setup"
local seed, count = tonumber(arg[1]) or 1, tonumber(arg[2]) or 300

local CHOSEN = [==[
fold(2166136261, function(h, c) return (h ~ c) * 16777619 & 0xffffffff end)
fold(2166136261, function(h, c) return (h ~ c) * 16777619 % 4294967296 end)
fold(2166136261, function(h, c) return (h ~ c) * 16777619 % 2^32 end)
fold(0xcbf29ce484222325, function(h, c) return (h ~ c) * 0x100000001b3 end)
fold(5381, function(h, c) return h * 33 + c end)
fold(5381, function(h, c) return (h << 5) + h + c & 0xffffffff end)
fold(0, function(h, c) return c + (h << 6) + (h << 16) - h end)
fold(42, function(x) return (x * 1103515245 + 12345) % 2147483648 end)
fold(42, function(x) return (x * 1103515245 + 12345) % 2^31 end)
fold(42, function(x) return x * 6364136223846793005 + 1442695040888963407 end)
fnv_in_steps(2166136261)
murmur3(0)
splitmix(1)
factorial(1, 25)
factorial(1, 50 / 2)
factorial(1, 5.5)
factorial(1, {})
factorial(1.0, 25)
factorial(4 / 4, 25)
factorial(tonumber("1"), 25)
factorial(tonumber("1e0"), 25)
factorial(math.sqrt(1), 25)
(1 << 53) + 1 & 1
1 << 62 | 1
0xff % 0
1 // 0
1.0 // 0
5.0 % 0
math.mininteger // -1
math.mininteger % -1
math.maxinteger + 1 == math.mininteger
math.maxinteger < 2^63
math.maxinteger + 0.0 == 2^63
(1 << 53) + 1 > 2^53
1 << 60 == nil
1 << 60 < "1"
tostring(-0)
tostring(-via(0) * 5)
tostring(99999999999999 + 1)
"id " .. (1 << 53) + 1 .. "!"
5.0 .. nil
("%d %x %X"):format(-1 << 60 | 1, -1, 1 << 62 | 10)
("%5d%%|%020d|%o"):format(6 / 2, 1 << 60, 1 << 60)
("%s %.1f %g %c"):format(1 << 60, 1 << 60, 1e6, 130 / 2)
("%d"):format("9007199254740993")
("%d"):format(7 / 2)
("%d"):format(2^63)
("%x"):format(0 / 0)
tonumber("9007199254740993")
tonumber(" -0x7fffffffffffffff ")
tonumber("9223372036854775808")
tonumber("ffffffffffffffff", 16)
tonumber("-zz", 72 / 2)
tonumber("8", 8)
({ "a", "b" })[4 / 2]
({ [2^3] = "a" })[8]
({ [1 << 60] = "a" })[2^60]
({ [(1 << 60) + 1] = "a" })[1 << 60]
next { [2^60] = true }
rawget(rawset({}, 1 << 60, 2.0), 2^60)
rawequal(1.0, 1)
loop(1, 6 / 2, 1)
loop(1.0, 2, 1)
loop(0, 1, 0.5)
loop(3, 1.5, -1)
loop(1 << 53, (1 << 53) + 1, 1)
loop(1, nil, 1)
sorted { 1 << 60, 3, -1 << 60, 0.5 }
TEXT:sub(10 / 2, math.maxinteger)
TEXT:sub(-1 << 40, 3.0)
TEXT:find("o", 28 / 2, true)
("ab"):rep(4 / 2, 1 << 50)
("a"):gsub("a", function() return 1 << 60 end)
string.char(65.0)
string.char(1 << 32 | 65)
string.len(1 << 60)
select(4 / 2, "a", "b")
table.unpack({ 1, 2.0 }, 2.0, 2.0)
table.remove({ 1, 2.0, 3 }, 2.0)
(function(t) table.insert(t, 1.0) table.insert(t, 1.0, 2.0) return t[1] + t[2] end) {}
select(2, pcall(via, 2.0))
select(2, math.modf(-2.5))
type(2.0) .. type(1 << 60)
math.type(math.random(1 << 50, 1 << 51))
math.log(8, 2.0) + math.exp(0)
(object + 1) .. (2.0 * object) .. object % 0 .. -object .. object // 1 .. (1 & object)
2.0 .. object
]==]

local OPERANDS = {
  "0", "1", "-1", "2", "3", "7", "-13", "31", "64", "255", "16777619", "0xffffffff", "(1<<32)",
  "0xcc9e2d51", "99999999999999", "(1<<47)", "(1<<53)", "9007199254740993", "math.maxinteger",
  "math.mininteger", "0x9e3779b97f4a7c15", "0.0", "1.0", "0.5", "-2.5", "1e9", "1e14", "2^32",
  "2^53", "2^63", "1e300", "'12'",
}
local OPERATORS = { "+", "-", "*", "+", "-", "*", "/", "%", "//", "&", "|", "~", "<<", ">>" }
local COMPARISONS = { "<", "<=", "==", ">" }
local UNARY = {
  "- ", "~", "via", "via", "math.floor", "math.ceil", "math.abs", "math.modf", "math.tointeger",
}
local BINARY = { "math.fmod", "math.max", "math.min" }

local function pick(list) return list[math.random(#list)] end

local function expression(depth)
  local choice = math.random(10)
  if depth == 0 or choice == 1 then return pick(OPERANDS) end
  local a = expression(depth - 1)
  if choice <= 3 then return ("(%s(%s))"):format(pick(UNARY), a) end
  local b = expression(math.random(0, depth - 1))
  -- `math.max` compares a string and does not convert it.
  if choice == 4 then return ("%s(%s+0,%s+0)"):format(pick(BINARY), a, b) end
  return (choice <= 6 and "%s %s %s" or "(%s %s %s)"):format(a, pick(OPERATORS), b)
end

local function entry(source)
  local code = ("%s return describe(pcall(function() return %s end))"):format(setup, source)
  return ("%q,"):format(source), ("%q"):format(assert(load(code))())
end

print(("-- Results of %s, from `lua53_generate.lua %d %d`."):format(_VERSION, seed, count))
print("return {")
for source in CHOSEN:gmatch("[^\n]+") do
  local quoted, result = entry(source)
  print("  { " .. quoted .. (#quoted + #result > 92 and "\n    " or " ") .. result .. " },")
end
math.randomseed(seed)
while count > 0 do
  local source = expression(3)
  if count % 8 == 0 then source = ("%s %s %s"):format(source, pick(COMPARISONS), expression(1)) end
  local line = ("  { %s %s },"):format(entry(source))
  if #line <= 100 then
    print(line)
    count = count - 1
  end
end
print("}")
