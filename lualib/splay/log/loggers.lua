--- Provides logging with severity levels. The module is itself a logger, available as the global
--- `log`. A program can override any part of the module or of an individual logger.
---
--- ```lua
--- local l_o = log.new(2, "[mylog]")
--- l_o:info("test", 5)   --> prints [mylog] N: test    5
--- l_o:debug("details")  --> false
--- ```
---@body-of splay.log
local select, tostring, concat = select, tostring, table.concat
local getmetatable, setmetatable = getmetatable, setmetatable

--- `local l_o = log.new(2, "[my_log]")`
--- `l_o:warn("low")  --> prints [my_log] W: low`
---@class splay.log.Object
---@field level integer? minimum level to log; if nil, `log.global_level` applies
---@field prefix string? text to prepend to each line
---@field filter nil|fun(level: integer, ...): boolean decides whether to log a message, replacing
--- the level check
---@field write nil|fun(level: integer, ...): string formats a message as a line, without the prefix
---@field out nil|fun(line: string) outputs a line
---@field debug fun(self: splay.log.Object, ...: any): boolean logs at level 1; returns false if the
--- message is filtered out
---@field d fun(self: splay.log.Object, ...: any): boolean same as `debug`
---@field notice fun(self: splay.log.Object, ...: any): boolean logs at level 2; returns false if
--- the message is filtered out
---@field info fun(self: splay.log.Object, ...: any): boolean same as `notice`
---@field n fun(self: splay.log.Object, ...: any): boolean same as `notice`
---@field i fun(self: splay.log.Object, ...: any): boolean same as `notice`
---@field warning fun(self: splay.log.Object, ...: any): boolean logs at level 3; returns false if
--- the message is filtered out
---@field warn fun(self: splay.log.Object, ...: any): boolean same as `warning`
---@field w fun(self: splay.log.Object, ...: any): boolean same as `warning`
---@field error fun(self: splay.log.Object, ...: any): boolean logs at level 4; returns false if the
--- message is filtered out
---@field e fun(self: splay.log.Object, ...: any): boolean same as `error`
---@field print fun(self: splay.log.Object, ...: any): boolean logs at level 5; returns false if the
--- message is filtered out
---@field p fun(self: splay.log.Object, ...: any): boolean same as `print`

---@class splay.log: splay.log.Object
local M = {}

--- The minimum level for loggers that don't set their own. The levels are 1 (debug), 2 (notice), 3
--- (warning), 4 (error) and 5 (print). The default is 3.
---
--- ```lua
--- log.global_level = 1
--- log:debug("seen")  --> prints D: seen
--- log.global_level = 3
--- ```
M.global_level = 3

local labels = { "D: ", "N: ", "W: ", "E: ", "" }

--- Outputs a line for loggers that don't set their own `out`. By default, it writes to standard
--- output.
---
--- ```lua
--- local out = log.global_out
--- log.global_out = require("splay.out").file("app.log")
--- log.global_out = out
--- ```
---@param line string
M.global_out = require("splay.out").print()

-- Lines on standard output keep their level, so that the engine can store it.
local plain_out, mark = M.global_out, require("splay.base_core").level

--- Formats a message as a line. The line starts with the level's label, followed by the values
--- separated by four spaces.
---
--- `log.global_write(3, "a", nil)  --> "W: a    nil"`
---@param level integer
---@param ... any
---@return string
function M.global_write(level, ...)
  local n = select("#", ...)
  local label = labels[level] or ""
  if n == 0 then return label end
  if n == 1 then return label .. tostring((...)) end
  local parts = { ... }
  for i = 1, n do parts[i] = tostring(parts[i]) end
  return label .. concat(parts, "    ")
end

--- Checks whether a message's level is high enough to be logged.
---
--- `log.global_filter(2, 3)  --> false`
---@param level integer the message's level
---@param limit integer? the logger's minimum level; defaults to `log.global_level`
---@return boolean emit whether to log the message
function M.global_filter(level, limit)
  return level >= (limit or M.global_level or 3)
end

local methods = {}
local object = { __index = methods }
local level_rule = M.global_filter
local compatible_write
local complained = false

local function emit(level, self, ...)
  local filter = self.filter
  if filter then
    if not filter(level, ...) then return false end
  elseif not M.global_filter(level, self.level) then
    return false
  end
  local write = self.write
  if not write or write == compatible_write then write = M.global_write end
  local line = write(level, ...)
  local prefix = self.prefix
  if prefix then line = prefix .. " " .. line end
  local out = self.out or M.global_out
  if out == plain_out then
    mark(level)
    out(line)
    mark(0)
  else
    out(line)
  end
  return true
end

-- `log.print("x")` instead of `log:print("x")`: logs the message and complains once.
local function misused(level, ...)
  if not complained then
    complained = true
    M.global_out("invalid call, use 'log:', not 'log.'")
  end
  emit(level, M, ...)
  return false
end

-- Whether a value is this module, or the table that stands for it (see splay.boot.lazy).
local function is_module(self)
  return type(self) == "table" and self.global_out ~= nil
end

local function method(level)
  return function(self, ...)
    if getmetatable(self) ~= object and not is_module(self) then
      return misused(level, self, ...)
    end
    -- This check rejects most messages early.
    if level < (self.level or M.global_level or 3) and not self.filter
      and M.global_filter == level_rule then
      return false
    end
    return emit(level, self, ...)
  end
end

local level_names = { "debug d", "notice info n i", "warning warn w", "error e", "print p" }
for level, names in ipairs(level_names) do
  local log_at = method(level)
  for name in names:gmatch("%a+") do methods[name] = log_at end
end

--- Creates a logger.
---
--- `local l_o = log.new(2, "[my_log]")`
--- `l_o:info("ready")  --> prints [my_log] N: ready`
---@param level integer? minimum level to log; by default, each message is checked against the
--- current `log.global_level`
---@param prefix string? text to prepend to each line
---@return splay.log.Object
function M.new(level, prefix)
  return setmetatable({ level = level, prefix = prefix }, object)
end

--- Logs a message. This function exists for compatibility with programs written for early versions
--- of the libraries.
---
--- `log.write("joined", 4)  --> prints E: joined`
---@param text any
---@param level integer? the message's level; defaults to 5
---@return boolean emitted false if the message was filtered out
function M.write(text, level)
  return emit(tonumber(level) or 5, M, text)
end
compatible_write = M.write

--- Sets `log.global_level`. This function exists for compatibility with programs written for early
--- versions of the libraries.
---
--- `log.set_level(3)`
---@param level integer
function M.set_level(level) M.global_level = level end

return setmetatable(M, object)
