--- The cost of computation. A simulated program takes no time for its own instructions; it states
--- here which work matters for its results.
---
--- ```lua
--- local cpu = require "splay.cpu"
--- local began = misc.time()
--- cpu.spend(0.002)
--- misc.time() - began > 0.0019  --> true
--- ```
---
--- Since: 0.3
local core = require "splay.cpu_core"

local M = {}

--- Keeps the instance's processor busy for a time, and waits until that work is done. The processor
--- does the work of all threads in the order of their calls. Timers and messages wait until the
--- present piece ends; threads that were ready at the call still run. The time counts as CPU time
--- of the instance. The faults `slow` and `pause` act on unfinished work while they last, and the
--- work of a killed thread is dropped.
---
--- On real sockets the instance waits in the same way, and other instances run meanwhile. Other
--- threads can change the program's state during the call, as during `events.sleep`.
---
--- `cpu.spend(0.0005)`
---
--- Errors: a time that is negative or longer than an hour.
---@param seconds number with 0 it returns at once
function M.spend(seconds) core.spend(seconds) end

return M
