-- Runs a program, and reports the first argument that its call of `cli.parameters` refuses.
-- If it refuses none, a file beside the report lists the parameters, and `NAME.` for each layer.
-- It also tries the further arguments that another file there lists, and names those that fail.
-- Arguments: the program, its folder, the file for the report, and the program's own arguments.
local cjson, cli = require "cjson", require "splay.cli"
local program, folder, report = unpack(arg, 1, 3)
local parameters = cli.parameters

-- Reads one argument in the way that the program does: only `arg` can have settings of layers.
local function try(defaults, list, argument)
  if list then return pcall(parameters, defaults, { argument }) end
  local all = arg
  arg = { argument }
  local ok, message = pcall(parameters, defaults)
  arg = all
  return ok, message
end

local function try_further(defaults, list)
  local file = assert(io.open(report .. ".further"))
  local further = cjson.decode(file:read "*a")
  file:close()
  file = assert(io.open(report .. ".doubtful", "a"))
  for index, argument in ipairs(further) do
    if not try(defaults, list, argument) then file:write(index - 1, "\n") end
  end
  file:close()
end

local function declare(name)
  local file = assert(io.open(report .. ".declared", "a"))
  file:write(tostring(name), "\n")
  file:close()
end

local function report_refusal(defaults, list)
  -- Wrong defaults are not the fault of an argument.
  if not pcall(parameters, defaults, {}) then return end
  try_further(defaults, list)
  for _, argument in ipairs(list or arg) do
    local ok, message = try(defaults, list, argument)
    if not ok then
      local file = assert(io.open(report, "w"))
      file:write(cjson.encode { argument = argument, message = message })
      return file:close()
    end
  end
  for name in pairs(defaults) do declare(name) end
end

local layer = require "splay.layer"
local new_layer = layer.new

rawset(layer, "new", function(protocol, ...)
  declare(tostring(protocol) .. ".")
  return new_layer(protocol, ...)
end)

function cli.parameters(defaults, list)
  report_refusal(defaults, list)
  return parameters(defaults, list)
end

-- This is no run, so it mustn't change the user's files. Relative names are in a temporary folder.
local function confined(name)
  if type(name) ~= "string" or name:sub(1, 1) ~= "/" or name:find "^/dev/" then return name end
  return (name:gsub("/", "%%"))
end

local io_open, io_output, os_remove, os_rename = io.open, io.output, os.remove, os.rename
rawset(io, "open", function(name, mode)
  local is_own = type(name) == "string" and name:sub(1, #report) == report
  local writes = type(mode) == "string" and mode:find "[wa+]"
  return io_open(writes and not is_own and confined(name) or name, mode)
end)
rawset(io, "output", function(name) return io_output(confined(name)) end)
rawset(os, "remove", function(name) return os_remove(confined(name)) end)
rawset(os, "rename", function(old, new) return os_rename(confined(old), confined(new)) end)

arg = { [0] = program, unpack(arg, 4) }
for _, place in ipairs { folder .. "/lua_modules/share/lua/5.1", folder } do
  package.path = ("%s/?.lua;%s/?/init.lua;%s"):format(place, place, package.path)
end
dofile(program)
