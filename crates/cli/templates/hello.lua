-- Each instance prints its position, then a few ticks.
--
-- Run:    splay run hello.lua -n 5
-- Test:   splay test hello_test.lua
-- Prints: `hello, I am instance 1 of 5`, then `tick 1`, `tick 2`, ...
require "splay.base" -- sets the globals events, misc, log and socket

local M = {}

-- Settings: change them here, or from a test.
M.ticks = 3 -- number of ticks
M.period = 0.2 -- seconds between two ticks

-- Returns the first line to print. `job` describes the run: `job.position` is this instance's
-- number, starting at 1, and `job.total` is the number of instances.
function M.greeting()
  return ("hello, I am instance %d of %d"):format(job.position, job.total)
end

-- Prints the ticks with `say`. While a thread sleeps, the others run.
function M.tick(say)
  for i = 1, M.ticks do
    events.sleep(M.period)
    say("tick " .. i)
  end
  return M.ticks
end

-- The first thread. The program ends when no thread is left.
function M.main()
  print(M.greeting())
  M.tick(print)
end

-- A test that requires this file has no `job`, so nothing runs.
if job then events.run(M.main) end

return M
