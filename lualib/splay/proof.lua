--- Lets an application judge its own run. The first instance asks the others, prints one verdict
--- and ends all instances.
---
--- ```lua not run: it ends the application
--- events.run(function()
---   assert(rpc.server(job.me.port))
---   start()
---   proof.judge { what = "overlay", rpc = rpc, limit = 60, property = function()
---     local nodes, reason = proof.alive(rpc)
---     return nodes ~= nil, nodes and #nodes .. " nodes" or reason
---   end }  --> prints `overlay correct: 50 nodes`, or after a minute `overlay wrong: ...`
--- end)
--- ```
---
--- Since: 0.1
local core = require "splay.check_core"
local nodes, parallel = require "splay.nodes", require "splay.parallel"

local M = {}

-- Seconds between two retransmissions of TCP, at most.
local MAX_BACKOFF = 120

-- Seconds that a hunt adds for an unfinished property: its networks are up to 15 times as slow.
local MAX_OVERTIME = 600

-- A hunt that takes no verdict from a run puts it off for at least this many seconds.
local NEVER = 24 * 3600

--- Returns the nodes that answer, in the order of the list. If `crash` is above 0, silent nodes
--- count as crashed. Otherwise a single silent node makes the function fail.
---
--- `proof.alive(rpc)  --> nil, "3 of 3 nodes do not answer"`
--- `#proof.alive(rpc, 0.1, job.nodes)  --> 0`
---
--- Errors: `nil, "N of M nodes do not answer"` if `crash` is 0.
---@async
---@param rpc table the module with which the nodes serve calls
---@param crash number? the probability given to `cli.crash`, default 0
---@param list splay.Node[]? nodes to ask, default `job.nodes`
---@param timeout number? seconds, default 3
---@return splay.Node[]? nodes
---@return string? reason
function M.alive(rpc, crash, list, timeout)
  list = list or _G.job.nodes
  local times = parallel.each(list, function(node) return rpc.ping(node, timeout or 3) end)
  local found = {}
  for i = 1, #list do
    if times[i] then found[#found + 1] = list[i] end
  end
  local silent = #list - #found
  if silent > 0 and (crash or 0) == 0 then
    return nil, ("%d of %d nodes %s not answer"):format(silent, #list,
      silent == 1 and "does" or "do")
  end
  return found
end

--- Finds the nodes of an overlay when the node list of the job names only a few of them. The
--- function asks the first node, then the nodes in its answer, and so on. It asks each node once.
---
--- ```lua
--- local me = job.nodes[1]
--- function links() return { name = "first", nodes = { job.nodes[2] } } end
--- rpc.server(me.port)
--- proof.explore(rpc, me, "links", 0.5)  --> { { name = "first", nodes = { job.nodes[2] } } }
--- ```
---
--- Since: 0.2
---@async
---@param rpc table the module with which the nodes serve calls
---@param first splay.Node the node to ask first
---@param call string|table as for `rpc.call`; returns a table whose field `nodes` is an array
---@param timeout number? seconds, default 3
---@return table[] answers answers of the nodes, in the order in which the function found them
function M.explore(rpc, first, call, timeout)
  local found, known, level = {}, { [nodes.name(first)] = true }, { first }
  while #level > 0 do
    local answers, next_level = parallel.ask(rpc, level, call, timeout), {}
    for i = 1, #level do
      found[#found + 1] = answers[i]
      for _, node in ipairs(answers[i] and answers[i].nodes or {}) do
        local name = nodes.name(node)
        if not known[name] then known[name], next_level[#next_level + 1] = true, node end
      end
    end
    level = next_level
  end
  return found
end

--- Returns whether the run belongs to a hunt, or has `splay sim --judge-after`. Unlike
--- `proof.after_faults`, it doesn't wait. Use it to declare checks that would slow other runs down.
---
--- `proof.is_hunted()  --> false, true`
---
--- Errors: none.
--- Since: 0.5
---@return boolean hunted
---@return boolean judged false if a verdict doesn't count, as under permanent faults or with twins
function M.is_hunted()
  local _, whole = core.judge_after()
  return whole ~= nil, (whole or 0) < NEVER
end

--- Waits until the faults of a hunt have ended, and returns whether the run belongs to a hunt.
--- Other runs do not wait, unless they have `splay sim --judge-after`. A property uses the function
--- for claims that hold only without faults, such as a bound on a delay.
---
--- `proof.after_faults()  --> false`
---
--- Errors: none.
--- Since: 0.3
---@async
---@return boolean hunted
function M.after_faults()
  local left = core.judge_after()
  if left and left > 0 then require("splay.events").sleep(left) end
  return left ~= nil
end

-- Seconds until a hunt's faults are over for TCP too: a connection can stay silent for as long
-- again as it was cut.
local function recovery_time()
  local left, whole = core.judge_after()
  return left and left + math.min(whole, MAX_BACKOFF) or 0
end

local function overtime(detail)
  return detail == "unfinished" and core.judge_after() and MAX_OVERTIME or 0
end

local function are_faults_over() return (core.judge_after() or 0) == 0 end

---@class splay.proof.settings
---@field what string name of the subject, the first word of the verdict
---@field rpc table the module with which the nodes serve calls
---@field property fun(): boolean?, string?, any returns whether the property holds, and a
--- description or the reason why not. An optional third result is an array of the nodes to end,
--- if they differ from the node list of the job. If the property does not hold, the third result
--- may be "unfinished": it is too early to judge
---@field limit number? seconds until the property must hold; default 60, and 0.1 for each instance
---@field every number? shortest time between two attempts in seconds, default 1
---@field stay boolean? true: all instances keep running after the verdict

-- Ends many nodes at the same time. A busy node or a broken connection needs a second call.
local function dismiss(rpc, list)
  for _ = 1, 2 do
    local silent = {}
    parallel.each(list, function(node)
      local ok, reason = rpc.acall(node, { "events.exit" }, 2)
      if not ok and reason ~= "connection refused" then silent[#silent + 1] = node end
    end)
    list = silent
  end
end

-- Whether the first instance is still judging. A busy one may not answer the first call.
local function is_judging(rpc, sleep)
  local job = _G.job
  for _ = 1, job.list_type == "random" and 0 or 3 do
    local ok, results = rpc.acall(job.first, "job.judges", 10)
    if ok then return results[1] end
    sleep(10 * math.random())
  end
end

-- Instances other than the first wait to be ended while the first one judges.
local function wait_for_the_end(settings, limit)
  local sleep = require("splay.events").sleep
  sleep(limit + 30)
  if settings.stay then return end
  sleep(10 * math.random()) -- spreads the calls of all instances
  while is_judging(settings.rpc, sleep) do sleep(30) end
  os.exit(1)
end

--- States that the program will call `proof.judge`. Call it at the start if the judge comes much
--- later: a run that is cut off in between then says that its verdict is missing, and a hunt waits
--- for the verdict.
---
--- `proof.announce()`
---
--- Errors: none.
--- Since: 0.5
function M.announce() core.awaits_verdict() end

--- Judges the application on its first instance. The function tries a property until it holds or
--- the time limit passes. It prints `WHAT correct: description` or `WHAT wrong: reason`. Then it
--- ends the other instances and its own. The exit status is 0 if the property holds, else 1.
---
--- If it is still too early to judge at the time limit, the verdict is `WHAT unfinished: reason`
--- and the status is 1. The verdict is a check like those of `splay.check`: if it isn't correct,
--- the command exits with status 1 even with `stay`, and a run that ends before it says so.
---
--- On the other instances the function waits until the first instance ends them. From 30 s after
--- the limit they exit with status 1, unless the first instance is still judging.
---
--- In `splay hunt`, a verdict that is not correct, or missing, is a violation. Only attempts that
--- begin after the last fault count, so the judge tries a property again that held earlier. The
--- limit begins when TCP has had the time to retransmit. An unfinished property gets 600 s more.
---
--- ```lua
--- local function closed() return true, "all there" end
--- proof.judge { what = "ring", rpc = rpc, property = closed, limit = 60, stay = true }
--- --> prints ring correct: all there
--- ```
---
--- Errors: raises the errors of `property`.
---@async
---@param settings splay.proof.settings
function M.judge(settings)
  local job = _G.job
  -- A hunt sets clocks wrong, which must neither use up the limit nor lengthen a pause.
  local now = M.is_hunted() and require("splay.misc_core").now or require("splay.misc").time
  local sleep = require("splay.events").sleep
  local limit = recovery_time() + (settings.limit or 60 + (job.total or #job.nodes) / 10)
  core.awaits_verdict()
  if job.position > 1 then return wait_for_the_end(settings, limit) end
  local over, pause = now() + limit, settings.every or 1
  local returned, ok, text, detail
  job.judges = true -- the other instances read it by remote call
  repeat
    sleep(pause)
    local begun, counts = now(), are_faults_over()
    returned, ok, text, detail = pcall(settings.property)
    pause = math.max(settings.every or 1, now() - begun) -- half of the time for the application
    if returned and ok and not counts then M.after_faults() end
  until counts and (not returned or ok or now() > over + overtime(detail))
  -- It stays set while this instance ends the others, or they would exit with status 1 meanwhile.
  if not returned or settings.stay then job.judges = nil end
  if not returned then
    core.verdict(false, ("%s raised an error: %s"):format(settings.what, tostring(ok)))
    error(ok, 0)
  end
  local verdict = ok and "correct" or detail == "unfinished" and detail or "wrong"
  local line = ("%s %s: %s"):format(settings.what, verdict, text or "no reason given")
  _G.print(line)
  core.verdict(ok, line, not settings.stay)
  if settings.stay then return end
  local ended = type(detail) == "table" and detail or job.nodes
  dismiss(settings.rpc, nodes.without(ended, job.me))
  os.exit(ok and 0 or 1)
end

return M
