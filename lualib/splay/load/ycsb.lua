--- The requests of `load.ycsb`: it draws an operation and a key, calls the user's store, and
--- records the history.
---
--- B. Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", SoCC 2010.

local keys_of = require("splay.load.keys").new

local M = {}

local OPERATIONS = { "read", "update", "insert", "scan", "read_modify_write" }
local WORKLOADS = {
  a = { read = 0.5, update = 0.5 },
  b = { read = 0.95, update = 0.05 },
  c = { read = 1 },
  d = { read = 0.95, insert = 0.05 },
  e = { scan = 0.95, insert = 0.05 },
  f = { read = 0.5, read_modify_write = 0.5 },
}
-- The store's functions that each operation calls.
local NEEDS = {
  read = { "read" }, update = { "update" }, insert = { "insert" }, scan = { "scan" },
  read_modify_write = { "read", "update" },
}
local MAX_SCAN_LENGTH = 100
local has_succeeded = require("splay.load.settings").has_succeeded

local FIELD_BYTES = 100 -- an update of YCSB writes one field
local PADDING = "_"

---@param mix table<any, any> proportions by operation
---@param store table<string, function>
---@return string? problem
local function check_mix(mix, store)
  local sum = 0
  for name, share in pairs(mix) do
    if not NEEDS[name] then
      local text = "`workload` has no operation `%s`; there are: %s"
      return text:format(tostring(name), table.concat(OPERATIONS, ", "))
    elseif type(share) ~= "number" or share < 0 then
      return ("`workload.%s` must be a fraction from 0 to 1"):format(name)
    end
    sum = sum + share
  end
  if sum ~= sum or math.abs(sum - 1) > 1e-6 then
    return ("the proportions in `workload` add up to %g instead of 1"):format(sum)
  end
  for _, name in ipairs(OPERATIONS) do
    for _, needed in ipairs((mix[name] or 0) > 0 and NEEDS[name] or {}) do
      if not store[needed] then return ("this workload needs a function `%s`"):format(needed) end
    end
  end
end

---@param mix table<string, number>
---@return string operation
local function draw_operation(mix)
  local left, chosen = math.random(), OPERATIONS[1]
  for _, name in ipairs(OPERATIONS) do
    if (mix[name] or 0) > 0 and left >= 0 then chosen, left = name, left - mix[name] end
  end
  return chosen
end

-- Takes the results of `read` or `scan`, such as those of `rpc.call` or `log:submit`.
---@param first any
---@param second any
---@return boolean has_succeeded
---@return any value
local function outcome_of(first, second)
  if first == true then return true, second end
  return first ~= false and (first ~= nil or second == nil), first
end

-- Returns the store's operations, which write unique values and return whether they succeeded.
---@param settings splay.load.ycsb
---@param store table<string, function>
---@return fun(key: integer, client: integer): boolean read
---@return fun(write: function, key: integer, client: integer): boolean write
local function new_accesses(settings, store)
  local bytes = settings.value_bytes or FIELD_BYTES
  -- Other instances, other workloads and this node's earlier lives all have other names.
  local name = ("%d:%x:"):format(job and job.position or 1, math.random(2 ^ 30))
  local history = settings.history
    and require("splay.check").history(settings.history, "map", { level = settings.level })
  local sessions, writes = {}, 0

  ---@param client integer
  ---@param ... any the operation and its arguments
  ---@return splay.check.operation?
  local function invoke(client, ...)
    if not history then return nil end
    sessions[client] = sessions[client] or history:session(name .. client)
    return sessions[client]:invoke(...)
  end

  ---@param label string
  ---@return string
  local function padded(label) return label .. PADDING:rep(bytes - #label) end

  -- The history has a value's label, unless the store has damaged the padding.
  ---@param value any
  ---@return any
  local function label_of(value)
    if value ~= nil and type(value) ~= "string" then
      error(("`read` must return the string that was written, not a %s"):format(type(value)), 0)
    end
    local label = value and value:match "^[%x:]*"
    if label and value ~= padded(label) then return ("%s (%d bytes)"):format(value, #value) end
    return label
  end

  ---@param key integer
  ---@param client integer
  ---@return boolean
  local function read(key, client)
    local operation = invoke(client, "get", key)
    local ok, value = outcome_of(store.read(key, client))
    if operation and ok then operation:ok(label_of(value)) end
    if operation and not ok then operation:fail() end
    return ok
  end

  ---@param put function
  ---@param key integer
  ---@param client integer
  ---@return boolean
  local function write(put, key, client)
    writes = writes + 1
    local label = name .. writes
    local operation = invoke(client, "put", key, label)
    local setting = put == store.update and "update" or "insert"
    local ok = has_succeeded(setting, put(key, padded(label), client))
    if operation and ok then operation:ok() end
    if operation and not ok then operation:info() end -- it may still take effect
    return ok
  end

  return read, write
end

--- Returns functions that choose and make a request, or nil and what is wrong with the settings.
---@param settings splay.load.ycsb
---@return { choose: (fun(): string), send: (fun(operation: string, client: integer): boolean) }?
---@return string? problem
function M.new(settings)
  local letter = type(settings.workload) == "string" and tostring(settings.workload):lower()
  local mix = WORKLOADS[letter] or settings.workload --[[@as table]]
  local store = {
    read = settings.read, update = settings.update, insert = settings.insert or settings.update,
    scan = settings.scan,
  }
  local problem = check_mix(mix, store)
  if problem then return nil, problem end
  if settings.level and not settings.history then return nil, "`level` needs a `history`" end
  local key_settings = require("splay.misc").merge(settings.keys, { scatter = true })
  local keys, key_problem = keys_of(key_settings, letter == "d" and "latest" or "zipfian")
  if not keys then return nil, "`keys`: " .. key_problem end
  local read, write = new_accesses(settings, store)
  local run = {} ---@type table<string, fun(client: integer): boolean>

  function run.read(client) return read(keys.draw(), client) end
  function run.update(client) return write(store.update, keys.draw(), client) end

  function run.insert(client)
    local key = keys.new()
    local ok = write(store.insert, key, client)
    if ok then keys.add(key) end
    return ok
  end

  function run.scan(client)
    return (outcome_of(store.scan(keys.draw(), math.random(MAX_SCAN_LENGTH), client)))
  end

  function run.read_modify_write(client)
    local key = keys.draw()
    return read(key, client) and write(store.update, key, client)
  end

  return {
    choose = function() return draw_operation(mix) end,
    send = function(operation, client) return run[operation](client) end,
  }
end

return M
