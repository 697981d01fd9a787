--- Evaluates the checks of `splay.check` that look at all nodes. The runtime calls `judge` for one
--- of the instances that have declared a condition, even after that instance has ended.
local core = require "splay.check_core"
local states = require "splay.check_states_core"
local identity_table = require("splay.base_core").identity_table
local now = require("splay.misc_core").now

local M = {}

---@type (fun(): any)[]
local exposers = {}

---@param fn (fun(): any)? nil removes all functions
function M.expose(fn)
  for i = #exposers, 1, -1 do
    if fn == nil or exposers[i] == fn then table.remove(exposers, i) end
  end
  exposers[#exposers + 1] = fn
end

-- Returns the fields of two states together, or nil and the reason why they don't fit.
---@param earlier any
---@param later any
---@return table? state
---@return string? conflict
local function merge(earlier, later)
  if type(earlier) ~= "table" or type(later) ~= "table" then
    return nil, "one of them doesn't return a table"
  end
  local state = {}
  for key, value in pairs(later) do state[key] = value end
  for key, value in pairs(earlier) do
    if state[key] ~= nil and state[key] ~= value then
      return nil, ("both return the field `%s`"):format(tostring(key))
    end
    state[key] = value
  end
  return state
end

-- Whether a table keeps its contents elsewhere, so that checks would see it as empty.
---@param value any
---@return boolean
local function has_proxy(value)
  if type(value) ~= "table" then return false end
  local metatable = getmetatable(value)
  if type(metatable) == "table" and metatable.__newindex and next(value) == nil then return true end
  for _, field in next, value do
    if has_proxy(field) then return true end
  end
  return false
end

local is_first_state = true

-- Returns true once the runtime has the state, "" for nil, and nothing if none is exposed.
---@return (true|string)?
function M.encoded_state()
  if not exposers[1] then return nil end
  local state = exposers[#exposers]()
  for i = #exposers - 1, 1, -1 do
    local earlier = exposers[i]()
    if state == nil then
      state = earlier
    elseif earlier ~= nil then
      local merged, conflict = merge(earlier, state)
      if merged then
        state = merged
      else
        table.remove(exposers, i)
        core.warn("hidden state",
          "a later check.expose hides an earlier one from all checks, because " .. conflict)
      end
    end
  end
  if state == nil then return "" end
  local problem = states.encode(state)
  if not problem and is_first_state and has_proxy(state) then
    core.warn("proxy state",
      "check.expose returns an empty table with a metatable; checks see only plain data")
  end
  is_first_state = false
  if not problem then return true end
  error("the function given to check.expose must return plain data: " .. problem, 0)
end

---@param node table
---@return string group empty for a node that is in none
local function group_of(node)
  if not (job and job.env and job.env.SPLAY_GROUPS) then return "" end
  return require("splay.groups").of(node.position) or ""
end

-- Counts the nodes that seem to be replicas, but expose no state. A node is taken for a client if
-- it records operations, or if nobody in its group exposes a state.
---@param nodes table[]
---@return integer
local function count_absent(nodes)
  local has_replicas, absent = {}, 0
  for _, node in ipairs(nodes) do
    if node.exposes then has_replicas[group_of(node)] = true end
  end
  for _, node in ipairs(nodes) do
    local is_replica = has_replicas[group_of(node)] or not next(has_replicas)
    if is_replica and not node.exposes and not states.is_client(node.position) then
      absent = absent + 1
    end
  end
  return absent
end

-- Counting the nodes costs as much as a simple condition. While a global invariant sees all of them
-- and their number stays the same, it only recounts them this often, in seconds.
local RECOUNT_INTERVAL = 0.5
local full_counts = {} ---@type table<string, { nodes: integer, at: number }?>

-- Reports how many of the live nodes a condition is about to see. This has to come first, because
-- the condition may change its arguments.
---@param kind "global"|"converges"
---@param name string
---@param nodes table[] all live nodes
---@param members table[] the nodes that the condition gets
---@param updates integer?
local function report_coverage(kind, name, nodes, members, updates)
  if not nodes[1] then return end
  local last = kind == "global" and full_counts[name]
  if last and last.nodes == #nodes and now() < last.at + RECOUNT_INTERVAL then return end
  local compared = 0
  for i = 1, #members do
    if members[i].exposes then compared = compared + 1 end
  end
  if kind == "global" then
    full_counts[name] = compared == #nodes and { nodes = compared, at = now() } or nil
  end
  local lacks_most = 2 * compared < #nodes and count_absent(nodes) > compared
  states.compared(kind, name, compared, #nodes, lacks_most, updates)
end

-- Returns true if its check holds for the states that it was given, and is due.
---@alias splay.check.evaluator fun(name: string, nodes: table[], may_fail: boolean): boolean?

-- By the condition of a convergence check.
---@type table<function, splay.check.evaluator>
local judges = identity_table()
local violated = {} ---@type table<string, true>

---@param name string
---@param condition fun(nodes: table[]): any, any?
---@param nodes table[]
---@param may_fail boolean an error of the condition is no violation
---@return boolean? has_converged
local function judge(name, condition, nodes, may_fail)
  if judges[condition] then return judges[condition](name, nodes, may_fail) end
  if violated[name] then return end
  report_coverage("global", name, nodes, nodes)
  local ok, held, reason = pcall(condition, nodes)
  if ok and held then return core.exercised("global", name) end
  if not ok and may_fail then return nodes[1] and core.lacked_node(name) end
  if not ok then reason = held end
  violated[name] = true
  core.violated("global", name, reason == nil and "does not hold" or tostring(reason))
end

---@param name string
---@param condition fun(nodes: table[]): any, any?
function M.watch(name, condition) core.look(judge, name, condition) end

-- Splits the nodes into those of the core and the others.
---@param nodes table[]
---@param needs_state boolean leave out the instances that don't expose a state
---@return table[] members
---@return table[] outsiders
local function split(nodes, needs_state)
  local members, outsiders = {}, {}
  for _, node in ipairs(nodes) do
    if node.exposes or not needs_state then
      local list = core.is_in_core(node.position) and members or outsiders
      list[#list + 1] = node
    end
  end
  return members, outsiders
end

local has_had_state = {} ---@type table<string, true> by group
local is_noted = {} ---@type table<integer|string, true> positions with a state, and warnings

---@param nodes table[]
local function note_groups(nodes)
  if not (job and job.env and job.env.SPLAY_GROUPS) then return end
  for _, node in ipairs(nodes) do
    if not is_noted[node.position] and node.state ~= nil then
      is_noted[node.position], has_had_state[group_of(node)] = true, true
    end
  end
end

-- Leaves out the groups in which no member has ever had a state. They could also be replicas that
-- nobody has informed, so the run says so.
---@param name string
---@param nodes table[]
---@return table[]
local function without_clients(name, nodes)
  if not next(has_had_state) then return nodes end
  local kept = {}
  for _, node in ipairs(nodes) do
    local group = node.state == nil and group_of(node)
    if not group or has_had_state[group] then
      kept[#kept + 1] = node
    elseif not is_noted[name .. group] then
      is_noted[name .. group] = true
      core.warn("stateless group", ("`%s` leaves out %s, where no node has ever had a state; "
        .. "if that's intended, don't call check.expose there"):format(name,
        group == "" and "the nodes outside all groups" or "the group `" .. group .. "`"))
    end
  end
  return kept
end

-- Whether this instance is a replica that permanent faults may cut off with its updates.
---@return boolean
function M.is_outside_core() return exposers[1] ~= nil and not core.is_in_core() end

-- Reports what a convergence check has found. A hunt can excuse a violation, so each is reported.
-- The last arguments are the path to the wrong value, the nodes that have it, and a set's element.
---@param name string
---@param within number?
---@param has_enough_nodes boolean a single node that agrees with itself proves nothing
---@param held any
---@param reason any
---@param ... string|integer|table
local function report(name, within, has_enough_nodes, held, reason, ...)
  if held and not has_enough_nodes then return core.is_vacuous(name, false) end
  if held then return core.exercised("converges", name) end
  reason = reason == nil and "does not hold" or tostring(reason)
  core.violated("converges", name, reason, within, ...)
end

-- A replica that hangs in its recovery would otherwise drop out of the comparison. Returns whether
-- there is one.
---@param name string
---@param within number
---@param nodes table[]
---@return boolean
local function report_stuck_replica(name, within, nodes)
  for _, node in ipairs(nodes) do
    local seconds = not node.exposes and states.recovers_for(node.position)
    if seconds and seconds >= within and core.is_in_core(node.position) then
      local reason = "node %d hasn't exposed a state since it restarted"
      report(name, within, true, false, reason:format(node.position), "", node.position)
      return true
    end
  end
  return false
end

local announced = identity_table() ---@type table<function, number>

---@param name string
---@param within number
---@param condition function the runtime evaluates equal ones only once
---@param evaluate splay.check.evaluator
---@param kind "goal"|"agreement"|"updates"
---@param field string? the only part of the states that it reads
local function start(name, within, condition, evaluate, kind, field)
  core.converge_within(name, within)
  if not judges[condition] then
    judges[condition] = evaluate
    core.look(judge, name, condition, kind, field)
  end
  if announced[condition] ~= within then core.awaits(within) end
  announced[condition] = within
end

-- Programs pass a new closure with each call. By name and code: one condition, which calls the
-- latest closure.
---@type table<string, { condition: function, replace: fun(goal: function) }>
local goals = {}

---@param name string
---@param goal function
---@return function condition
local function condition_for(name, goal)
  local key = core.code_of(goal) .. name
  if goals[key] then goals[key].replace(goal) end
  goals[key] = goals[key] or {
    condition = function(members, outsiders) return goal(members, outsiders) end,
    replace = function(new) goal = new end,
  }
  return goals[key].condition
end

-- The runtime hashes everything that a condition reads after each step, so it gets small stand-ins
-- for the built-in conditions.
local stand_ins = {} ---@type table<string, function>

---@param name string
---@param within number
---@param goal string|function|nil
function M.converge(name, within, goal)
  if type(goal) == "function" then
    local condition = condition_for(name, goal)
    return start(name, within, condition, function(_, nodes, may_fail)
      local allowed = core.allowed_time(name)
      if not allowed or not nodes[1] then return end
      local members, outsiders = split(nodes, false)
      report_coverage("converges", name, nodes, members)
      local ok, held, reason = pcall(condition, members, outsiders)
      if ok then return report(name, allowed, #members > 1, held, reason) end
      if may_fail then return core.lacked_node(name) end
      report(name, allowed, true, false, held)
    end, "goal")
  end
  local key = table.concat({ name, "agreement", goal or nil }, "\0")
  stand_ins[key] = stand_ins[key] or function() return key end
  local agree = require("splay.check.agreement").agree
  -- Before the deadline, `nodes` only lists the nodes that have just got their first state.
  start(name, within, stand_ins[key], function(_, nodes)
    note_groups(nodes)
    local allowed = core.allowed_time(name)
    if not allowed or not nodes[1] or report_stuck_replica(name, allowed, nodes) then return end
    local members = without_clients(name, (split(nodes, true)))
    report_coverage("converges", name, nodes, members)
    local held, reason, path, one, other = agree(members, goal)
    report(name, allowed, #members > 1, held, reason, path, one, other)
    return held
  end, "agreement", goal)
end

---@param name string
---@param within number
---@param sort "set"|"counter"
---@param field string?
function M.track(name, within, sort, field)
  local key = table.concat({ name, sort, field or nil }, "\0")
  stand_ins[key] = stand_ins[key] or function() return key end
  local condition, ledger = require("splay.check.updates").condition(sort, field)
  local first_replica, is_replicated
  -- Before the deadline, `nodes` only lists the nodes that have changed, with their new elements.
  start(name, within, stand_ins[key], function(_, nodes)
    while ledger:add(core.update(name, ledger.steps + 1)) do end
    note_groups(nodes)
    for _, node in ipairs(nodes) do
      if node.state ~= nil then
        first_replica = first_replica or node.position
        is_replicated = is_replicated or node.position ~= first_replica
      end
    end
    local held, reason, path, node, element = condition(ledger, nodes, false)
    if not held then return report(name, nil, true, false, reason, path, node, element) end
    local allowed = core.allowed_time(name)
    if not allowed or not nodes[1] or report_stuck_replica(name, allowed, nodes) then return end
    local members = without_clients(name, (split(nodes, true)))
    report_coverage("converges", name, nodes, members, ledger.successes)
    held, reason, path, node, element = condition(ledger, members, true)
    -- Without an acknowledged update, there was nothing to lose.
    if held and ledger.successes == 0 then
      core.is_vacuous(name, true)
      return true
    end
    -- One server is enough, but the last survivor of several replicas doesn't show that they agree.
    report(name, allowed, #members >= (is_replicated and 2 or 1), held, reason, path, node, element)
    return held
  end, "updates", field)
end

return M
