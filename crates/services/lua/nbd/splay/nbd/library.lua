--- The standard library for nbdkit scripts on LuaJIT. It replaces the functions whose results would
--- silently differ from Lua 5.3's, and adds some that LuaJIT lacks. This file is part of
--- `splay.nbd`.

local core = require "splay.nbd_core"
local string53 = core.string53

local type, select, unpack, setmetatable = type, select, unpack, setmetatable
local find, format, abs = string.find, string.format, math.abs

local M = {}

local ENOENT = 2

local string_functions, file_functions = {}, {}

-- Numbers as text --------------------------------------------------------------------------------

--- Spells out an integer that LuaJIT would round to 14 digits. Returns other values unchanged.
---@param value any
---@return any
function M.text(value)
  if type(value) == "number" and abs(value) >= 1e14 and abs(value) <= 2 ^ 53 and value % 1 == 0 then
    return format("%.0f", value)
  end
  return value
end

local text = M.text

local function texts(...)
  local values, count = { ... }, select("#", ...)
  for i = 1, count do values[i] = text(values[i]) end
  return unpack(values, 1, count)
end

local function concat(list, separator, first, last)
  local copy = {}
  for i = first or 1, last or #list do copy[i] = text(list[i]) end
  return table.concat(copy, separator, first or 1, last or #list)
end

function string_functions.format(...) return format(texts(...)) end

function file_functions.write(file, ...) return file:write(texts(...)) end

-- Patterns ---------------------------------------------------------------------------------------

-- Rewrites the set that begins at `at`. Returns it and the position after it.
local function escape_set(pattern, at)
  local set = pattern:match("^%[%^?", at)
  at = at + #set
  repeat
    local item = pattern:match("^%%.", at) or pattern:match("^.%-[^%]]", at) or pattern:sub(at, at)
    at = at + #item
    if item == "\0" or item == "%\0" or item == "\0-\0" then
      set = set .. "%z"
    else
      set = set .. item:gsub("^%z%-", "%%z\1-")
    end
  until at > #pattern or pattern:sub(at, at) == "]"
  return set, at
end

-- LuaJIT ends a pattern at its first zero byte, and needs `%z` instead.
local function escape_zeroes(pattern)
  if type(pattern) ~= "string" or not find(pattern, "\0", 1, true) then return pattern end
  local items, at = {}, 1
  while at <= #pattern do
    local item = pattern:match("^%%b..", at) or pattern:match("^%%?.", at)
    if item == "[" then
      item, at = escape_set(pattern, at)
    else
      at = at + #item
    end
    items[#items + 1] = (item == "\0" or item == "%\0") and "%z" or item
  end
  local escaped = table.concat(items)
  if find(escaped, "\0", 1, true) then error("LuaJIT can't match this zero byte", 3) end
  return escaped
end

function string_functions.find(subject, pattern, from, is_plain)
  return find(subject, is_plain and pattern or escape_zeroes(pattern), from, is_plain)
end

for _, name in ipairs { "match", "gmatch", "gsub" } do
  local original = string[name]
  string_functions[name] = function(subject, pattern, ...)
    return original(subject, escape_zeroes(pattern), ...)
  end
end

-- Binary data ------------------------------------------------------------------------------------

function string_functions.pack(...) return string53("pack", ...) end

function string_functions.packsize(layout) return string53("packsize", layout) end

-- Each call copies its arguments to Lua 5.3. To keep a loop over a long string linear, this tries
-- growing windows first, unless alignment makes the position matter.
function string_functions.unpack(layout, data, from)
  local window, at = 256, from or 1
  while at > 0 and window < #data and not find(layout, "!", 1, true) do
    local results = { pcall(string53, "unpack", layout, data:sub(at, at + window - 1)) }
    local last = #results
    if results[1] and results[last] <= window then
      results[last] = results[last] + at - 1
      return unpack(results, 2)
    end
    window = window * 16
  end
  return string53("unpack", layout, data, at)
end

-- Commands ---------------------------------------------------------------------------------------

-- Success is 0, which passes both `== 0` from Lua 5.1 and `assert` from Lua 5.3.
local function execute(command)
  local status = os.execute(command)
  if not command or type(status) ~= "number" then return status end
  if status == 0 then return 0, "exit", 0 end
  if status % 128 ~= 0 then return nil, "signal", status % 128 end
  return nil, "exit", status / 256
end

-- LuaJIT discards the exit status of a pipe's command, so the shell leaves it in a file. The file
-- has no name, so nothing is left behind if the script never closes the pipe.
local status_files = setmetatable(require("splay.base_core").identity_table(), { __mode = "k" })

local function popen(command, mode)
  local path = os.tmpname()
  local status_file = assert(io.open(path))
  local wrapped = format("exec 9>'%s'; rm '%s'; (:\n%s\n) 9>&-; echo $? >&9", path, path, command)
  local pipe, reason = io.popen(wrapped, mode)
  if not pipe then
    os.remove(path)
    return nil, reason
  end
  status_files[pipe] = status_file
  return pipe
end

function file_functions.close(file)
  local status_file = status_files[file]
  if not status_file then return (file or io.output()):close() end
  file:close()
  local status = status_file:read "*n"
  status_file:close()
  return status == 0 or nil, "exit", status
end

-- Files ------------------------------------------------------------------------------------------

local warned_lines = {}

--- Warns if a missing file exists under the name that Lua 5.3 would give it. The warning names the
--- line that called the caller.
---@param name string
function M.check_spellings(name)
  for _, other in ipairs(core.spellings(name)) do
    local file = io.open(other[1])
    if file then
      file:close()
      local line = tostring(select(2, pcall(error, "", 4)))
      if not warned_lines[line] then io.stderr:write("warning: ", line, other[2], "\n") end
      warned_lines[line] = true
      return
    end
  end
end

-- Wraps a function such as `io.open`, whose first argument names a file.
local function checking_misses(f)
  return f and function(name, ...)
    local result, reason, code = f(name, ...)
    if result then return result end
    if code == ENOENT then M.check_spellings(name) end
    return nil, reason, code
  end
end

-- Methods and globals ----------------------------------------------------------------------------

local function as_methods(functions)
  local methods = {}
  for name, f in pairs(functions) do
    methods[name] = function(box, ...) return f(box[1], ...) end
  end
  return { __index = methods }
end

local STRING, FILE = as_methods(string_functions), as_methods(file_functions)

--- Gives a string or a file the methods above, without touching the metatable that the rest of the
--- program shares. Returns other values unchanged.
---@param value any
---@return any
function M.receiver(value)
  if type(value) == "string" then return setmetatable({ value }, STRING) end
  if type(value) == "userdata" and io.type(value) then return setmetatable({ value }, FILE) end
  return value
end

local function tointeger(x)
  return type(x) == "number" and x % 1 == 0 and abs(x) <= 2 ^ 53 and x or nil
end

-- New fields go to the real library, so that a function added to `string` also becomes a method.
local function extend(base, additions)
  local copy = {}
  for name, value in pairs(base) do copy[name] = value end
  for name, value in pairs(additions) do copy[name] = value end
  return setmetatable(copy, { __index = base, __newindex = base })
end

--- Returns the globals that differ from the program's.
---@return table
function M.globals()
  return {
    tostring = function(value) return tostring(text(value)) end,
    string = extend(string, string_functions),
    table = extend(table, {
      concat = concat, unpack = unpack,
      pack = function(...) return { n = select("#", ...), ... } end,
    }),
    math = extend(math, {
      maxinteger = 2 ^ 53, mininteger = -2 ^ 53, tointeger = tointeger,
      type = function(x)
        return tointeger(x) and "integer" or type(x) == "number" and "float" or nil
      end,
      ult = function(a, b)
        if (a < 0) == (b < 0) then return a < b end
        return b < 0
      end,
    }),
    -- The sandbox can't run commands.
    os = extend(os, {
      remove = checking_misses(os.remove), rename = checking_misses(os.rename),
      execute = os.execute and execute,
    }),
    io = extend(io, {
      open = checking_misses(io.open),
      popen = os.execute and popen, close = os.execute and file_functions.close,
    }),
  }
end

return M
