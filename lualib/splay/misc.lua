--- Provides general-purpose helpers for tables, random selection, time, ring arithmetic, numbers,
--- strings, exceptions and calling functions by name.
local core, lists = require "splay.misc_core", require "splay.lists_core"
local identity_table = require("splay.base_core").identity_table

local pairs, type, next = pairs, type, next
local random, maxn = math.random, table.maxn

---@class splay.misc
local M = {}

--- Returns the current time in seconds since the Unix epoch, including the fractional part.
---
--- `misc.time()  --> e.g. 1700000000.123456`
---@return number seconds
function M.time() return 0 end
M.time = core.time

--- Returns the current time as whole seconds since the Unix epoch, plus microseconds.
---
--- `misc.ctime()  --> e.g. 1700000000, 123456`
---@return integer seconds
---@return integer microseconds
function M.ctime() return 0, 0 end
M.ctime = core.ctime

-- `path` maps the tables that are being copied to their copies. A table inside itself therefore
-- becomes the copy inside itself. A table that appears twice side by side is copied twice.
local function dup(t, path)
  local copy = {}
  for k, v in pairs(t) do
    if type(v) == "table" then
      path = path or identity_table()
      path[t] = copy
      copy[k] = path[v] or dup(v, path)
    elseif type(v) == "userdata" then
      copy[k] = lists.copy_vector(v)
    else
      copy[k] = v
    end
  end
  if path then path[t] = nil end
  return copy
end

--- Returns a deep copy of a value, usually a table. Keys are reused rather than copied, and the
--- copy has no metatables.
---
--- ```lua
--- local a = { s = "hello" }
--- local b = misc.dup(a)
--- b.s = "world"
--- a.s  --> "hello"
--- ```
---@generic T
---@param e T the value to copy
---@return T
function M.dup(e)
  if type(e) == "userdata" then return (lists.copy_vector(e)) end
  if type(e) ~= "table" then return e end
  return dup(e)
end

local function equal(a, b, path)
  if a == b then return true end
  if type(a) ~= "table" or type(b) ~= "table" then return false end
  path = path or identity_table()
  if path[a] == b then return true end
  path[a] = b
  for k, v in pairs(a) do
    if not equal(v, b[k], path) then return false end
  end
  for k in pairs(b) do
    if a[k] == nil then return false end
  end
  path[a] = nil
  return true
end

--- Checks whether two values are equal, comparing tables by their contents.
---
--- `misc.equal({1, {a = 2}}, {1, {a = 2}})  --> true`
---@param o1 any
---@param o2 any
---@return boolean
function M.equal(o1, o2) return equal(o1, o2) end
M.equals = M.equal

