--- Lets an application judge its own run. The first instance queries the others, prints a single
--- verdict and shuts down every instance.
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
local core = require "splay.check_core"
local nodes = require "splay.nodes" -- only the judge loads splay.parallel, which saves memory

local M = {}

-- Seconds between two retransmissions of TCP, and until it gives a connection up, at most.
local MAX_BACKOFF, GIVE_UP = 120, 925

-- The probability of a series of losses that no time limit has to allow for.
local NEGLIGIBLE = 1e-7

-- Seconds that a hunt adds for an unfinished property: its networks are up to 15 times as slow.
local MAX_OVERTIME = 600

-- A hunt that takes no verdict from a run puts it off for at least this many seconds.
local NEVER = 24 * 3600

--- Returns the nodes that respond to a ping, in list order. If `crash` is greater than 0,
--- unresponsive nodes are assumed to have crashed. Otherwise, the function fails if even one node
--- doesn't respond.
---
--- `proof.alive(rpc)  --> nil, "3 of 3 nodes do not answer"`
--- `#proof.alive(rpc, 0.1, job.nodes)  --> 0`
---
--- Errors: returns `nil, "N of M nodes do not answer"` if any node is unresponsive and `crash` is
--- 0.
---@async
---@param rpc table the RPC module that the nodes use to serve calls
---@param crash number? the probability passed to `cli.crash`; defaults to 0
---@param list splay.Node[]? the nodes to ping; defaults to `job.nodes`
---@param timeout number? how long to wait for each node, in seconds; defaults to 3
---@return splay.Node[]? nodes
---@return string? reason
function M.alive(rpc, crash, list, timeout)
  list = list or _G.job.nodes
  local parallel = require "splay.parallel"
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

--- Crawls an overlay to discover its nodes when the job's node list contains only a few of them. It
--- queries the first node, then the nodes listed in that node's reply, and so on. Each node is
--- queried only once.
---
--- ```lua
--- local me = job.nodes[1]
--- function links() return { name = "first", nodes = { job.nodes[2] } } end
--- rpc.server(me.port)
--- proof.explore(rpc, me, "links", 0.5)  --> { { name = "first", nodes = { job.nodes[2] } } }
--- ```
---@async
---@param rpc table the RPC module that the nodes use to serve calls
---@param first splay.Node the node to start from
---@param call string|table the call to make, as for `rpc.call`. It must return a table with an
--- array in its `nodes` field
---@param timeout number? how long to wait for each node, in seconds; defaults to 3
---@return table[] answers the nodes' replies, in order of discovery
function M.explore(rpc, first, call, timeout)
  local parallel = require "splay.parallel"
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

--- Returns whether the run is part of a hunt or was started with `splay sim --judge-after`. Unlike
--- `proof.after_faults`, it doesn't wait. Use it to decide whether to declare checks that would
--- slow down ordinary runs.
---
--- `proof.is_hunted()  --> false, true`
---
--- Errors: none.
---@return boolean hunted
---@return boolean judged false if the verdict is ignored, as it is under permanent faults or with
--- twins
function M.is_hunted()
  local _, whole = core.judge_after()
  return whole ~= nil, (whole or 0) < NEVER
end

--- Waits until a hunt has stopped injecting faults, and returns whether the run is part of a hunt.
--- In other runs it returns immediately, unless you use `splay sim --judge-after`. Call it in a
--- property before testing something that only holds in the absence of faults, such as a latency
--- bound.
---
--- `proof.after_faults()  --> false`
---
--- Errors: none.
---@async
---@return boolean hunted
function M.after_faults()
  local left = core.judge_after()
  if left and left > 0 then require("splay.events").sleep(left) end
  return left ~= nil
end

--- Returns how long the loss that a simulation's `--loss` and `--loss-burst` set can stall a TCP
--- connection. Add it to any time limit in your property. TCP doubles its timeout after each loss,
--- so the result is 7 s at 1% loss. Bursts of loss can raise it to 925 s, when TCP gives up.
---
--- `proof.loss_allowance()  --> 0`
---
--- Errors: none.
---@return number seconds
function M.loss_allowance()
  local seconds, chance, next_chance = 0, core.configured_loss()
  while chance > NEGLIGIBLE and seconds < GIVE_UP do
    -- The first timeout is up to 1 s, so each one is a second longer than all earlier ones.
    seconds, chance = seconds + math.min(seconds + 1, MAX_BACKOFF), chance * next_chance
  end
  return math.min(seconds, GIVE_UP)
end

-- Seconds until a hunt's faults are over for TCP too: a connection can stay silent for as long
-- again as it was cut.
local function recovery_time()
  local left, whole = core.judge_after()
  return left and left + math.min(whole, MAX_BACKOFF) + M.loss_allowance() or 0
