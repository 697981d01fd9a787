--- Runs threads and provides events, timers and locks. A thread is a coroutine that the scheduler
--- resumes. Strings name threads. Times are in seconds. The module `splay.locks` implements
--- `events.lock`, `events.semaphore` and `events.synchronize`.
---
--- Since: 0.1
--- Manual: 'splay.events'

local core, base = require "splay.events_core", require "splay.base_core"
local type, pairs, setmetatable = type, pairs, setmetatable
local getinfo = debug.getinfo
local wait, fire = core.wait, core.fire
local isyieldable = coroutine.isyieldable

---@class splay.events
---@field l_o splay.log.Object log object of the module, with level 3
local M = {}

--- Name of a thread, equal to `tostring(coroutine)`.
---@alias splay.thread string

--- Fires an event, which resumes every thread that waits for it. A thread that begins to wait
--- before the next pass of the scheduler resumes too. The function does not yield.
---
--- `events.fire("ready", 42)  --> true`
--- `events.fire("ready", 43)  --> false`
---
--- Manual: 'splay.events'
---@param event any name of the event: any value except nil and false
---@param ... any `wait` returns them to the waiting threads
---@return boolean fired false if the event was fired before and is not delivered yet
M.fire = fire

--- Waits for an event.
---
--- ```lua
--- events.thread(function() events.fire("ready", 42) end)
--- events.wait("ready", 1)  --> true, 42
--- events.wait("never", 1)  --> false, "timeout"
--- ```
---
--- Errors: `false, "timeout"` after the timeout. Raises an error outside of a thread.
--- Manual: 'splay.events'
---@async
---@param event any
---@param timeout? number seconds
---@return any ... without a timeout: the arguments of `fire`; with a timeout: true and these
--- arguments, or false and "timeout"
M.wait = wait

--- Suspends the current thread for a time.
---
--- `events.sleep(0.5)  --> true`
---
--- Errors: raises an error outside of a thread.
--- Manual: 'splay.events'
---@async
---@param seconds? number nil or a negative number has the effect of `yield`
---@return true
M.sleep = core.sleep

--- Lets the other threads run.
---
--- `events.yield()  --> true`
---
--- Errors: raises an error outside of a thread.
--- Manual: 'splay.events'
---@async
---@return true
M.yield = core["yield"]

--- Returns the state of a thread.
---
--- `events.status(events.thread(function() end))  --> "suspended"`
---
--- Manual: 'splay.events'
---@param thread splay.thread
---@return "running"|"suspended"|"normal"|"dead"
M.status = core.status

--- Tells whether a thread has ended.
---
--- `events.dead("thread: 0x0")  --> true`
---
--- Manual: 'splay.events'
---@param thread splay.thread
---@return boolean
M.dead = core.dead

--- Creates a thread for each function. The threads run when the current thread yields.
---
--- `events.thread(function() events.fire("begun") end)`
--- `events.wait("begun", 1)  --> true`
---
--- Manual: 'splay.events'
---@param f function|thread|(function|thread)[]
---@return splay.thread|splay.thread[] name name of the thread; for a table, an array of names
function M.thread(f)
  if type(f) ~= "table" then return core.thread(f, true) end
  local names = {}
  for _, one in pairs(f) do
    names[#names + 1] = core.thread(one, true)
  end
  return names
end
local thread = M.thread

--- Kills threads. The function does not return if it kills the current thread.
---
--- ```lua
--- local t = events.thread(function() events.sleep(60) end)
--- events.kill(t)  --> true
--- events.dead(t)  --> true
--- ```
---
--- Errors: `nil, "not found"` for a thread that has ended.
--- Manual: 'splay.events'
---@param thread splay.thread|splay.thread[]
---@return true|nil|table result true, or nil and "not found"; for a table, an array of results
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

--- Starts the scheduler from the main chunk. The function returns when no thread can run again.
---
--- ```lua not run: it is the main chunk that calls it
--- events.run(function()
---   print("hello")
--- end)
--- ```
---
--- Manual: 'splay.events'
---@param f? function|function[] function of the first thread, or several functions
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

--- Ends the application after 0.1 s, so that it can still send pending answers.
---
--- ```lua not run: it ends the application
--- events.exit()
--- ```
---
--- Manual: 'splay.events'
function M.exit()
  core.thread(function()
    core.sleep(0.1)
    base.globals().os.exit()
  end)
end

--- Calls functions periodically, each call in a new thread. The first call comes after one period.
--- The periods do not drift.
---
--- Without `force`, the module skips the call of a function whose last call still runs. It logs a
--- warning at the tenth skipped call, and again each time that their number has doubled.
---
--- ```lua
--- local n = 0
--- local ticker = events.periodic(5, function() n = n + 1 end)
--- events.sleep(16)
--- events.kill(ticker)
--- n  --> 3
--- ```
---
--- Manual: 'splay.events'
---@overload fun(f: function|function[], period: number, force?: boolean): splay.thread
---@param period number seconds; the first two arguments can be in either order
---@param f function|function[]
---@param force? boolean true: call a function even if its last call still runs
---@return splay.thread ticker thread to kill to stop the calls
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

--- Calls a function in rounds that all instances begin at the same time: at each multiple of the
--- period after the start of the job. Papers that simulate by cycles assume such
--- rounds. Each call has a new thread and gets the number of the round, which counts from 1.
---
--- ```lua
--- local heard
--- local ticker = events.rounds(10, function(round) heard = round end)
--- events.sleep(11)
--- events.kill(ticker)
--- type(heard)  --> "number"
--- ```
---
--- On real machines, rounds begin as close to each other as the machines' clocks are.
---
--- Since: 0.2
---@param period number seconds
---@param f fun(round: integer)
---@return splay.thread ticker thread to kill to stop the calls
function M.rounds(period, f)
  local time = require("splay.misc_core").time
  local start = (base.globals().job or {}).started or time()
  return core.thread(function()
    -- A timer that is early by a rounding error must not begin a round twice.
    local round = math.floor((time() - start) / period + 1e-6)
    while true do
      round = math.max(round, math.floor((time() - start) / period)) + 1
      core.sleep(start + round * period - time())
      local now = round
      core.thread(function() f(now) end)
    end
  end)
end

--- Describes the activity of the scheduler in three lines.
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

--- Counts the threads that are ready to run.
---
--- `events.count_threads()  --> such as 0`
---@return integer
function M.count_threads()
  local _, runnable = core.counts()
  return runnable
end

-- The module creates its log object and loads splay.locks at their first use.
return setmetatable(M, {
  __index = function(t, key)
    if key == "l_o" then
      local l_o = require("splay.log").new(3, "[splay.events]")
      rawset(t, key, l_o)
      return l_o
    end
    if key == "lock" or key == "semaphore" or key == "synchronize" or key == "new_lock"
      or key == "new_semaphore" then
      for name, f in pairs(require "splay.locks") do
        if rawget(t, name) == nil then rawset(t, name, f) end
      end
      return rawget(t, key)
    end
    return nil
  end,
})
