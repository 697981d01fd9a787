--- Checks properties while a program runs. The first violation stops the run with exit status 1. A
--- job started with `splay submit` keeps running instead, and the instance is marked as failed when
--- it finishes. Each call adds a new check, even if you reuse a name.
---
--- At the end of the run, SPLAY reports one of four outcomes for each check: held, violated, never
--- exercised, or not supported by this engine. `always`, `eventually`, `reachable`,
--- `unreachable` and `history` work on every engine. `global`, `converges`, `set` and `counter`
--- only work in a simulation.
---
--- ```lua
--- local holding = 0
--- check.always("one holds the lock", function() return holding <= 1, holding .. " hold it" end)
--- check.eventually("somebody got it", function() return holding == 0 end, 10)
--- ```
local core = require "splay.check_core"

local M = {}

local now = require("splay.misc_core").now
local always, eventually, over = {}, {}, {}
local met = {} -- the names of `eventually` that this instance has met at least once
local histories = {}
local global -- `splay.check.global`, once the program needs it

-- Reports a name once. A hunt can excuse a missed deadline, so a later one is reported again.
local function violate(kind, name, reason, within)
  if not within then
    if over[name] then return end
    over[name] = true
  end
  core.violated(kind, name, reason == nil and "does not hold" or tostring(reason), within)
end

-- Returns true, or false and a reason. An error of the condition is the reason.
local function holds(fn)
  local ok, held, reason = pcall(fn)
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
  if not held then
    violate("always", condition.name, reason)
  elseif not condition.is_exercised then
    condition.is_exercised = true
    core.exercised("always", condition.name)
  end
  return not held
end

-- An instance that works or is paused at the deadline comes to rest only after it.
local function is_met_or_late(wait, held, reason)
  if not held and now() < wait.deadline then return false end
  if held and now() <= wait.latest then
    core.met(wait.name, met[wait.name])
    met[wait.name] = true
  else
    reason = not held and reason or ("not within %g s"):format(wait.within)
    violate("eventually", wait.name, reason, wait.within)
  end
  return true
end

local function evaluate()
  if always[1] then keep_undecided(always, is_broken) end
  if eventually[1] then keep_undecided(eventually, is_met_or_late) end
end

-- A client may end with its last request unanswered, but one that never got anywhere hasn't passed.
-- An instance that is stopped may have been paused since before a deadline.
local function conclude(is_own_end)
  if is_own_end then keep_undecided(eventually, is_met_or_late) end
  local is_settled = {}
  for _, wait in ipairs(eventually) do
    if now() > wait.latest then
      is_met_or_late(wait, true)
    elseif not met[wait.name] and not is_settled[wait.name] then
      is_settled[wait.name] = true
      core.unmet(wait.name, is_own_end, wait.within, wait.deadline - now())
    end
  end
end

local function show() return global and global.encoded_state() end

local installed = false
local function install()
  if installed then return end
  installed = true
  core.install(evaluate, show, conclude)
end

local function globally()
  install()
  global = global or require "splay.check.global"
  return global
end

local function named(name, fn, which)
  if type(name) ~= "string" then
    error("bad argument #1 to '" .. which .. "' (a name expected)", 3)
  end
  if type(fn) ~= "function" then
    error("bad argument #2 to '" .. which .. "' (a function expected)", 3)
  end
end

