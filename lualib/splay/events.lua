--- Runs threads and provides events, timers and locks. A thread is a coroutine managed by the
--- scheduler and identified by its name, which is a string. All times are in seconds.

local core, base = require "splay.events_core", require "splay.base_core"
local type, pairs, setmetatable = type, pairs, setmetatable
local getinfo = debug.getinfo
local wait, fire = core.wait, core.fire
local isyieldable = coroutine.isyieldable

---@class splay.events
---@field l_o splay.log.Object the module's logger, set to level 3
local M = {}

--- A thread's name, equal to `tostring(coroutine)`.
---@alias splay.thread string

--- Fires an event, waking every thread that is waiting for it. A thread that starts waiting before
--- the scheduler's next pass is woken too. This function doesn't yield.
---
--- `events.fire("ready", 42)  --> true`
--- `events.fire("ready", 43)  --> false`
---@param event any the event's name, which can be any value except nil and false
---@param ... any values that `wait` returns to the waiting threads
---@return boolean fired false if the event has already been fired and hasn't been delivered yet
M.fire = fire

--- Waits for an event.
---
--- ```lua
--- events.thread(function() events.fire("ready", 42) end)
--- events.wait("ready", 1)  --> true, 42
--- events.wait("never", 1)  --> false, "timeout"
--- ```
---
--- Errors: `false, "timeout"` after the timeout expires. Raises an error if called outside a
--- thread.
---@async
---@param event any the event's name
---@param timeout? number maximum time to wait, in seconds
---@return any ... the values passed to `fire`. If a timeout is given, returns true followed by
--- those values, or false and "timeout"
M.wait = wait

--- Suspends the current thread for the given number of seconds.
---
--- `events.sleep(0.5)  --> true`
---
--- Errors: raises an error if called outside a thread.
---@async
---@param seconds? number how long to sleep; if nil or negative, the call is equivalent to `yield`
---@return true
M.sleep = core.sleep

--- Yields to the scheduler so that other threads can run.
---
--- `events.yield()  --> true`
---
--- Errors: raises an error if called outside a thread.
---@async
---@return true
M.yield = core["yield"]

--- Returns a thread's status.
---
--- `events.status(events.thread(function() end))  --> "suspended"`
---@param thread splay.thread
---@return "running"|"suspended"|"normal"|"dead"
M.status = core.status

--- Checks whether a thread has terminated.
---
--- `events.dead("thread: 0x0")  --> true`
---@param thread splay.thread
---@return boolean
M.dead = core.dead