end

local function overtime(detail)
  return detail == "unfinished" and core.judge_after() and MAX_OVERTIME or 0
end

local function are_faults_over() return (core.judge_after() or 0) == 0 end

---@class splay.proof.settings
---@field what string the name of what is being judged, used as the first word of the verdict
---@field rpc table the RPC module that the nodes use to serve calls
---@field property fun(): boolean?, string?, any returns whether the property holds, followed by a
--- description or the reason why it doesn't. The optional third result is an array of the nodes to
--- shut down, if they differ from the job's node list. If the property doesn't hold, the third
--- result can instead be "unfinished", meaning that it's too early to tell
---@field limit number? how long to wait for the property to hold, in seconds; defaults to 60, plus
--- 0.1 per instance
---@field every number? the minimum time between attempts, in seconds; defaults to 1
---@field stay boolean? if true, all instances keep running after the verdict
---@field position integer? the instance that acts as the judge, if not the first. All instances
--- must pass the same value

-- Ends many nodes at the same time. A busy node or a broken connection needs a second call.
local function dismiss(rpc, list)
  for _ = 1, 2 do
    local silent = {}
    require("splay.parallel").each(list, function(node)
      local ok, reason = rpc.acall(node, { "events.exit" }, 2)
      if not ok and reason ~= "connection refused" then silent[#silent + 1] = node end
    end)
    list = silent
  end
end

-- Whether the judge is still at work. A busy one may not answer the first call.
local function is_judging(settings, sleep)
  local job = _G.job
  local judge = settings.position and nodes.in_job(settings.position) or job.first
  for _ = 1, job.list_type == "random" and 0 or 3 do
    local ok, results = settings.rpc.acall(judge, "job.judges", 10)
    if ok then return results[1] end
    sleep(10 * math.random())
  end
end

-- The other instances wait until the judge stops them.
local function wait_for_the_end(settings, limit)
  local sleep = require("splay.events").sleep
  sleep(limit + 30)
  if settings.stay then return end
  sleep(10 * math.random()) -- spreads the calls of all instances
  while is_judging(settings, sleep) do sleep(30) end
  os.exit(1)
end

--- Announces that the program is going to call `proof.judge`. Call it at startup if you won't call
--- `proof.judge` until much later. A hunt then waits for the verdict, and a run that is cut short
--- in the meantime reports that its verdict is missing.
---
--- `proof.announce()`
---
--- Errors: none.
function M.announce() core.awaits_verdict() end

--- Tests a property on the first instance, prints the verdict and shuts down the application. The
--- property is retried until it holds or the time limit expires, and the verdict is either
--- `WHAT correct: description` or `WHAT wrong: reason`. The first instance then stops the others
--- and exits, with status 0 if the property holds and 1 if it doesn't.
---
--- If it's still too early to tell when the limit expires, the verdict is `WHAT unfinished: reason`
--- and the exit status is 1. The verdict counts as a check, like those in `splay.check`: unless the
--- verdict is `correct`, the command exits with status 1, even if `stay` is set. A run that
--- finishes before reaching a verdict reports the verdict as missing.
---
--- All other instances wait in this function until the first instance shuts them down. An instance
--- that is still waiting 30 s or more after the limit exits with status 1, unless the first
--- instance is still judging. With `stay`, the function returns at that point instead.
---
--- `splay hunt` treats a missing verdict, or any verdict other than `correct`, as a violation. Only
--- attempts that start after the last fault count, so a property that held earlier is tested again.
--- The time limit doesn't start until TCP has had time to retransmit, and is extended by
--- `proof.loss_allowance()`, and by another 600 s if the property reports "unfinished".
---
--- ```lua
--- local function closed() return true, "all there" end
--- proof.judge { what = "ring", rpc = rpc, property = closed, limit = 60, stay = true }
--- --> prints ring correct: all there
--- ```
---
--- Errors: propagates any error raised by `property`.
---@async
---@param settings splay.proof.settings
function M.judge(settings)
  local job = _G.job
  -- A hunt sets clocks wrong, which must neither use up the limit nor lengthen a pause.
  local now = M.is_hunted() and require("splay.misc_core").now or require("splay.misc").time
  local sleep = require("splay.events").sleep
  local limit = recovery_time() + (settings.limit or 60 + (job.total or #job.nodes) / 10)
  core.awaits_verdict()
  if job.position ~= (settings.position or 1) then return wait_for_the_end(settings, limit) end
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
  print(line)
  core.verdict(ok, line, not settings.stay)
  if settings.stay then return end
  local ended = type(detail) == "table" and detail or job.nodes
  dismiss(settings.rpc, nodes.without(ended, job.me))
  os.exit(ok and 0 or 1)
end

return M
