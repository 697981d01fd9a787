--- Checks properties while a program runs. The first violation ends the run with exit status 1.
--- A job of `splay submit` goes on, and the instance counts as failed when it ends. Each call adds
--- a check, also if an earlier one has the same name.
---
--- All engines check `always`, `eventually` and `unreachable`. `global` and `converges` need a
--- simulation. A testbed doesn't check `history` either.
---
--- ```lua
--- local holding = 0
--- check.always("one holds the lock", function() return holding <= 1, holding .. " hold it" end)
--- check.eventually("somebody got it", function() return holding == 0 end, 10)
--- ```
---
--- Since: 0.1
local core = require "splay.check_core"
local benc = require "splay.benc"

local M = {}

local now = require("splay.misc_core").now
local always, eventually, over = {}, {}, {}
local expose
local histories, declared = {}, {}

-- Reports a name once. A hunt can excuse a missed deadline, so a later one is reported again.
local function violate(name, reason, within, global)
  if not within then
    if over[name] then return end
    over[name] = true
  end
  core.violated(name, reason == nil and "does not hold" or tostring(reason), within, global)
end

-- Returns true, or false and a reason. An error of the condition is the reason.
local function holds(fn, ...)
  local ok, held, reason = pcall(fn, ...)
  if not ok then return false, held end
  return held, reason
end

-- Evaluates the conditions in the order of their declarations, and keeps those that are undecided.
local function keep_undecided(conditions, is_decided)
  local kept = 0
  for _, condition in ipairs(conditions) do
    if not is_decided(condition, holds(condition.fn)) then
      kept = kept + 1
      conditions[kept] = condition
    end
  end
  for i = #conditions, kept + 1, -1 do conditions[i] = nil end
end

local function is_broken(condition, held, reason)
  if not held then violate(condition.name, reason) end
  return not held
end

-- An instance that works or is paused at the deadline comes to rest only after it.
local function is_met_or_late(wait, held, reason)
  if not held and now() < wait.deadline then return false end
  core.decided(wait.name)
  if held and now() <= wait.latest then return true end
  violate(wait.name, not held and reason or ("not within %g s"):format(wait.within), wait.within)
  return true
end

local function evaluate()
  if always[1] then keep_undecided(always, is_broken) end
  if eventually[1] then keep_undecided(eventually, is_met_or_late) end
end

local function show() return expose and benc.encode(expose()) or nil end

local installed = false
local function install()
  if installed then return end
  installed = true
  core.install(evaluate, show)
end

local function named(name, fn, which)
  if type(name) ~= "string" then
    error("bad argument #1 to '" .. which .. "' (a name expected)", 3)
  end
  if type(fn) ~= "function" then
    error("bad argument #2 to '" .. which .. "' (a function expected)", 3)
  end
end