--- Creates a thread for a function, or one for each function in an array. New threads don't start
--- until the current thread yields.
---
--- `events.thread(function() events.fire("begun") end)`
--- `events.wait("begun", 1)  --> true`
---@param f function|thread|(function|thread)[]
---@return splay.thread|splay.thread[] name the thread's name, or an array of names if `f` is a
--- table
function M.thread(f)
  if type(f) ~= "table" then return core.thread(f, true) end
  local names = {}
  for _, one in pairs(f) do
    names[#names + 1] = core.thread(one, true)
  end
  return names
end
local thread = M.thread

--- Kills one or more threads. If it kills the current thread, the call never returns.
---
--- ```lua
--- local t = events.thread(function() events.sleep(60) end)
--- events.kill(t)  --> true
--- events.dead(t)  --> true
--- ```
---
--- Errors: `nil, "not found"` if the thread has already terminated.
---@param thread splay.thread|splay.thread[]
---@return true|nil|table result true, or nil and "not found"; an array of results if `thread` is a
--- table
---@return string? reason
function M.kill(thread)
  if type(thread) ~= "table" then return core.kill(thread) end
  local results = {}
  for i, one in pairs(thread) do
    results[i] = core.kill(one)
  end
  return results
end

-- `splay test` runs a file without a job.
local function in_test() return base.mode == "hosted" and not base.globals().job end

-- Whether `require` runs the file that calls `events.run`.
local function required()
  local level, load = 3, base.globals().require
  repeat
    local info = getinfo(level, "f")
    if info and info.func == load then return true end
    level = level + 1
  until not info
  return false
end

--- Starts the scheduler. Call it from the main chunk. It returns once no thread can ever run again.
---
--- ```lua not run: only the main chunk can call it
--- events.run(function()
---   print("hello")
--- end)
--- ```
---@param f? function|function[] function to run in the first thread, or an array of functions
function M.run(f)
  if not core.running() then
    if not isyieldable() then
      error("events.run cannot wait inside a function that native code calls, as `string.gsub` "
        .. "and `table.sort` do", 2)
    elseif in_test() and required() then
      error("events.run cannot wait inside a `require`; a file that others require starts only "
        .. "where there is a job: `if job then events.run(main) end`", 2)
    end
  end
  return core.run(f and thread(f) or nil)
end

M.loop = M.run

--- Exits the application after 0.1 s. The delay allows pending replies to be sent.
---
--- ```lua not run: it ends the application
--- events.exit()
--- ```
function M.exit()
  core.thread(function()
    core.sleep(0.1)
    base.globals().os.exit()
  end)
end

--- Calls one or more functions periodically, each time in a new thread. The first call happens
--- after one period, and the schedule doesn't drift.
---
--- Unless `force` is set, a call is skipped if the previous call to the same function is still
--- running. A warning is logged after ten skipped calls, and again each time that count doubles.
---
--- ```lua
--- local n = 0
--- local ticker = events.periodic(5, function() n = n + 1 end)
--- events.sleep(16)
--- events.kill(ticker)
--- n  --> 3
--- ```
---@overload fun(f: function|function[], period: number, force?: boolean): splay.thread
---@param period number interval in seconds; the first two arguments can be given in either order
---@param f function|function[]
---@param force? boolean if true, call the function even if its previous call is still running
---@return splay.thread ticker kill this thread to stop the calls
function M.periodic(period, f, force)
  if type(period) == "function" or type(period) == "table" then period, f = f, period end
  local handlers = type(f) == "table" and f or { f }
  local clock = require("splay.misc_core").now
  return core.thread(function()
    local last, due = {}, clock()
    -- By handler: skipped calls, and the number of them that brings the next warning.
    local left_out, tell_at = {}, {}
    while true do
      due = due + period
      local now = clock()
      -- After a stall the module does not make up for the missed calls.
      if due < now then due = now end
      core.sleep(due - now)
      for i, handler in pairs(handlers) do
        if force or not last[i] or core.dead(last[i]) then
          last[i] = core.thread(handler)
        else
          local count = (left_out[i] or 0) + 1
          left_out[i] = count
          -- A few skipped calls are common in protocols, especially at the start.
          if count == (tell_at[i] or 10) then
            tell_at[i] = 2 * count
            local text = "Periodic: %s still runs when it is due again; %d calls left out"
            require("splay.events").l_o:warn(text:format(core.place(handler), count))
          end
        end
      end
    end
  end)
end

--- Calls a function in rounds that are synchronized across all instances. A round starts at every
--- multiple of `period` after the start of the job, matching the cycle-based simulation model
--- common in the literature. Each call runs in a new thread and receives the round number, starting
--- at 1.
---
--- ```lua
--- local heard
--- local ticker = events.rounds(10, function(round) heard = round end)
--- events.sleep(11)
--- events.kill(ticker)
--- type(heard)  --> "number"
--- ```
---
--- On real machines, rounds are only as closely synchronized as the machines' clocks.
---
--- Errors: raises an error if the period is shorter than a microsecond.
---@param period number length of a round, in seconds
---@param f fun(round: integer)
---@return splay.thread ticker kill this thread to stop the calls
function M.rounds(period, f)
  if type(period) ~= "number" or period < 1e-6 or period ~= period then
    error("bad argument #1 to 'rounds' (a period of at least a microsecond expected)", 2)
  end
  local start = (base.globals().job or {}).started or require("splay.misc_core").time()
  return core.thread(function()
    local round, wait = 0, nil
    while true do
      round, wait = core.next_round(start, period, round)
      core.sleep(wait)
      local now = round
      core.thread(function() f(now) end)
    end
  end)
end

--- Returns a three-line summary of the scheduler's activity.
---
--- `events.infos():match("^Events")  --> "Events"`
---@return string
function M.infos()
  local threads, runnable, created, ended, killed, passes, fires, names, waiting, timers =
    core.counts()
  return ("Events: %d s: %d r: %d n: %d\nThreads: %d s: %d r: %d Total new: %d end: %d kill: %d\n"
    .. "Loops: %d Fires: %d Timers: %d"):format(names, waiting, runnable, fires,
    threads, threads - runnable, runnable, created, ended, killed, passes, fires, timers)
end

M.stats = M.infos

--- Returns the number of threads that are ready to run.
---
--- `events.count_threads()  --> e.g. 0`
---@return integer
function M.count_threads()
  local _, runnable = core.counts()
  return runnable
end

-- The module creates its log object and loads splay.events.locks at their first use.
return setmetatable(M, {
  __index = function(t, key)
    if key == "l_o" then
      local l_o = require("splay.log").new(3, "[splay.events]")
      rawset(t, key, l_o)
      return l_o
    end
    if key == "lock" or key == "semaphore" or key == "synchronize" or key == "new_lock"
      or key == "new_semaphore" then
      for name, f in pairs(require "splay.events.locks") do
        if rawget(t, name) == nil then rawset(t, name, f) end
      end
      return rawget(t, key)
    end
    return nil
  end,
})
