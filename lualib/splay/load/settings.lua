--- Checks the settings that the functions of `splay.load` take, and what their callbacks return.

local M = {}

-- Keys stay exact as numbers and as text, and multiplying them modulo their count needs 40 bits.
local MAX_KEYS = 1e12

---@param value any
---@return boolean
local function is_amount(value) return type(value) == "number" and value >= 0 end

---@param value any
---@return boolean
local function is_count(value) return is_amount(value) and value % 1 == 0 end

---@param wanted string
---@return fun(value: any): boolean
local function is_a(wanted)
  return function(value) return type(value) == wanted end
end

local FUNCTION, STRING = { "a function", is_a "function" }, { "a string", is_a "string" }
local WHOLE = { "a whole number", is_count }
local FRACTION = {
  "a fraction from 0 to 1", function(value) return is_amount(value) and value <= 1 end,
}

local FIELDS = {
  request = FUNCTION, read = FUNCTION, update = FUNCTION, insert = FUNCTION, scan = FUNCTION,
  name = STRING, distribution = STRING, history = STRING, level = STRING,
  clients = WHOLE, value_bytes = WHOLE,
  hot_keys = FRACTION, hot_requests = FRACTION, conflict_rate = FRACTION,
  rate = { "a positive number", function(value) return is_amount(value) and value > 0 end },
  think = {
    "a number of seconds, or a function",
    function(value) return is_amount(value) or type(value) == "function" end,
  },
  warm_up = { "a number of seconds", is_amount },
  count = {
    "a whole number from 1 to 1e12",
    function(value) return is_count(value) and value >= 1 and value <= MAX_KEYS end,
  },
  exponent = {
    "a number from 0 to 100", function(value) return is_amount(value) and value <= 100 end,
  },
  scatter = { "true or false", is_a "boolean" },
  keys = { "a table of settings", is_a "table" },
  workload = {
    "a letter from A to F, or a table of proportions",
    function(value)
      return type(value) == "table" or type(value) == "string" and value:find "^[a-fA-F]$" ~= nil
    end,
  },
}

--- Returns what is wrong with the settings, if anything.
---@param settings any
---@param is_required table<string, boolean> has the names of all the known settings
---@return string? problem
function M.find_problem(settings, is_required)
  if type(settings) ~= "table" then return "a table of settings expected" end
  for name in pairs(settings) do
    if is_required[name] == nil then return ("unknown setting `%s`"):format(tostring(name)) end
  end
  for name, required in pairs(is_required) do
    local expected, fits = unpack(FIELDS[name])
    if (required or settings[name] ~= nil) and not fits(settings[name]) then
      return ("`%s` must be %s"):format(name, expected)
    end
  end
end

--- Judges the results of a request. Raises an error if they don't tell.
---@param setting string the name of the function that has returned them
---@param ... any
---@return boolean
function M.has_succeeded(setting, ...)
  local result, reason = ...
  if result == nil and select("#", ...) == 1 then
    error(("splay.load: `%s` returned just nil, which may be a success or a failure; return true, "
      .. "false, or both results of a remote call"):format(setting), 0)
  end
  return result ~= false and (result ~= nil or reason == nil)
end

return M
