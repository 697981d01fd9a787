-- The Lua 5.3 side of `splay.nbd.lua53`. Only nil, booleans, numbers and strings can cross to
-- LuaJIT, so handles stay here and cross as numbers. The script may replace any global.
local G, pcall, type, rawget = _G, pcall, type, rawget

local M = { print = print }
local handles, opened, extents = {}, 0, {}

-- Returns true and the results of a call, or false, the message and the errno.
local function outcome(ok, first, ...)
  if not ok and type(first) == "table" then return false, first.message, first.errno end
  return ok, first, ...
end

-- Returns a global's type and value. It doesn't trigger the metatable of a strict script.
function M.global(name)
  local value = rawget(G, name)
  return type(value), value
end

local function get(name) return G[name] end

-- Unlike `global`, this consults the metatable, as nbdkit does.
function M.has_callback(name)
  local value = rawget(G, name)
  if value == nil then
    local ok, inherited = pcall(get, name)
    value = ok and inherited
  end
  return type(value) == "function"
end

-- Returns the Lua file that `require` would load, if there is one.
function M.find(name, more_templates)
  if package.loaded[name] then return nil end
  return (package.searchpath(name, more_templates .. package.path))
end

local chunk

-- Returns the syntax error, if there is one.
function M.compile(source, name)
  local reason
  chunk, reason = load(source, "@" .. name)
  return reason
end

function M.run() return outcome(pcall(chunk)) end

function M.call(name, ...) return outcome(pcall(G[name], ...)) end

-- A script may withdraw these. Without `zero`, the server writes zeroes itself.
local OPTIONAL = { flush = true, trim = true, zero = true }

function M.call_with_handle(name, number, ...)
  if OPTIONAL[name] and not M.has_callback(name) then
    return name ~= "zero", nil, "ENOTSUP"
  end
  return outcome(pcall(G[name], handles[number], ...))
end

function M.open(...)
  local ok, handle = pcall(G["open"], ...)
  if not ok then return outcome(ok, handle) end
  opened = opened + 1
  handles[opened] = handle
  return true, opened
end

function M.close(number)
  local handle = handles[number]
  handles[number] = nil
  if not M.has_callback "close" then return true end
  return outcome(pcall(G["close"], handle))
end

-- Calls `extents`, and keeps the list for `extent`.
function M.extents(number, ...)
  local ok, list = pcall(G["extents"], handles[number], ...)
  extents = type(list) == "table" and list or {}
  return outcome(ok, list)
end

function M.extent(index)
  local one = extents[index]
  if one and type(one) ~= "table" then return true end
  if one then return true, one[1] or one.length, one[2] or one.flags, one.hole, one.zero end
end

return M
