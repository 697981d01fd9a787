--- Records measurements such as latencies, hop counts or messages delivered. Each call records one
--- sample.
---
--- ```lua
--- local measure = require "splay.measure"
--- measure("latency", 0.0123)         --> nil
--- measure("hops", 4, "key-17")       --> nil
--- ```
---
--- `splay run` and `splay sim` write the samples to `samples.csv` in the results folder, along with
--- each sample's time and instance. On a testbed, each sample becomes a line in the instance's log,
--- and `splay lua` prints the same line. `splay experiment` uses the samples to compute the mean,
--- the median and other metrics for every run.
local core = require "splay.measure_core"

---@class splay.measure
---@overload fun(name: string, value: number, key?: string|number|boolean|splay.Node)
local M = {}

--- Records a sample. You can also call the module itself, as `measure(name, value, key)`.
---
--- `measure.record("latency", 0.0123, job.me)`
---
--- If the key is a node, it is written as `ip:port`. Invalid UTF-8 bytes are written as escape
--- sequences such as `\xff`.
---
--- Errors: raises an error if the value isn't a finite number, the name is empty, the name or key
--- is longer than 100 bytes, or the key has an unsupported type.
---@param name string the quantity being measured; use the same name for all of its samples
---@param value number the measurement; use the same unit for all samples with this name
---@param key? string|number|boolean|splay.Node what the sample relates to, such as a message's
--- sender
function M.record(name, value, key) core.record(name, value, key) end

return setmetatable(M, { __call = function(_, name, value, key) core.record(name, value, key) end })