--- Checks a condition each time that this instance comes to rest, that is, when all its threads
--- wait. The condition itself must not wait.
---
--- ```lua
--- local leader, term = nil, 3
--- check.always("a leader has a term", function() return not leader or term > 0 end)
--- ```
---
--- Errors: raises an error if the name is no string or the condition is no function.
---@param name string name of the property, reported if it does not hold
---@param condition fun(): any, any? returns whether it holds, and optionally a reason if not
function M.always(name, condition)
  named(name, condition, "always")
  install()
  core.has_invariant()
  always[#always + 1] = { name = name, fn = condition }
end

--- Requires that a condition becomes true at least once within a given time. It is evaluated when
--- the instance comes to rest, at most 50 ms after that time. The summary says if a run ends before
--- any condition of this name has become true or missed its deadline.
---
--- ```lua
--- local joined = false
--- check.eventually("joined", function() return joined end, 30)
--- joined = true
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
---@param name string name of the property, reported if it does not hold in time
---@param condition fun(): any, any? returns whether it holds, and optionally a reason if not
---@param within number seconds from now
function M.eventually(name, condition, within)
  named(name, condition, "eventually")
  if type(within) ~= "number" then
    error("bad argument #3 to 'eventually' (seconds expected)", 2)
  end
  install()
  core.awaits(within, name)
  local wait = { name = name, fn = condition, within = within }
  wait.deadline, wait.latest = core.wake(within)
  table.insert(eventually, wait)
end

--- Reports a violation. Call it at a point that the program must never reach.
---
--- ```lua
--- local votes = { 1, 2, 3 }
--- if #votes > 5 then check.unreachable("more votes than nodes", #votes) end
--- ```
---
--- Errors: none.
---@param name string name of the property, reported with the violation
---@param reason any? details for the report
function M.unreachable(name, reason) violate(name, reason == nil and "was reached" or reason) end

--- Requires that at least one instance reaches a point in the program. Call the returned function
--- at that point. If no instance calls it during the run, the run violates the property. On a
--- testbed, only `splay run --on` and `splay submit --runs` check it.
---
--- ```lua
--- local repaired = check.reachable("a successor was replaced")
--- repaired()
--- ```
---
--- Errors: none.
---@param name string name of the property, reported if no instance reaches the point
---@return fun() mark
function M.reachable(name)
  if not declared[name] then
    declared[name] = true
    core.declare(name)
  end
  local marked = false
  return function()
    if marked then return end
    marked = true
    core.reached(name)
  end
end

--- Declares faults that the protocol does not tolerate. `splay hunt` leaves them out and prints the
--- reason, unless `--kinds` is given. Call it when the program starts. Other commands ignore it.
---
--- ```lua
--- check.assume_no("crash restart", "replicas keep their data in memory")
--- check.assume_no("pause:1", "the first node has to renew the lease")
--- ```
---
--- Errors: raises an error if the kinds or the reason are missing. A hunt refuses an unknown kind.
--- Since: 0.3
---@param faults string kinds of `--kinds`, separated by spaces; `KIND:LIST` concerns only these
--- instances, as in `--spare`
---@param reason string why the protocol cannot survive them
function M.assume_no(faults, reason)
  if type(faults) ~= "string" or not faults:find("%S") or type(reason) ~= "string" then
    error("bad argument to 'assume_no' (kinds of faults and a reason expected)", 2)
  end
  core.assumes(faults, reason)
end

--- Publishes the state of this instance for conditions over all instances (`check.global`).
---
--- `check.expose(function() return { term = 3, leader = true } end)`
---
--- Errors: none.
---@param fn fun(): any returns plain data: tables, strings, numbers, booleans
function M.expose(fn)
  install()
  expose = fn
end

local converging = {} -- by the conditions of `converges`: their seconds
local agreed = {} -- by their names: whether the nodes had to agree at the last look, and did

local function set_agreed(name, has_agreed)
  if agreed[name] == has_agreed then return end
  agreed[name] = has_agreed
  if has_agreed then core.decided(name) else core.pending(name) end
end

-- A hunt can excuse a disagreement, so each is reported.
local function judge_agreement(name, condition, nodes)
  if not core.must_agree(name) then return set_agreed(name, false) end
  local compared = {}
  for _, node in ipairs(nodes) do
    if node.state ~= nil and core.is_in_core(node.position) then compared[#compared + 1] = node end
  end
  local held, reason = holds(condition, compared)
  set_agreed(name, held)
  if not held then violate(name, reason, converging[condition], true) end
end

-- `is_past`: another instance has judged these states, and the condition only gets to know them.
local function judge(name, condition, nodes, is_past)
  if converging[condition] then return is_past or judge_agreement(name, condition, nodes) end
  if over[name] then return end
  local held, reason = holds(condition, nodes)
  if not held and not is_past then violate(name, reason, nil, true) end
end

--- Checks a condition over all live instances at the same instant: whenever a state that an
--- instance exposes has changed, and once per second of virtual time. The function given to
--- `check.expose` runs each time that its instance has run, so it should be short. Only a
--- simulation checks the condition, because real machines have no common instant. Other engines
--- ignore it.
---
--- If several instances declare a condition, and the variables that it uses are equal in all of
--- them, only one evaluates it. A condition may remember what it has seen, such as the leader of
--- each term. When its instance ends, another one takes over, and its condition first gets all the
--- earlier states. Do not read such variables elsewhere, because they stay empty in most instances.
---
--- ```lua
--- check.expose(function() return { leader = false } end)
--- check.global("one leader", function(nodes)
---   local leaders = 0
---   for _, node in ipairs(nodes) do
---     if node.state and node.state.leader then leaders = leaders + 1 end
---   end
---   return leaders <= 1, leaders .. " leaders"
--- end)
--- ```
---
--- Errors: none.
---@param name string name of the property, reported if it does not hold
---@param condition fun(nodes: table[]): any, any? gets an array of tables with `position` and
--- `state`, the data that the instance exposes
---@return boolean asked true in a simulation, else false
function M.global(name, condition)
  named(name, condition, "global")
  if not core.simulated() then return false end
  install()
  core.has_invariant()
  core.look(judge, name, condition)
  return true
end

--- Requires that all live instances expose equal states after a time, and from then on. This is the
--- promise of gossip protocols and of CRDTs. Tables are equal if their contents are, and NaN equals
--- NaN. Instances that expose nothing, such as clients, are left out.
---
--- The time counts from the last call with this name in any instance. So call it at the start, and
--- again with each update. If the run ends within the time of the last call, its updates are not
--- checked, and the command says so.
---
--- In a hunt, the time also counts from the end of the last fault. As with `check.global`, only a
--- simulation checks it, and at least once a second. Other engines warn that they do not.
---
--- ```lua
--- local items, rounds = {}, 0
--- check.expose(function() return { items = items, rounds = rounds } end)
--- check.converges("all have the same items", 10, "items")
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
--- Since: 0.4
---@param name string name of the property, reported with two nodes and a value in which they differ
---@param within number seconds from now
---@param field string? the field of the exposed state that is compared, which must not stay nil; by
--- default the whole state
---@return boolean asked true in a simulation, else false
function M.converges(name, within, field)
  if type(name) ~= "string" or type(within) ~= "number" or type(field or "") ~= "string" then
    error("bad argument to 'converges' (a name, seconds and perhaps a field's name expected)", 2)
  end
  core.agree_within(name, within)
  if not core.simulated() then return false end
  local condition = require "splay.check_agreement"(name, field)
  install()
  if not converging[condition] then core.look(judge, name, condition) end
  if converging[condition] ~= within then core.awaits(within, name) end
  converging[condition] = math.max(within, converging[condition] or 0)
  return true
end

---@class splay.check.operation
local Operation = {}
Operation.__index = Operation

---@class splay.check.history
local History = {}
History.__index = History

--- Records operations on one shared object. All instances add to the history of the same name. At
--- the end of the run the history must be linearizable. In other words, one order of the operations
--- must explain all results. In that order, each operation takes effect between its call and its
--- answer.
---
--- | model | operations |
--- |---|---|
--- | register | `read()`, `write(value)`, `cas(old, new)` |
--- | map | `get(key)`, `put(key, value)`, `delete(key)`, `cas(key, old, new)` |
--- | set | `add(value)`, `remove(value)`, `contains(value)`, `read()` |
--- | queue | `enqueue(value)`, `dequeue()` |
--- | append | `txn(step, ...)`: steps `{"append", key, value}` and `{"read", key}` |
--- | registers | `txn(step, ...)`: steps `{"write", key, value}` and `{"read", key}` |
---
--- The last two are for transactions over several keys. One serial order must explain them, in
--- which a transaction comes after those that had ended before it began. `ok` gets the steps again,
--- with the result of each read as third element: the whole list, or the value. The report names
--- the anomaly as Elle does, such as `G-single, a read skew`.
---
--- Values are compared exactly, without any rounding. A number equals its text, because many
--- stores return texts. Let the values that are written to an object or key differ: then the check
--- is fast, also for long histories. Otherwise it searches all orders, for a second or for
--- `--check-time`. A testbed does not check histories, and warns.
---
--- ```lua
--- local h = check.history("store", "map")
--- local op = h:invoke("put", "color", "red")
--- op:ok()
--- h:invoke("get", "color"):ok("red")
--- local t = check.history("bank", "append")
--- local steps = { { "append", "a", 1 }, { "read", "b" } }
--- t:invoke("txn", unpack(steps)):ok({ "append", "a", 1 }, { "read", "b", {} })
--- ```
---
--- Errors: raises an error for an unknown model.
---@param name string
---@param model string "register", "map", "set", "queue", "append" or "registers"
---@return splay.check.history
function M.history(name, model)
  core.accepts(model)
  local history = histories[name]
  if not history then
    history = setmetatable({ name = name, model = model, count = 0 }, History)
    histories[name] = history
  end
  return history
end

--- Records the call of an operation. Call it before the program sends the request.
---
--- `check.history("h", "queue"):invoke("enqueue", 7):ok()`
---
--- Errors: raises an error for an operation that the model does not have.
---@param operation string
---@param ... any arguments of the operation
---@return splay.check.operation
function History:invoke(operation, ...)
  self.count = self.count + 1
  core.invoke(self.name, self.model, self.count, operation, ...)
  return setmetatable({ history = self, number = self.count, name = operation }, Operation)
end

local function ended(operation, how, ...)
  if operation.over then error("this operation has ended already", 3) end
  local history = operation.history
  core.ended(history.name, history.model, operation.number, operation.name, how, ...)
  operation.over = true
end

--- Records that the operation succeeded, with its results. The result is nil if there is no value.
--- It is a boolean for `cas` and `contains`. For `read` of a set it is an array of all elements.
---
--- `check.history("r", "register"):invoke("read"):ok(nil)`
---
--- Errors: raises an error if the operation has ended already, or if a result has another type.
---@param ... any
function Operation:ok(...) ended(self, "ok", ...) end

--- Records that the operation did not take effect and never will.
---
--- `check.history("r", "register"):invoke("write", 5):fail()`
---
--- Errors: raises an error if the operation has ended already.
function Operation:fail() ended(self, "fail") end

--- Records that the outcome is unknown, for example after a timeout. The operation may take effect
--- later, or never.
---
--- `check.history("r", "register"):invoke("write", 6):info()`
---
--- Errors: raises an error if the operation has ended already.
function Operation:info() ended(self, "info") end

--- Does the same as `operation:ok(...)`.
---
--- `local h = check.history("r", "register") h:ok(h:invoke("read"), nil)`
---
--- Errors: as `Operation:ok`.
---@param operation splay.check.operation
---@param ... any
function History:ok(operation, ...) ended(operation, "ok", ...) end

--- Does the same as `operation:fail()`.
---
--- `local h = check.history("r", "register") h:fail(h:invoke("write", 1))`
---
--- Errors: as `Operation:fail`.
---@param operation splay.check.operation
function History:fail(operation) ended(operation, "fail") end

--- Does the same as `operation:info()`.
---
--- `local h = check.history("r", "register") h:info(h:invoke("write", 1))`
---
--- Errors: as `Operation:info`.
---@param operation splay.check.operation
function History:info(operation) ended(operation, "info") end

return M
