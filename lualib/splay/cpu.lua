--- Models the cost of computation. In a simulation, a program's own instructions take no time, so
--- use this module to account for any work that affects your results.
---
--- ```lua
--- local cpu = require "splay.cpu"
--- local began = misc.time()
--- cpu.spend(0.002)
--- misc.time() - began > 0.0019  --> true
--- ```
local core = require "splay.cpu_core"

local M = {}

--- Keeps one of the instance's cores busy for the given duration, and waits until the work is done.
--- An instance has one core unless you pass `--cores`, and threads get a core in FIFO order. While
--- all cores are busy, timers and messages are held up until a piece of work finishes, but threads
--- that were already runnable at the time of the call still run. The time counts towards the
--- instance's CPU time. While a `slow` or `pause` fault is active, it affects any unfinished work.
--- If a thread is killed, its work is discarded.
---
--- On real sockets, the instance waits in the same way, and other instances run in the meantime. As
--- with `events.sleep`, other threads can change the program's state during the call.
---
--- `cpu.spend(0.0005)`
---
--- Errors: raises an error if the duration is negative or longer than an hour.
---@param seconds number how long the work takes; 0 returns immediately
function M.spend(seconds) core.spend(seconds) end

return M