--- Splits a string at separator characters, dropping empty parts. `sep` is a character set, written
--- as it would be inside `[]` in a Lua pattern. For example, `"%s"` matches any whitespace.
---
--- `misc.split("a, b,,c", ", ")  --> {"a", "b", "c"}`
---@param s string
---@param sep string? the separator characters; defaults to a space
---@return string[]
function M.split(s, sep)
  if sep == "" then return { s } end
  sep = sep or " "
  if #sep:match("%%*$") % 2 == 1 then sep = sep .. "%" end
  local parts = {}
  for part in s:gmatch("[^" .. sep .. "]+") do parts[#parts + 1] = part end
  return parts
end

--- Returns the number of entries in a table, regardless of key type.
---
--- `misc.size({"a", nil, "c", key = 1})  --> 3`
---@param t table
---@return integer
function M.size(t)
  local n = 0
  for _ in pairs(t) do n = n + 1 end
  return n
end

--- Returns the largest positive numeric key in a table. The table may have holes.
---
--- `misc.isize({"a", nil, "c", key = 1})  --> 3`
---@param t table
---@return number
function M.isize(t) return maxn(t) end

--- Checks whether a table is empty.
---
--- `misc.empty({})  --> true`
---@param t table
---@return boolean
function M.empty(t) return next(t) == nil end

--- Returns a table's keys as an array, in no particular order.
---
--- `misc.table_keyset({ a = 1, b = 2 })  --> e.g. { "a", "b" }`
---@param t table
---@return any[]
function M.table_keyset(t)
  local keys = {}
  for k in pairs(t) do keys[#keys + 1] = k end
  return keys
end

--- Returns a random element of an array.
---
--- `misc.random_pick_one({ "a", "b" })  --> e.g. "b"`
---@generic T
---@param a T[]
---@return T? # nil if the array is empty
function M.random_pick_one(a)
  local n = #a
  if n > 0 then return a[random(n)] end
end
M.random_peek_one = M.random_pick_one
local pick_one = M.random_pick_one

--- Returns a random element of an array, or an array of `n` elements sampled without replacement.
---
--- `misc.random_pick({ 1, 2, 3 })  --> e.g. 2`
--- `misc.random_pick({ 1, 2, 3 }, 2)  --> e.g. { 3, 1 }`
---@param a any[]
---@param n integer? number of elements to pick, capped at the length of the array
---@return any
function M.random_pick(a, n)
  if not n then return pick_one(a) or nil end
  return lists.pick(random, a, n)
end

--- Returns a shuffled copy of an array.
---
--- `misc.shuffle({ 1, 2, 3 })  --> e.g. { 2, 3, 1 }`
---@generic T
---@param a T[]
---@return T[]
function M.shuffle(a) return lists.pick(random, a, #a) end

-- Replaces node values by numbers in the same order.
local function ranks(nodes)
  local sorted, rank = {}, {}
  for i = 1, #nodes do sorted[i] = nodes[i] end
  table.sort(sorted)
  for i = 1, #sorted do rank[sorted[i]] = i end
  for i = 1, #nodes do nodes[i] = rank[nodes[i]] end
  return nodes
end

--- Returns a copy of an array, sorted by a numeric key in ascending order. Elements with equal keys
--- end up in the order that `table.sort` would give them. The keys can also be node values.
---
--- `misc.sort_by({ { n = 2 }, { n = 1 } }, "n")  --> { { n = 1 }, { n = 2 } }`
--- `misc.sort_by({ 1, 5, 3 }, function(i) return -i end)  --> { 5, 3, 1 }`
---
--- Errors: raises an error if an element has no numeric key.
---@param a any[]
---@param key string|fun(element: any):number name of the field to sort by, or a function that
--- returns an element's key
---@return any[]
function M.sort_by(a, key)
  local keys = {}
  if type(key) == "function" then
    for i = 1, #a do keys[i] = key(a[i]) end
  else
    for i = 1, #a do keys[i] = a[i][key] end
  end
  if type(keys[1]) == "userdata" then keys = ranks(keys) end
  return lists.sort(a, keys)
end

--- Checks whether `i` lies strictly between `a` and `b` on a ring, going clockwise.
---
--- `misc.between_c(1, 250, 5)  --> true`
--- `misc.between_c(5, 3, 3)  --> false`
---@param i number
---@param a number
---@param b number
---@return boolean
function M.between_c(i, a, b)
  if a < b then return a < i and i < b end
  if b < a then return a < i or i < b end
  return false
end

--- Returns a string repeated `mult` times. The arguments can be given in either order.
---
--- `misc.gen_string(3)  --> "aaa"`
--- `misc.gen_string(2, "xy")  --> "xyxy"`
---@param mult integer
---@param string string? the string to repeat; defaults to "a"
---@return string
function M.gen_string(mult, string)
  if type(mult) == "string" and type(string) ~= "string" then mult, string = string, mult end
  return (string or "a"):rep(mult or 1)
end

local size = M.size
local function is_array(t) return size(t) == #t end

-- Returns a table for a node value of `splay.messages`, and other values unchanged.
local function fields_of(t)
  return type(t) == "userdata" and { ip = t.ip, port = t.port } or t
end

local function merge_two(a, b)
  local merged = {}
  if is_array(a) and is_array(b) then
    local n = #a
    for i = 1, n do merged[i] = a[i] end
    for i = 1, #b do merged[n + i] = b[i] end
  else
    for k, v in pairs(b) do merged[k] = v end
    for k, v in pairs(a) do merged[k] = v end
  end
  return merged
end

--- Merges tables into a new table, working from left to right. Two arrays are concatenated. If
--- either table isn't an array, the two are merged by key, and the left table's value wins when
--- both have the same key.
---
--- `misc.merge({1, 2}, {3})  --> {1, 2, 3}`
--- `misc.merge({a = 1}, {a = 2, b = 3})  --> {a = 1, b = 3}`
---@param ... table? the tables to merge; nil is treated as an empty table
---@return table
function M.merge(...)
  local joined = lists.join(...)
  if joined then return joined end
  local merged = merge_two(fields_of((...) or {}), {})
  for i = 2, select("#", ...) do
    local t = select(i, ...)
    if t then merged = merge_two(merged, fields_of(t)) end
  end
  return merged
end

--- Loads `splay.misc.extras` at the first use of a name that is not here.
return setmetatable(M, {
  __index = function(t, key)
    setmetatable(t, nil)
    for name, f in pairs(require "splay.misc.extras") do
      if t[name] == nil then t[name] = f end
    end
    return t[key]
  end,
})