--- Checks an invariant every time this instance becomes idle, that is, whenever all of its threads
--- are waiting. The condition itself must not wait.
---
--- ```lua
--- local leader, term = nil, 3
--- check.always("a leader has a term", function() return not leader or term > 0 end)
--- ```
---
--- Errors: raises an error if `name` isn't a string or `condition` isn't a function.
---@param name string the property's name, reported if it is violated
---@param condition fun(): any, any? returns whether the property holds and, optionally, why not
function M.always(name, condition)
  named(name, condition, "always")
  install()
  core.register("always", name)
  always[#always + 1] = { name = name, fn = condition }
end

--- Requires a condition to become true at least once before a deadline. The condition is evaluated
--- whenever the instance becomes idle, until 50 ms after the deadline.
---
--- The check is reported as never exercised if the run finishes before any condition with this name
--- has become true, if an instance exits on its own without ever satisfying its condition, or if a
--- node's total waiting time across several restarts exceeds the time limit.
---
--- ```lua
--- local joined = false
--- check.eventually("joined", function() return joined end, 30)
--- joined = true
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
---@param name string the property's name, reported if the deadline is missed
---@param condition fun(): any, any? returns whether the property holds and, optionally, why not
---@param within number the deadline, in seconds from now
function M.eventually(name, condition, within)
  named(name, condition, "eventually")
  if type(within) ~= "number" then
    error("bad argument #3 to 'eventually' (seconds expected)", 2)
  end
  install()
  core.register("eventually", name)
  core.awaits(within)
  local wait = { name = name, fn = condition, within = within }
  wait.deadline, wait.latest = core.wake(within)
  table.insert(eventually, wait)
end

--- Reports a violation. Call it from code that the program should never reach.
---
--- ```lua
--- local votes = { 1, 2, 3 }
--- if #votes > 5 then check.unreachable("more votes than nodes", #votes) end
--- ```
---
--- Errors: none.
---@param name string the property's name, reported with the violation
---@param reason any? details to include in the report
function M.unreachable(name, reason)
  core.register("unreachable", name)
  violate("unreachable", name, reason == nil and "was reached" or reason)
end

--- Requires at least one instance to reach a certain point in the program. Call the returned
--- function at that point. The property is violated if no instance calls it during the run.
---
--- ```lua
--- local repaired = check.reachable("a successor was replaced")
--- repaired()
--- ```
---
--- Errors: none.
---@param name string the property's name, reported if no instance reaches the point
---@return fun() mark records that the point was reached
function M.reachable(name)
  core.register("reachable", name)
  local marked = false
  return function()
    if marked then return end
    marked = true
    core.exercised("reachable", name)
  end
end

--- Declares faults that the protocol doesn't tolerate. Unless you pass `--kinds`, `splay hunt`
--- skips these faults and prints the reason. Call this function at startup. If a run restarts an
--- instance that has ruled out restarts, SPLAY prints a warning. `--permanent` still tries crashes
--- that never end, unless you rule them out for particular instances, as in `crash:1`.
---
--- ```lua
--- check.assume_no("crash restart", "replicas keep their data in memory")
--- check.assume_no("pause:1", "the first node has to renew the lease")
--- ```
---
--- Errors: raises an error if `faults` or `reason` is missing. A hunt rejects unknown fault kinds.
---@param faults string space-separated fault kinds, as for `--kinds`. Write `KIND:LIST` to rule out
--- a kind only for the listed instances, as with `--spare`
---@param reason string why the protocol can't survive these faults
function M.assume_no(faults, reason)
  if type(faults) ~= "string" or not faults:find("%S") or type(reason) ~= "string" then
    error("bad argument to 'assume_no' (kinds of faults and a reason expected)", 2)
  end
  core.assumes(faults, reason)
end

--- Declares that the protocol tolerates faults that `splay hunt` doesn't inject by default. The
--- hunt then injects them too, unless you pass `--kinds`. Call this function at startup. It has no
--- effect on other commands.
---
--- To declare a group of replicas that needs a quorum, write `minority:LIST`, or `third:LIST` if
--- fewer than a third of them may fail. `LIST` is a list of instances or the name of a group.
---
--- `check.tolerates "join leave"`
---
--- Errors: raises an error if `faults` is missing. A hunt rejects unknown fault kinds.
---@param faults string space-separated fault kinds, as for `--kinds`
function M.tolerates(faults)
  if type(faults) ~= "string" or not faults:find("%S") then
    error("bad argument #1 to 'tolerates' (kinds of faults expected)", 2)
  end
  core.tolerates(faults)
end

--- Exposes this instance's state to checks that look at all nodes, such as `check.global`. Nil is a
--- valid state. However, convergence checks leave out a group in which no node has ever had another
--- state, such as clients, and print a warning.
---
--- Different parts of a program can each expose a table, and the checks see the fields of all those
--- tables merged. If two functions return different values for a field, or one of them doesn't
--- return a table, the later function replaces the earlier one and SPLAY prints a warning.
---
--- `check.expose(function() return { term = 3, leader = true } end)`
---
--- Errors: raises an error if the argument is neither a function nor nil.
---@param fn fun(): any returns the state as plain data: tables, strings, numbers, booleans or nil.
--- Pass nil instead of a function to stop exposing the instance's state
function M.expose(fn)
  if fn ~= nil and type(fn) ~= "function" then
    error("bad argument #1 to 'expose' (a function expected)", 2)
  end
  globally().expose(fn)
end

--- Checks a global invariant against a consistent snapshot of all live instances. The condition is
--- evaluated whenever an instance starts or stops, whenever an exposed state changes, and once per
--- second of virtual time. The function you pass to `check.expose` is called after every step that
--- its instance takes, so keep it cheap. This check only works in a simulation, because real
--- machines can't all be observed at the same instant.
---
--- The condition runs outside the nodes. It sees the simulation's true clock and survives a crash
--- of the instance that declared it, so it can keep state between evaluations, such as the leader
--- of each term. Don't read that state elsewhere in the program: if several instances declare the
--- same condition, only one copy is evaluated, so most instances never see the state change.
---
--- In two cases, a condition is instead tied to the instance that declared it and stops when that
--- instance does: if it reads a variable that the program modifies, or if it keeps no state and
--- reads values that differ between instances. SPLAY warns you if no copy is left to evaluate.
--- Every instance's copy is then evaluated, which is slow in a large run, so take everything that
--- you need from the `nodes` argument. If all nodes are down, `nodes` is empty. Evaluation stops
--- when `proof.judge` reaches its verdict.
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
--- Errors: raises an error if `name` isn't a string or `condition` isn't a function.
---@param name string the property's name, reported if it is violated
---@param condition fun(nodes: table[]): any, any? receives an array with one table per node,
--- containing `position`, `state` (the data that the instance exposes) and `exposes` (whether it
--- has called `expose`). Returns whether the property holds and, optionally, why not
---@return boolean asked true in a simulation, false on other engines
function M.global(name, condition)
  named(name, condition, "global")
  if not core.register("global", name) then return false end
  globally().watch(name, condition)
  return true
end

local function timed(name, within, field, which)
  if type(name) ~= "string" or type(within) ~= "number" or type(field or "") ~= "string" then
    error("bad argument to '" .. which .. "' (a name, seconds and perhaps a field expected)", 3)
  end
end

--- Requires the nodes to converge within a time limit and stay converged. By default, all live
--- instances must expose equal states, which is what gossip protocols and CRDTs promise. Tables are
--- compared by content, and NaN equals NaN. Instances that never call `check.expose`, such as
--- clients, are ignored.
---
--- To check any other goal, such as a correct ring, pass a condition over the nodes, as you would
--- to `check.global`. Under `splay hunt --permanent`, the condition's first argument contains the
--- core (the nodes that stay up and can reach each other), and its second contains the live nodes
--- outside the core. If the same call runs again, the new closure replaces its previous
--- condition, whereas passing a different condition adds another check.
---
--- The time limit runs from the most recent call with this name on any instance, so call the
--- function at startup and again on every update. A hunt also restarts the timer after every fault,
--- join or leave, unless you supply your own `--faults`. `splay sim --excuse-deadlines` restarts
--- the timer after those events too. The check is reported as never exercised if the run finishes
--- before the time is up, or if fewer than two nodes are left to compare. It only works in a
--- simulation.
---
--- ```lua
--- local items, successor = {}, 1
--- check.expose(function() return { items = items, successor = successor } end)
--- check.converges("all have the same items", 10, "items")
--- check.converges("the ring is closed", 20, function(nodes)
---   for i, node in ipairs(nodes) do
---     if node.state.successor ~= nodes[i % #nodes + 1].position then
---       return false, "node " .. node.position .. " has the wrong successor"
---     end
---   end
---   return true
--- end)
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
---@param name string the property's name, reported along with two nodes and a value they disagree
--- on
---@param within number the time limit, in seconds from now
---@param field string? which field of the exposed state to compare; defaults to the whole state.
--- The field must not remain nil. To use a condition, pass it in place of this argument
---@return boolean asked true in a simulation, false on other engines
---@overload fun(name: string, within: number, condition: function): boolean
function M.converges(name, within, field)
  timed(name, within, type(field) ~= "function" and field, "converges")
  if not core.register("converges", name) then return false end
  globally().converge(name, within, field)
  return true
end

---@class splay.check.update
local Update = {}
Update.__index = Update

---@class splay.check.set
local Set = {}
Set.__index = Set

---@class splay.check.counter
local Counter = {}
Counter.__index = Counter

local function replicated(class, sort, name, within, field)
  local is_checked = core.register("converges", name)
  if is_checked then globally().track(name, within, sort, field) end
  return setmetatable({ name = name, within = within, is_checked = is_checked }, class)
end

-- Returns the number of the step.
local function record(object, step)
  if not object.is_checked then return nil end
  core.converge_within(object.name, object.within)
  return core.add_update(object.name, step)
end

local function begin(object, step)
  return setmetatable({ object = object, number = record(object, step) }, Update)
end

local function element(value, which)
  if type(value) ~= "string" and type(value) ~= "number" or value ~= value then
    error("bad argument #1 to '" .. which .. "' (a string or a number expected)", 3)
  end
  return value
end

--- Checks a replicated set or a broadcast, without requiring linearizability. Use the returned
--- object to record each addition. No node may ever contain an element that nobody added, and after
--- `within` seconds without an update, every node must contain every acknowledged element. As with
--- `check.converges`, faults restart this timer in a hunt, and the check only works in a
--- simulation.
---
--- Each node exposes its elements either as an array, which may contain duplicates, or as the keys
--- of a table whose values are `true`. SPLAY looks for elements that nobody added after every step.
---
--- ```lua
--- local seen = {}
--- check.expose(function() return { seen = seen } end)
--- local messages = check.set("no message is lost", 10, "seen")
--- local update = messages:add("hello")
--- seen.hello = true
--- update:ok()
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
---@param name string the property's name; all instances that use this name share one set
---@param within number how long an update may take to reach every node, in seconds
---@param field string? which field of the exposed state holds the elements; defaults to the whole
--- state
---@return splay.check.set
function M.set(name, within, field)
  timed(name, within, field, "set")
  return replicated(Set, "set", name, within, field)
end

--- Records an attempt to add an element. Call it before adding the element to any replica.
---
--- `check.set("s", 10):add(7)`
---
--- Errors: raises an error if the element is neither a string nor a number.
---@param value string|number the element to add
---@return splay.check.update
function Set:add(value) return begin(self, { add = element(value, "add") }) end

--- Records an attempt to remove an element. From then on, the element is allowed to be missing,
--- until it is added again after the removal has completed. The check doesn't require the element
--- to be missing, because that depends on the kind of set.
---
--- `check.set("s", 10):remove(7):ok()`
---
--- Errors: raises an error if the element is neither a string nor a number.
---@param value string|number the element to remove
---@return splay.check.update
function Set:remove(value) return begin(self, { remove = element(value, "remove") }) end

--- Checks a replicated counter. Use the returned object to record each increment. After `within`
--- seconds without an update, every node's value must lie between the sum of the acknowledged
--- updates and the sum of the attempted ones. Each update with an unknown outcome widens this
--- range, so record as many outcomes as you can.
---
--- If the nodes must also agree with each other, add `check.converges`. As with that check, faults
--- restart the timer in a hunt, and this check only works in a simulation.
---
--- ```lua
--- local total = 0
--- check.expose(function() return { total = total } end)
--- local update = check.counter("every click counts once", 10, "total"):add(3)
--- total = total + 3
--- update:ok()
--- ```
---
--- Errors: raises an error if an argument has the wrong type.
---@param name string the property's name; all instances that use this name share one counter
---@param within number how long an update may take to reach every node, in seconds
---@param field string? which field of the exposed state holds the value; defaults to the whole
--- state
---@return splay.check.counter
function M.counter(name, within, field)
  timed(name, within, field, "counter")
  return replicated(Counter, "counter", name, within, field)
end

--- Records an attempt to add to the counter. Call it before changing any replica.
---
--- `check.counter("c", 10):add(-2)`
---
--- Errors: raises an error if `amount` isn't an integer, because a floating-point sum depends on
--- the order of its terms.
---@param amount integer the amount to add, which may be negative
---@return splay.check.update
function Counter:add(amount)
  if type(amount) ~= "number" or amount % 1 ~= 0 then
    error("bad argument #1 to 'add' (a whole number expected)", 2)
  end
  return begin(self, { add = amount })
end

local function finish(update, outcome)
  if not update then error(("write update:%s(), with a colon"):format(outcome), 3) end
  if update.over then error("this update has ended already", 3) end
  update.over = true
  if outcome == "ok" and global and global.is_outside_core() then return end
  record(update.object, { ends = update.number, outcome = outcome })
end

--- Records that the update was acknowledged and must therefore never be lost. An update that you
--- mark as neither acknowledged nor failed may or may not take effect.
---
--- Call it at the point where your protocol guarantees that the update is safe. If a replica
--- acknowledges its own update and then crashes or leaves before any other node has received it,
--- the property is violated. Under `splay hunt --permanent`, acknowledgements from replicas outside
--- the core are ignored.
---
--- `check.counter("c", 10):add(0):ok()`
---
--- Errors: raises an error if the update's outcome has already been recorded.
function Update:ok() finish(self, "ok") end

--- Records that the update didn't take effect and never will.
---
--- `check.counter("c", 10):add(1):fail()`
---
--- Errors: raises an error if the update's outcome has already been recorded.
function Update:fail() finish(self, "fail") end

---@class splay.check.operation
local Operation = {}
Operation.__index = Operation

---@class splay.check.history
local History = {}
History.__index = History

---@class splay.check.session
local Session = {}
Session.__index = Session

--- Records the operations on a shared object and checks their consistency. All instances that use
--- the same name share one history, which is checked at the end of the run. By default it must be
--- linearizable: a single order of the operations explains every result, with each operation
--- taking effect at some point between its invocation and its response.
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
--- The last two models are for multi-key transactions, where the default amounts to strict
--- serializability. Pass the steps to `ok` again, adding each read's result (the whole list, or the
--- value) as the step's third element.
---
--- Except for sets and queues, `options.level` can choose a weaker level: "serializable",
--- "snapshot-isolation" or "read-committed", each with an optional prefix "strong-session-";
--- "causal"; or "read-your-writes", "monotonic-reads", "monotonic-writes" or "writes-follow-reads".
---
--- Values are compared exactly, without rounding. A number is considered equal to its string form,
--- because many stores return strings. If you never write the same value twice to an object or key,
--- the check is fast even on long histories. Otherwise it has to search through all possible
--- orders, and gives up after one second, or after `--check-time` if you set it. The check is
--- reported as never exercised if no read could have seen a write.
---
--- ```lua
--- local h = check.history("store", "map")
--- local op = h:invoke("put", "color", "red")
--- op:ok()
--- h:invoke("get", "color"):ok("red")
--- local t = check.history("bank", "append", { level = "snapshot-isolation" })
--- local steps = { { "append", "a", 1 }, { "read", "b" } }
--- t:invoke("txn", unpack(steps)):ok({ "append", "a", 1 }, { "read", "b", {} })
--- ```
---
--- Errors: raises an error if the model or the level is unknown, or if the history already has
--- another level.
---@param name string the history's name, shared by all instances
---@param model string "register", "map", "set", "queue", "append" or "registers"
---@param options? { level: string? } the consistency level; defaults to "linearizable"
---@return splay.check.history
function M.history(name, model, options)
  if options ~= nil and type(options) ~= "table" then
    error("bad argument #3 to 'history' (a table such as { level = \"causal\" } expected)", 2)
  end
  for key in pairs(options or {}) do
    if key ~= "level" then
      error(("bad argument #3 to 'history' (unknown option `%s`)"):format(tostring(key)), 2)
    end
  end
  local history = histories[name]
  local wanted = options and options.level or history and history.level or "linearizable"
  local level = core.accepts(model, wanted)
  if not history then
    history = setmetatable({ name = name, model = model, level = level, count = 0 }, History)
    histories[name] = history
    core.register("history", name)
  elseif history.level ~= level then
    error(("the history `%s` already has the level `%s`"):format(name, history.level), 2)
  end
  return history
end

-- The first operation after a restart must have the number 1, so a rejected one doesn't count.
local function invoke(history, session, name, ...)
  core.invoke(history.name, history.model, history.level, history.count + 1, session, name, ...)
  history.count = history.count + 1
  return setmetatable({ history = history, number = history.count, name = name }, Operation)
end

--- Records the invocation of an operation. Call it before sending the request. The operation
--- belongs to the session of the current thread.
---
--- `check.history("h", "queue"):invoke("enqueue", 7):ok()`
---
--- Errors: raises an error if the model has no such operation.
---@param operation string the name of one of the model's operations, such as "read"
---@param ... any the operation's arguments
---@return splay.check.operation
function History:invoke(operation, ...) return invoke(self, nil, operation, ...) end

--- Returns a named session, for a client that isn't a single thread. All instances share the names,
--- so a session can move to another node and survive a restart. Give different clients different
--- names.
---
--- ```lua
--- local carts = check.history("carts", "map", { level = "read-your-writes" })
--- local alice = carts:session("alice")
--- alice:invoke("put", "cart", "tea"):ok()
--- alice:invoke("get", "cart"):ok("tea")
--- ```
---
--- Errors: raises an error if `name` is neither a string nor a number.
---@param name string|number the client's name
---@return splay.check.session
function History:session(name)
  if type(name) ~= "string" and type(name) ~= "number" then
    error("bad argument #1 to 'session' (a name expected)", 2)
  end
  -- `tostring` would round large numbers, and so merge their sessions.
  local text = type(name) == "number" and ("%.17g"):format(name) or name
  return setmetatable({ history = self, name = text }, Session)
end

--- Like `history:invoke`, but the operation belongs to this session.
---
--- `check.history("r", "register"):session(1):invoke("write", 7):ok()`
---
--- Errors: raises an error if the model has no such operation.
---@param operation string the name of one of the model's operations, such as "read"
---@param ... any the operation's arguments
---@return splay.check.operation
function Session:invoke(operation, ...)
  return invoke(self.history, self.name, operation, ...)
end

local function ended(operation, how, ...)
  if operation.over then error("this operation has ended already", 3) end
  local history = operation.history
  core.ended(history.name, history.model, history.level, operation.number, operation.name, how, ...)
  operation.over = true
end

--- Records that the operation succeeded, along with its results. Pass nil if there is no value, a
--- boolean for `cas` and `contains`, and an array of all the elements for a set's `read`.
---
--- `check.history("r", "register"):invoke("read"):ok(nil)`
---
--- Errors: raises an error if the operation's outcome has already been recorded, or if a result has
--- the wrong type.
---@param ... any the operation's results
function Operation:ok(...) ended(self, "ok", ...) end

--- Records that the operation didn't take effect and never will.
---
--- `check.history("r", "register"):invoke("write", 5):fail()`
---
--- Errors: raises an error if the operation's outcome has already been recorded.
function Operation:fail() ended(self, "fail") end

--- Records that the operation's outcome is unknown, for example after a timeout. The operation may
--- still take effect later, or it may never do so.
---
--- `check.history("r", "register"):invoke("write", 6):info()`
---
--- Errors: raises an error if the operation's outcome has already been recorded.
function Operation:info() ended(self, "info") end

--- Equivalent to `operation:ok(...)`.
---
--- `local h = check.history("r", "register") h:ok(h:invoke("read"), nil)`
---
--- Errors: the same as `Operation:ok`.
---@param operation splay.check.operation
---@param ... any the operation's results
function History:ok(operation, ...) ended(operation, "ok", ...) end

--- Equivalent to `operation:fail()`.
---
--- `local h = check.history("r", "register") h:fail(h:invoke("write", 1))`
---
--- Errors: the same as `Operation:fail`.
---@param operation splay.check.operation
function History:fail(operation) ended(operation, "fail") end

--- Equivalent to `operation:info()`.
---
--- `local h = check.history("r", "register") h:info(h:invoke("write", 1))`
---
--- Errors: the same as `Operation:info`.
---@param operation splay.check.operation
function History:info(operation) ended(operation, "info") end

return M
