-- The side of a replicated log that faces its user, which Raft, PBFT and HotStuff share: `submit`
-- and the calls of `apply`. It sends no message.
local benc, events = require "splay.benc", require "splay.events"
local layer, nodes = require "splay.layer", require "splay.nodes"

local M = {}

local MAX_BYTES = 6000 -- of a command or a result; a PBFT view change carries hundreds of them
local MAX_DEPTH = 20 -- leaves room for the messages around a value

-- The log shares no table with its user, so that later changes do not reach it.
local function copy(value, depth)
  if type(value) ~= "table" then return value end
  if depth == MAX_DEPTH then error("tables nested deeper than " .. MAX_DEPTH .. " levels", 0) end
  local result = {}
  for key, field in pairs(value) do
    if type(key) == "table" then error("a table as a key", 0) end
    result[key] = copy(field, depth + 1)
  end
  return result
end

local function checked_copy(value)
  local result = copy(value, 0)
  local bytes = #benc.encode(result)
  if bytes > MAX_BYTES then error(("%d bytes, more than %d"):format(bytes, MAX_BYTES), 0) end
  return result
end

function M.is_too_long(command) return #benc.encode(command) > MAX_BYTES end

-- The positions of the `members`, or else of the group `replicas`, or else of the first nodes.
local function find_replicas(log, ignores_group)
  local positions = {}
  if log._splay_members then
    for i, node in ipairs(log:members()) do
      positions[i] = node.position or nodes.find(job.nodes --[[@as splay.Node[] ]], node)
    end
    return positions
  end
  local has_group, members = pcall(require("splay.groups").positions, "replicas")
  if has_group and members[1] and not ignores_group then return members end
  for i = 1, math.min(log.p.replicas, job.total or #job.nodes) do positions[i] = i end
  if job.position <= #positions and nodes.population() < #positions then
    log:warn(("not all of the %d replicas are running; set `members`"):format(#positions))
  end
  return positions
end

-- Checks the common settings. Sets `is_replica` and `has_snapshots` of the layer, and returns the
-- positions of the replicas.
function M.configure(log, is_demo)
  local p = log.p
  local function refuse(reason)
    log:stop()
    error(log.name .. ": " .. reason, 0)
  end
  if p.replicas < 1 or p.replicas % 1 ~= 0 then refuse "`replicas` must be a positive integer" end
  log.has_snapshots = p.snapshot ~= layer.ignore
  if log.has_snapshots ~= (p.restore ~= layer.ignore) then
    refuse "set both `snapshot` and `restore`, or neither"
  end
  local replicas = find_replicas(log, is_demo)
  log:assume_no_nat(replicas)
  p.replicas, log.is_replica = #replicas, false
  for _, position in ipairs(replicas) do
    if position == job.position then log.is_replica = true end
  end
  return replicas
end

local function list_of(replicas)
  for i, position in ipairs(replicas) do
    if position ~= replicas[1] + i - 1 then return table.concat(replicas, ",") end
  end
  return replicas[1] .. "-" .. replicas[#replicas]
end

--- Tells hunts how many of the replicas the log can do without.
---@param replicas integer[] positions
---@param share "minority"|"third"
function M.declare_quorum(replicas, share)
  require("splay.check").tolerates(share .. ":" .. list_of(replicas))
end

-- Tells hunts that a replica must never start again with an empty memory.
function M.assume_lasting_replicas(replicas, reason)
  local list = list_of(replicas)
  require("splay.check").assume_no(("crash:%s restart:%s join:%s"):format(list, list, list), reason)
end

-- Another thread reports the error, so that the protocol continues. The outcome lacks its text,
-- which can differ between replicas.
local function failure(log, text, problem)
  events.thread(function() error(("%s: %s: %s"):format(log.name, text, tostring(problem)), 0) end)
  return { failed = true }
end

-- Applies a command. Returns its outcome: a number or string that is the result, or a table with
-- `result` or `failed`.
function M.apply(log, command)
  if log.is_stopped then return { failed = true } end
  local ok, result = pcall(log.p.apply, copy(command, 0))
  if not ok then return failure(log, "error in `apply`", result) end
  if type(result) == "number" then return result end
  ok, result = pcall(checked_copy, result)
  if not ok then return failure(log, "bad result of `apply`", result) end
  return type(result) == "string" and result or { result = result }
end

local function results_of(outcome)
  if type(outcome) ~= "table" then return true, outcome end
  if outcome.failed then return nil, "apply failed" end
  return true, outcome.result
end

-- Gives the layer its function `submit`. `send(session, command, call)` waits and returns the
-- outcome, or nil after `call.is_over`. A session has one command at a time, so concurrent calls
-- get different ones. Its `sequence` counts its commands, and `send` may add fields.
function M.add_submit(log, send)
  local idle_sessions, calls, call_count = {}, {}, 0

  local function run(call, command)
    local session = table.remove(idle_sessions) or { sequence = 0 }
    session.sequence = session.sequence + 1
    call.outcome = send(session, command, call)
    idle_sessions[#idle_sessions + 1] = session
    events.fire(call)
  end

  --- Appends a command to the log, and waits for the result of `apply`.
  ---@async
  ---@param command any plain data of at most 6,000 bytes
  ---@param timeout number? seconds, by default no limit
  ---@return true? ok
  ---@return any result or the reason: "timeout", "stopped" or "apply failed"
  function log:submit(command, timeout)
    if self ~= log then error("call `submit` with a colon", 2) end
    if command == nil then error("bad argument #1 to 'submit' (command expected, got nil)", 2) end
    local is_plain, copied = pcall(checked_copy, command)
    if not is_plain then error("bad argument #1 to 'submit' (" .. copied .. ")", 2) end
    if timeout ~= nil and not (type(timeout) == "number" and timeout >= 0) then
      error("bad argument #2 to 'submit' (seconds expected)", 2)
    end
    if log.is_stopped then return nil, "stopped" end
    call_count = call_count + 1
    local call, number = {}, call_count
    calls[number] = call
    log:thread(function() run(call, copied) end)
    events.wait(call, timeout)
    calls[number], call.is_over = nil, true
    if call.outcome then return results_of(call.outcome) end
    return nil, log.is_stopped and "stopped" or "timeout"
  end

  log:on_stop(function()
    for _, call in pairs(calls) do
      call.is_over = true
      events.fire(call)
    end
  end)
end

return M
