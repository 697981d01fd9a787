--- Adds the callbacks and settings that nbdkit's Lua plugin doesn't have, such as `extents`, to a
--- script's plugin. This file is part of `splay.nbd`.
---
--- Under nbdkit these names are free, so a script may use them for its own helpers and variables.
--- Calling such a helper could corrupt the disk. A global therefore counts as the script's own if
--- the script reads it, unless it's declared just like a callback. If nothing reads it, it's meant
--- for the server, unless its parameters or results don't fit.

local M = {}

local FLAGS = { "can_cache", "can_extents", "can_multi_conn", "can_fast_zero" }

-- The functions that the source assigns to a global or a field.
local function definitions(symbol)
  local found = {}
  for _, value in ipairs(symbol or {}) do
    if value.kind == "function" then found[#found + 1] = value end
  end
  return found
end

local function parameter(definition, position)
  return definition and definition.parameters[position] and definition.parameters[position].name
end

-- Whether the script reads a global, other than to give it a second callback's name.
local function is_read(outline, name)
  local symbol = outline.globals[name]
  local reads = symbol and symbol.reads or 0
  for _, flag in ipairs(FLAGS) do
    for _, value in ipairs(outline.globals[flag] or {}) do
      if symbol and value.symbol == symbol then reads = reads - 1 end
    end
  end
  return reads > 0
end

-- Whether a function returns three values, or passes on another function's results.
local function returns_three(definition, or_call)
  for _, values in ipairs(definition.returns) do
    local last = values[#values]
    if #values == 3 or or_call and last and last.kind == "call" then return true end
  end
  return false
end

-- Whether a function is declared like a callback. Unless `is_strict`, it may leave out parameters.
local function fits(outline, name, definition, is_strict)
  local count, pread = #definition.parameters, definitions(outline.globals.pread)[1]
  local function is_like_pread(position, usual)
    local own = parameter(definition, position)
    return own == usual or own == parameter(pread, position)
  end
  if name == "cache" or name == "extents" then
    if not is_strict then return count <= 3 and (count ~= 2 or is_like_pread(2, "count")) end
    return count == 3 and is_like_pread(2, "count") and is_like_pread(3, "offset")
  end
  if count > 1 then return false end
  if name == "block_size" then return returns_three(definition, not is_strict) end
  return not is_strict or count == 1 and is_like_pread(1, "h")
end

-- Returns "sure" for a function that's declared like the callback, and "likely" if it may be one.
local function judge(outline, name)
  local known, verdict = definitions(outline.globals[name]), nil
  for _, definition in ipairs(known) do
    if fits(outline, name, definition, true) then return "sure" end
    if fits(outline, name, definition, false) then verdict = "likely" end
  end
  return not is_read(outline, name) and (#known == 0 and "likely" or verdict)
end

local function are_extents(list)
  if type(list) ~= "table" or not list[1] then return false end
  for _, one in ipairs(list) do
    if type(one) ~= "table" or not tonumber(one[1] or one.length) then return false end
    if type(one[2] or one.flags or "") ~= "string" then return false end
  end
  return true
end

local function is_boolean(value) return type(value) == "boolean" end

local function are_sizes(minimum, _, maximum) return minimum == nil or maximum ~= nil end

-- Wraps a function that may be an unused helper after all. If it fails or returns nonsense, the
-- server gets the results of `default`, and acts as if there were no such callback.
local function checked(file, name, f, is_sure, is_right, default)
  local has_warned = false
  local function finish(count, ok, ...)
    if ok and is_right(...) then return ... end
    -- Only a script that was written for SPLAY raises tables.
    if not ok and (is_sure or type(...) == "table") then error(..., 0) end
    if not has_warned then
      has_warned = true
      local why = ok and "its results don't fit" or "it failed: " .. tostring(...)
      io.stderr:write(("warning: %s: ignoring `%s`, because %s\n"):format(file, name, why))
    end
    return default(count)
  end
  return function(handle, count, ...)
    if count then return finish(count, pcall(f, handle, count, ...)) end
    return finish(nil, pcall(f, handle))
  end
end

-- Whether `open` expects the export's name, rather than having optional parameters of its own.
local function takes_name(outline)
  local known = definitions(outline.globals.open)
  if #known == 0 then return true end
  -- The global may just pass its arguments on to a module's `open`.
  for _, field in ipairs(definitions(outline.fields.open)) do table.insert(known, field) end
  for _, definition in ipairs(known) do
    local second = parameter(definition, 2)
    if second and (second == "name" or second:find "export" or not is_read(outline, "open")) then
      return true
    end
  end
  return false
end

--- Adds a script's extra callbacks and settings to its plugin.
---@param plugin table<string, any>
---@param script splay.nbd.Script
---@param file string
---@param outline splay.nbd.Outline
---@param can_wait boolean whether the script's callbacks can wait, so that concurrency matters
function M.add(plugin, script, file, outline, can_wait)
  local function callback(name, is_right, default)
    local f, verdict = script.global(name), judge(outline, name)
    if type(f) ~= "function" or not verdict then return end
    plugin[name] = is_right and checked(file, name, f, verdict == "sure", is_right, default) or f
  end
  callback("cache")
  callback("extents", are_extents, function(count) return { { count } } end)
  callback("block_size", are_sizes, function() end)
  for _, flag in ipairs(FLAGS) do
    callback(flag, is_boolean, function() return plugin[flag:sub(5)] ~= nil end)
  end

  if not is_read(outline, "description") then plugin.description = script.global "description" end
  local parallel = script.global "parallel"
  local is_limit = parallel == true or type(parallel) == "number" and parallel >= 1
  if is_limit and (can_wait or not is_read(outline, "parallel")) then plugin.parallel = parallel end

  if takes_name(outline) then return end
  local open = plugin.open
  function plugin.open(readonly, name)
    if name and name ~= "" then return open(readonly, name) end
    return open(readonly)
  end
end

return M
