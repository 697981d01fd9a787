-- Computes a formula in x: arg[1] at the other arguments. Prints a line for each: the value, or
-- nothing where it has none.
local names = setmetatable({}, { __index = math })
function names.log2(value) return math.log(value) / math.log(2) end

local formula, why = loadstring("return " .. arg[1], "=formula")
if formula then setfenv(formula, names) else io.stderr:write(why, "\n") os.exit(1) end

for n = 2, #arg do
  names.x = tonumber(arg[n])
  local ok, value = pcall(formula)
  if not ok or type(value) ~= "number" then
    io.stderr:write(ok and "its value is no number" or value, "\n")
    os.exit(1)
  end
  print(value == value and math.abs(value) < math.huge and ("%.17g"):format(value) or "")
end
