-- Computes a formula in x. The caller appends `compute(formula, values)`, with a word for each x.
-- Prints a line for each: the result, or nothing where the formula has none.
local COMMA_ADVICE = "write decimals with a point"
local MOST_ARGUMENTS = {
  atan2 = 2, fmod = 2, ldexp = 2, log = 2, pow = 2, max = math.huge, min = math.huge,
}
local MAX_INSTRUCTIONS, MAX_MEGABYTES = 2e7, 64 -- for each value
local INSTRUCTIONS_PER_CHECK = 1e4
local format, gmatch = string.format, string.gmatch

local function fail(message)
  io.stderr:write(message, "\n")
  os.exit(1)
end

-- Lua drops extra arguments, so `sqrt(0,5 * x)` would be 0.
local function with_checked_arguments(name, f)
  return function(...)
    if select("#", ...) > (MOST_ARGUMENTS[name] or 1) then
      fail(format("`%s` has too many arguments: %s", name, COMMA_ADVICE))
    end
    return f(...)
  end
end

local functions = { pi = math.pi, huge = math.huge }
for name, f in pairs(math) do
  if type(f) == "function" then functions[name] = with_checked_arguments(name, f) end
end
functions.log2 = with_checked_arguments("log2", function(value) return math.log(value, 2) end)
functions.math = functions

local function look_up(_, name)
  if name == "x" then fail("`x` has no number, because the levels on its axis are names") end
  return functions[name] or fail(format("`%s` is neither `x` nor a function of `math`", name))
end

-- Stops a value that takes too long or too much memory. Call it before each.
local function watch()
  local instructions, kilobytes = 0, collectgarbage "count"
  debug.sethook(function()
    instructions = instructions + INSTRUCTIONS_PER_CHECK
    if instructions > MAX_INSTRUCTIONS then
      error(format("it takes more than %d million steps", MAX_INSTRUCTIONS / 1e6), 0)
    elseif collectgarbage "count" - kilobytes > MAX_MEGABYTES * 1000 then
      error(format("it takes more than %d MB", MAX_MEGABYTES), 0)
    end
  end, "", INSTRUCTIONS_PER_CHECK)
end

function compute(text, values)
  local list, why = loadstring("return " .. text, "=formula")
  if not list then fail(why) end
  local formula = loadstring("return (" .. text .. "\n)", "=formula")
  if not formula then fail("it has to be one expression: " .. COMMA_ADVICE) end
  local names = setmetatable({}, { __index = look_up })
  setfenv(formula, names)
  -- A single step with strings could take any time or memory.
  if text:gsub("%.%.%.", ""):find("..", 1, true) then fail("it can't join strings") end
  debug.setmetatable("", nil)
  for word in gmatch(values, "%S+") do
    watch()
    names.x = tonumber(word)
    local ok, value = pcall(formula)
    if not ok then fail(value) end
    if type(value) ~= "number" then fail("its value is no number") end
    local is_finite = value == value and math.abs(value) < math.huge
    print(is_finite and format("%.17g", value) or "")
  end
end
