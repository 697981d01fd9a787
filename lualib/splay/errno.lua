--- Converts between `errno` names, numbers and messages. Linux's values are used on every platform.
--- Each error name is also a field of the module, so `errno.ENOENT` is 2.
---
--- ```lua
--- errno.ENOENT             --> 2
--- errno.message("ENOENT")  --> "No such file or directory"
--- ```
local core = require "splay.errno_core"

---@class splay.errno
local M = {}

local numbers, names, messages = {}, {}, {}
for _, row in ipairs(core.all) do
  local number, name, message = row[1], row[2], row[3]
  numbers[name], names[number], messages[number] = number, name, message
end
for alias, number in pairs(core.aliases) do numbers[alias] = number end
setmetatable(M, { __index = function(_, name) return numbers[name] end })

--- Returns the name for an error number, which may be negative.
---
--- `errno.name(-17)  --> "EEXIST"`
--- `errno.name(0)    --> nil`
---@param number integer
---@return string? name nil if the number is unknown
function M.name(number) return names[number < 0 and -number or number] end

--- Returns the number for an error name.
---
--- `errno.number("EEXIST")       --> 17`
--- `errno.number("EWOULDBLOCK")  --> 11`
---@param name string
---@return integer? number nil if the name is unknown
function M.number(name) return numbers[name] end

--- Returns the message for an error number or name. The number may be negative.
---
--- `errno.message(-61)     --> "No data available"`
--- `errno.message("EIO")   --> "Input/output error"`
--- `errno.message(4711)    --> "Unknown error 4711"`
---@param error integer|string
---@return string
function M.message(error)
  local number = type(error) == "string" and numbers[error] or error
  if type(number) ~= "number" then return "Unknown error " .. tostring(error) end
  if number < 0 then number = -number end
  return messages[number] or "Unknown error " .. number
end

return M
