-- Computes the figures that a user's file defines. Arguments: that file, and one with a run as JSON
-- in each line. Prints the figures of each run as a line of JSON.
local cjson = require "cjson"
local name = arg[1]

local function fail(message)
  io.stderr:write(message, "\n")
  os.exit(1)
end

local loaded, compute = pcall(dofile, name)
if not loaded then fail(compute) end
if type(compute) ~= "function" then fail(name .. " has to return a function of a run") end

for line in io.lines(arg[2]) do
  local run = cjson.decode(line)
  for figure, value in pairs(run.figures) do
    if value == cjson.null then run.figures[figure] = math.huge end -- JSON has no infinity
  end
  local ok, figures = pcall(compute, run)
  if not ok then fail(("%s (run %s, seed %s)"):format(figures, run.id, run.seed)) end
  if type(figures) ~= "table" then
    fail(name .. ": its function has to return a table of figures")
  end
  local result = { id = run.id, figures = {}, undefined = {} }
  for figure, value in pairs(figures) do
    if type(value) ~= "number" then
      fail(("%s: `%s` is a %s and no number"):format(name, tostring(figure), type(value)))
    end
    -- A share of nothing is no figure.
    if value == value and math.abs(value) < math.huge then
      result.figures[#result.figures + 1] = { figure, value }
    else
      result.undefined[#result.undefined + 1] = figure
    end
  end
  print(cjson.encode(result))
end
