--- Implements the less common functions of `splay.misc`: numbers and text, sets, exceptions, calls
--- by name. Programs reach them through `splay.misc`.
---@functions-of splay.misc
local type, tostring, tonumber, pairs, select = type, tostring, tonumber, pairs, select
local floor = math.floor
local identity_table = require("splay.base_core").identity_table
local draw = require("splay.misc_core").draw

---@class splay.misc
local M = {}

--- Returns a string of random letters and digits.
---
--- `misc.random_string(4)  --> e.g. "x7Qd"`
---@param n integer length of the string
---@return string
function M.random_string(n)
  local letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
  local out = {}
  for i = 1, n do
    local at = math.random(#letters)
    out[i] = letters:sub(at, at)
  end
  return table.concat(out)
end

--- Returns a random number from a distribution, written as for latencies and churn. Numbers don't
--- need a unit, and times come back as seconds. Each call uses one number from this instance's
--- `math.random`, so the run's seed decides the result.
---
--- `misc.draw("exponential(mean 500ms)")  --> e.g. 0.3121`
--- `misc.draw("uniform(1, 2)")  --> e.g. 1.917`
--- `misc.draw("poisson(mean 4)")  --> e.g. 3`
--- `misc.draw("pareto(shape 2, scale 1m, cap 30s)")  --> 30`
---
--- Errors: raises an error if the text isn't a valid distribution.
---@param distribution string its name and parameters; `splay doc faults` lists them
---@return number
function M.draw(distribution)
  local value, problem = draw(distribution)
  if not value then error(problem, 2) end
  return value
end

--- Concatenates two tables into a new array, deep-copying their elements. New programs should use
--- `misc.merge` instead.
---
--- `misc.table_concat({1}, {2, a = 3})  --> {1, 2, 3}`
---@param t1 table
---@param t2 table
---@return table
function M.table_concat(t1, t2)
  local dup = require("splay.misc").dup
  local all = dup(t1)
  local n = #t2
  for i = 1, n do all[#all + 1] = dup(t2[i]) end
  for k, v in pairs(t2) do
    local listed = type(k) == "number" and k >= 1 and k <= n and k % 1 == 0
    if not listed then all[#all + 1] = dup(v) end
  end
  return all
end

--- Converts a hexadecimal string to bytes.
---
--- `misc.hash_ascii_to_byte("414243")  --> "ABC"`
---@param s string
---@return string
function M.hash_ascii_to_byte(s)
  return (s:gsub("%x%x", function(pair) return string.char(tonumber(pair, 16)) end))
end

--- Converts big-endian bytes to a number.
---
--- `misc.to_int("\1\2")  --> 258`
---@param s string
---@return integer
function M.to_int(s)
  if #s == 4 then
    local a, b, c, d = s:byte(1, 4)
    return ((a * 256 + b) * 256 + c) * 256 + d
  end
  local n = 0
  for i = 1, #s do n = n * 256 + s:byte(i) end
  return n
end

--- Converts a number to big-endian bytes.
---
--- `misc.to_string(258)  --> "\0\0\1\2"`
---@param int integer
---@param size integer? number of bytes; defaults to 4
---@return string
function M.to_string(int, size)
  if not size or size == 4 then
    return string.char(floor(int / 2 ^ 24) % 256, floor(int / 65536) % 256, floor(int / 256) % 256,
      int % 256)
  end
  local bytes = {}
  for i = size, 1, -1 do
    bytes[i] = string.char(int % 256)
    int = floor(int / 256)
  end
  return table.concat(bytes)
end

local digits = "0123456789abcdefghijklmnopqrstuvwxyz"

local function check_base(base, level)
  base = tonumber(base)
  if not base or base < 2 or base > 36 or base % 1 ~= 0 then
    error("base must be an integer from 2 to 36", level + 1)
  end
  return base
end

--- Converts an integer of any length from one base to another, without losing precision.
---
--- `misc.convert_base(255)  --> "ff"`
--- `misc.convert_base("1010", 2, 10)  --> "10"`
---
--- Errors: `nil, "reason"` if the input isn't a valid integer in base `b1`. Raises an error if
--- either base is outside the range 2 to 36.
---@param input string|number digits in upper or lower case, with an optional leading "-"
---@param b1 integer? base of the input, from 2 to 36; defaults to 10
---@param b2 integer? base of the result, from 2 to 36; defaults to 16
---@return string? converted nil if the input isn't a valid integer in base `b1`
---@return string? reason
function M.convert_base(input, b1, b2)
  b1, b2 = check_base(b1 or 10, 2), check_base(b2 or 16, 2)
  if type(input) == "number" then input = ("%.0f"):format(floor(input)) end
  local sign, text = tostring(input):lower():match("^%s*(%-?)(%w+)%s*$")
  if not text then return nil, "not a number: " .. tostring(input) end
  local number = {} -- digits in base b2, lowest first
  for i = 1, #text do
    local carry = digits:find(text:sub(i, i), 1, true) - 1
    if carry >= b1 then return nil, ("not a number in base %d: %s"):format(b1, text) end
    for j = 1, #number do
      local v = number[j] * b1 + carry
      number[j], carry = v % b2, floor(v / b2)
    end
    while carry > 0 do
      number[#number + 1] = carry % b2
      carry = floor(carry / b2)
    end
  end
  local out = {}
  for i = #number, 1, -1 do
    out[#out + 1] = digits:sub(number[i] + 1, number[i] + 1)
  end
  if #out == 0 then return "0" end
  return sign .. table.concat(out)
end

--- Converts a decimal integer to another base.
---
--- `misc.dec_to_base(10, 2)  --> "1010"`
---
--- Errors: `nil, "reason"` if `n` is not an integer.
---@param n string|number
---@param b integer? base of the result; defaults to 16
---@return string? digits nil if `n` is not an integer
---@return string? reason
function M.dec_to_base(n, b)
  return M.convert_base(n, 10, check_base(b or 16, 2))
end

--- Converts a string of digits in the given base to a number.
---
--- `misc.base_to_dec("ff", 16)  --> 255`
---
--- Errors: `nil, "reason"` if `s` is not an integer in that base.
---@param s string|number
---@param b integer? base of the digits; defaults to 16
---@return number? value nil if `s` is not an integer in that base
---@return string? reason
function M.base_to_dec(s, b)
  local text, reason = M.convert_base(s, check_base(b or 16, 2), 10)
  if not text then return nil, reason end
  return tonumber(text)
end

--- Formats a number in decimal notation, without an exponent. Integers are printed exactly. Other
--- numbers use the fewest digits that parse back to the same value.
---
--- `misc.to_dec_string(1e20)  --> "100000000000000000000"`
--- `misc.to_dec_string(1.5e-7)  --> "0.00000015"`
---@param n number
---@return string
function M.to_dec_string(n)
  if type(n) ~= "number" then return tostring(n) end
  if n ~= n or n == math.huge or n == -math.huge then return tostring(n) end
  if n % 1 == 0 then return ("%.0f"):format(n) end
  local text
  for precision = 14, 17 do
    text = ("%." .. precision .. "g"):format(n)
    if tonumber(text) == n then break end
  end
  local sign, whole, fraction, exponent = text:match("^(%-?)(%d+)%.?(%d*)e([-+]%d+)$")
  if not exponent then return text end
  -- A fraction has a negative exponent here, because large numbers with 17 digits are integers.
  return sign .. "0." .. ("0"):rep(-tonumber(exponent) - 1) .. whole .. fraction
end

local function literal(v, path)
  local kind = type(v)
  if kind == "string" then
    return '"' .. v:gsub(".", function(c) return ("\\%03d"):format(c:byte()) end) .. '"'
  elseif kind == "number" then
    if v ~= v then return "(0/0)" end
    if v == math.huge then return "(1/0)" end
    if v == -math.huge then return "(-1/0)" end
    return ("%.17g"):format(v)
  elseif kind == "boolean" or kind == "nil" then
    return tostring(v)
  elseif kind == "userdata" and require("splay.base_core").is_node(v) then
    return literal({ ip = v.ip, port = v.port }, path)
  elseif kind ~= "table" then
    error("cannot stringify a " .. kind, 0)
  end
  if path[v] then error("cannot stringify a table that contains itself", 0) end
  path[v] = true
  local parts = {}
  for k, e in pairs(v) do
    parts[#parts + 1] = "[" .. literal(k, path) .. "]=" .. literal(e, path)
  end
  path[v] = nil
  return "{" .. table.concat(parts, ",") .. "}"
end

--- Serializes a value as Lua source code. Every byte of a string is escaped as `\ddd`.
---
--- `misc.stringify({ "A" })  --> '{[1]="\\065"}'`
---
--- Errors: raises an error if the value is or contains a function, or a table that contains itself.
---@param v any a value that contains no functions or cycles
---@return string
function M.stringify(v) return literal(v, identity_table()) end

--- Wraps a function so that its results are passed through `assert`.
---
--- `misc.assert_function(io.open)("missing")  --> error missing: No such file or directory`
---@param func function
---@return function
function M.assert_function(func)
  return function(...) return assert(func(...)) end
end

local function swap_first(from, to, first, ...)
  if first == from then return to, ... end
  return first, ...
end

--- Wraps an object so that the results of every method call are passed through `assert`.
---
--- `misc.assert_object(socket.tcp()):connect("127.0.0.1", 1)  --> error connection refused`
---@generic T
---@param object T
---@return T
function M.assert_object(object)
  local wrapper = {}
  return setmetatable(wrapper, {
    __index = function(_, key)
      local value = object[key]
      if type(value) ~= "function" then return value end
      return function(...)
        return swap_first(object, wrapper, assert(value(swap_first(wrapper, object, ...))))
      end
    end,
    __newindex = function(_, key, value) object[key] = value end,
    __tostring = function() return tostring(object) end,
  })
end

-- Parsed names. The table is emptied at 200 entries, because other nodes choose the names.
local paths, known = {}, 0

local escapes = { n = "\n", t = "\t", r = "\r", a = "\a", b = "\b", f = "\f", v = "\v" }

local function unescape(text)
  text = text:gsub("\\(%d%d?%d?)", function(code)
    return tonumber(code) < 256 and string.char(tonumber(code)) or nil
  end)
  return (text:gsub("\\(.)", escapes):gsub("\\([\\'\"])", "%1"))
end

local function parse(name)
  local first, at = name:match("^%s*([%a_][%w_]*)%s*()")
  if not first then return nil end
  local keys = { first }
  while at <= #name do
    local key, after = name:match("^%.%s*([%a_][%w_]*)%s*()", at)
    if not key then
      key, after = name:match("^%[%s*(%-?[%d.]+[eExX]?[%x]*)%s*%]%s*()", at)
      key = tonumber(key)
    end
    if not key then
      local quote, start = name:match("^%[%s*(['\"])()", at)
      local stop = start
      while stop and name:sub(stop, stop) ~= quote do
        if stop > #name then return nil end
        stop = stop + (name:sub(stop, stop) == "\\" and 2 or 1)
      end
      if stop then
        key, after = unescape(name:sub(start, stop - 1)), name:match("^%s*%]%s*()", stop + 1)
      end
    end
    if key == nil or not after then return nil end
    keys[#keys + 1], at = key, after
  end
  return keys
end

--- Looks up a global variable, or a field nested inside one, by name. The name is parsed as a path
--- and is never executed as code.
---
--- `ring = { { x = 5 } }`
--- `misc.path("ring[1].x")  --> 5`
---
--- Errors: `nil, "invalid name: ..."`. Raises an error if an intermediate value in the path is nil.
---@param name string
---@return any value nil if there is no such value or the name is invalid
---@return string? reason
function M.path(name)
  local keys = paths[name]
  if not keys then
    keys = type(name) == "string" and parse(name)
    if not keys then return nil, "invalid name: " .. tostring(name) end
    if known >= 200 then paths, known = {}, 0 end
    paths[name], known = keys, known + 1
  end
  local value = _G[keys[1]]
  for i = 2, #keys do
    if value == nil then
      error(("attempt to index '%s' (a nil value)"):format(tostring(keys[i - 1])), 0)
    end
    value = value[keys[i]]
  end
  return value
end

--- Calls a function or reads a variable by name, the way an RPC server does.
---
--- `misc.call({"math.max", 1, 5})  --> {5}`
--- `misc.call("math.pi")  --> {3.1415926535898}`
---
--- Errors: `nil, "invalid function name: ..."`. Errors raised by the function are propagated.
---@param proc string|any[] a name, or an array containing the name followed by the arguments
---@return any[]? results nil if arguments were given but the name doesn't refer to a function
---@return string? reason
function M.call(proc)
  if type(proc) ~= "table" then proc = { proc } end
  local n = table.maxn(proc)
  local value, reason = M.path(proc[1])
  if type(value) == "function" then return { value(unpack(proc, 2, n)) } end
  if reason or n > 1 then return nil, "invalid function name: " .. tostring(proc[1]) end
  return { value }
end

local function results(ok, ...)
  if ok then return ... end
  return nil, (...)
end

--- Runs a string of Lua code.
---
--- `misc.run("return 1 + 1")  --> 2`
---
--- Errors: `nil, "reason"` if the code isn't valid Lua or raises an error.
---@param code string
---@return any ... the values that the code returns, or nil on error
function M.run(code)
  local f, reason = loadstring(code)
  if not f then return nil, reason end
  return results(pcall(f))
end

local exception = {
  __tostring = function(e)
    return ("exception %s: %s"):format(tostring(e.exception[1]), tostring(e.exception[2]))
  end,
}

--- Raises a named exception that `misc.try` can catch.
---
--- `misc.throw("runtime", "division by 0")  --> error division by 0`
---
--- Errors: always raises the exception.
---@param name string
---@param value any value to pass to the exception handler
function M.throw(name, value)
  error(setmetatable({ exception = { name, value, name = name, value = value } }, exception), 0)
end

--- Calls a function and catches the exceptions it throws. Each exception is passed to the handler
--- with the matching name. Ordinary errors and unhandled exceptions are re-raised.
---
--- `misc.try(function() misc.throw("runtime", "no") end, { runtime = print })  --> prints no`
---
--- Errors: propagates ordinary errors, and exceptions that have no handler.
---@param f function
---@param catch table<string, fun(value: any)> handlers, keyed by exception name
function M.try(f, catch)
  local ok, e = pcall(f)
  if ok then return end
  local thrown = type(e) == "table" and e.exception
  local handler = type(thrown) == "table" and catch and catch[thrown[1]]
  if not handler then error(e, 0) end
  handler(thrown[2])
end

--- Creates a set whose members are stored in the table's array part. The set also keeps a queue of
--- items for each key.
---
--- `local s = misc.set(); s:insert("a"); s:insert("a"); #s  --> 1`
--- `s:push("k", 1); s:push("k", 2); s:pop("k")  --> 1`
---@return table set a set with the methods insert(value), remove(value), push(key, item) and
--- pop(key)
function M.set()
  local places, queues = identity_table(), identity_table()
  local methods = {}
  function methods.insert(self, value)
    if places[value] then return end
    self[#self + 1] = value
    places[value] = #self
  end
  function methods.remove(self, value)
    local at = places[value]
    if not at then return end
    local last = self[#self]
    self[at], places[last] = last, at
    self[#self], places[value] = nil, nil
  end
  function methods.push(_, key, item)
    queues[key] = queues[key] or require("splay.queue").new()
    queues[key].insert(item)
  end
  function methods.pop(_, key)
    local queue = queues[key]
    if not queue then return nil end
    local item = queue.get()
    if queue.empty() then queues[key] = nil end
    return item
  end
  return setmetatable({}, { __index = methods })
end

--- Converts a byte count to other units. A kilobyte is 1024 bytes.
---
--- `misc.bitcalc(1048576).megabytes  --> 1`
---@param bytes number
---@return table<string, number> units the size in each unit: bits, bytes, kilobits, kilobytes and
--- so on, up to petabytes
function M.bitcalc(bytes)
  local units, scale = {}, 1
  for _, prefix in ipairs { "", "kilo", "mega", "giga", "tera", "peta" } do
    units[prefix .. "bits"], units[prefix .. "bytes"] = bytes * 8 / scale, bytes / scale
    scale = scale * 1024
  end
  return units
end

return M
