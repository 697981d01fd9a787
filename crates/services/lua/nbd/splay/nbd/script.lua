--- Loads and configures an nbdkit script as nbdkit does, on either interpreter. This file is part
--- of `splay.nbd`.

local extras = require "splay.nbd.extras"
local outlines = require "splay.nbd.outline"

local M = {}

--- A script that `splay.nbd.lua53` or `splay.nbd.luajit` has compiled.
---@class splay.nbd.Script
---@field run function runs its main chunk
---@field global fun(name: string): any returns one of its globals
---@field callback fun(name: string): function? looks up a callback as nbdkit does

local NBDKIT_CALLBACKS = {
  open = true, close = true, get_size = true, pread = true, pwrite = true, flush = true,
  trim = true, zero = true, can_write = true, can_flush = true, can_trim = true,
  is_rotational = true, dump_plugin = true,
}

-- Splits "key=value" and keeps the order.
local function pairs_of(parameters)
  local list = {}
  for i, one in ipairs(parameters or {}) do
    local key, value = one:match("^([^=]*)=(.*)$")
    list[i] = { key or "script", value or one }
  end
  if #list == 0 then
    for key, value in pairs(parameters or {}) do list[#list + 1] = { key, tostring(value) } end
    table.sort(list, function(a, b) return a[1] < b[1] end)
  end
  return list
end

local function run(f, ...)
  local ok, e = pcall(f, ...)
  if ok then return true end
  if type(e) == "table" then e = e.message or e.errno end
  return false, type(e) == "string" and e or "(null)"
end

--- Removes a byte order mark and the text of a `#!` line.
---@param source string
---@return string
function M.without_header(source)
  return (source:gsub("^\239\187\191", ""):gsub("^#[^\n]*", ""))
end

--- Runs a script, passes it its parameters, and returns its callbacks.
---@async
---@param interpreter table `splay.nbd.lua53` or `splay.nbd.luajit`
---@param source string
---@param name string
---@param parameters nil|table<string, string>|string[]
---@param is_dump boolean? if true, don't call `config_complete`
---@param outline splay.nbd.Outline? the outline of the script and its modules, if there is one
---@return splay.nbd.Plugin? plugin nil, "reason"
---@return string? reason
function M.load(interpreter, source, name, parameters, is_dump, outline)
  source = M.without_header(source)
  local script, syntax_error = interpreter.compile(source, name)
  if not script then return nil, "could not parse Lua script " .. syntax_error end
  local ok, reason = run(script.run)
  if not ok then return nil, "could not run Lua script: " .. reason end
  for _, callback in ipairs { "open", "get_size", "pread" } do
    if not script.callback(callback) then
      return nil, name .. ": one of the required callbacks 'open', 'get_size' or 'pread' is not "
        .. "defined by this Lua script.  nbdkit requires these callbacks."
    end
  end
  for _, one in ipairs(pairs_of(parameters)) do
    local config = script.callback "config"
    if not config then
      return nil, name .. ": this plugin does not need command line configuration"
    end
    ok, reason = run(config, one[1], one[2])
    if not ok then return nil, "config: " .. reason end
  end
  local complete = script.callback "config_complete"
  if complete and not is_dump then
    ok, reason = run(complete)
    if not ok then return nil, "config_complete: " .. reason end
  end
  local plugin = {}
  for callback in pairs(NBDKIT_CALLBACKS) do plugin[callback] = script.callback(callback) end
  if not outline then
    outline = outlines.new()
    if not outlines.add(outline, source) then outline = outlines.new() end
  end
  extras.add(plugin, script, name, outline, interpreter.can_wait)
  -- A script may define a callback later, for example in `open`.
  local function find_late(_, key) return NBDKIT_CALLBACKS[key] and script.callback(key) or nil end
  setmetatable(plugin, { __index = find_late })
  return plugin
end

--- Reads a script's file.
---@param path string
---@return string? source nil, "reason"
---@return string? reason
function M.read(path)
  local file, reason = io.open(path, "rb")
  if not file then
    return nil, "could not parse Lua script cannot open " .. reason
  end
  local source
  source, reason = file:read("*a")
  file:close()
  if not source then
    return nil, ("could not parse Lua script cannot read %s: %s"):format(path, tostring(reason))
  end
  return source
end

return M
