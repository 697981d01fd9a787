--- Loads and configures an nbdkit script as nbdkit does, on either interpreter. This file is part
--- of `splay.nbd`.

local M = {}

--- A script that `splay.nbd_lua53` or `splay.nbd_luajit` has compiled.
---@class splay.nbd.Script
---@field run function runs its main chunk
---@field global fun(name: string): any returns one of its globals

local CALLBACKS = {
  "open", "close", "get_size", "pread", "pwrite", "flush", "trim", "zero", "cache", "extents",
  "can_write", "can_flush", "can_trim", "can_cache", "can_extents", "can_multi_conn",
  "can_fast_zero", "is_rotational", "block_size", "dump_plugin",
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
---@param interpreter table `splay.nbd_lua53` or `splay.nbd_luajit`
---@param source string
---@param name string
---@param parameters nil|table<string, string>|string[]
---@param is_dump boolean? if true, don't call `config_complete`
---@return splay.nbd.Plugin? plugin nil, "reason"
---@return string? reason
function M.load(interpreter, source, name, parameters, is_dump)
  local script, syntax_error = interpreter.compile(M.without_header(source), name)
  if not script then return nil, "could not parse Lua script " .. syntax_error end
  local ok, reason = run(script.run)
  if not ok then return nil, "could not run Lua script: " .. reason end
  for _, callback in ipairs { "open", "get_size", "pread" } do
    if type(script.global(callback)) ~= "function" then
      return nil, name .. ": one of the required callbacks 'open', 'get_size' or 'pread' is not "
        .. "defined by this Lua script.  nbdkit requires these callbacks."
    end
  end
  local list = pairs_of(parameters)
  local config = script.global("config")
  if #list > 0 and not config then
    return nil, name .. ": this plugin does not need command line configuration"
  end
  for _, one in ipairs(list) do
    ok, reason = run(config, one[1], one[2])
    if not ok then return nil, "config: " .. reason end
  end
  local complete = script.global("config_complete")
  if type(complete) == "function" and not is_dump then
    ok, reason = run(complete)
    if not ok then return nil, "config_complete: " .. reason end
  end
  local plugin = {}
  for _, callback in ipairs(CALLBACKS) do
    local f = script.global(callback)
    if type(f) == "function" then plugin[callback] = f end
  end
  for _, field in ipairs { "description", "parallel" } do plugin[field] = script.global(field) end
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
