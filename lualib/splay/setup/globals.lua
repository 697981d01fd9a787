--- Makes the globals that a set-up function sees. The function runs in whichever instance asks
--- first, and has to give the same results in any other. So it can't see which node that is, it
--- can't leave anything behind there, and `pairs` has an order that doesn't depend on the engine.

local base = require "splay.base_core"
local error, pairs, setmetatable, tostring, type = error, pairs, setmetatable, tostring, type
local sort = table.sort

local COMMON_FIELDS = " env list_type name ref total "

---@param one any
---@param other any
---@return boolean
local function is_before(one, other)
  local kind = type(one)
  if kind ~= type(other) then return kind < type(other) end
  if kind == "boolean" then return other and not one end
  -- The order of addresses differs between engines.
  if kind == "userdata" and one.position and other.position then
    return one.position < other.position
  end
  return one < other
end

---@param t table
---@return function
local function sorted_pairs(t)
  local keys, index = {}, 0
  for key in pairs(t) do
    if type(key) == "table" or type(key) == "function" then
      error(("in a set-up function, `pairs` can't order keys that are %ss"):format(type(key)), 2)
    end
    keys[#keys + 1] = key
  end
  sort(keys, is_before)
  return function()
    while index < #keys do
      index = index + 1
      local value = t[keys[index]]
      if value ~= nil then return keys[index], value end
    end
  end
end

local function field_of_job(_, name)
  if not COMMON_FIELDS:find(" " .. tostring(name) .. " ", 1, true) then
    error("a set-up function runs for all nodes, so it can't read job." .. tostring(name), 2)
  end
  return base.globals().job[name]
end

-- Libraries and functions are remembered, because loops use them.
local function global(globals, name)
  local value = base.globals()[name]
  if type(value) == "table" or type(value) == "function" then rawset(globals, name, value) end
  return value
end

local function refuse_global(_, name)
  local text = "a set-up function can't set `%s`, which only one node would see; return the value"
  error(text:format(tostring(name)), 2)
end

---@return table
return function()
  local job = setmetatable({}, { __index = field_of_job, __newindex = refuse_global })
  local globals = { job = job, pairs = sorted_pairs }
  return setmetatable(globals, { __index = global, __newindex = refuse_global })
end
