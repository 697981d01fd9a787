--- Samples of what a program measures: latencies, hops, messages that arrived. One call records one
--- sample, in `splay run`, in a simulation and on a testbed.
---
--- ```lua
--- local measure = require "splay.measure"
--- measure("latency", 0.0123)         --> nil
--- measure("hops", 4, "key-17")       --> nil
--- ```
---
--- `splay run` and `splay sim` write the samples to `samples.csv` in the results, with the time and
--- the instance of each. On a testbed a sample is a line of the instance's log. `splay experiment`
--- computes mean, median and other metrics of all runs from them.
---
--- Since: 0.2
local core = require "splay.measure_core"

---@class splay.measure
---@overload fun(name: string, value: number, key?: string|number|boolean|splay.Node)
local M = {}

--- Records a sample. `measure(name, value, key)` is short for it.
---
--- `measure.record("latency", 0.0123, job.me)`
---
--- A node as the key is written as `ip:port`, and bytes that aren't UTF-8 are written as `\xff`.
---
--- Errors: a value that isn't a finite number, an empty name, a name or key longer than 100 bytes,
--- or a key of any other type.
---@param name string what is measured, the same for all its samples
---@param value number in one unit for all samples of a name
---@param key? string|number|boolean|splay.Node what the sample belongs to, such as its sender
function M.record(name, value, key) core.record(name, value, key) end

return setmetatable(M, { __call = function(_, name, value, key) core.record(name, value, key) end })
