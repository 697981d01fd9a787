--- Makes many function calls or remote calls concurrently. The calls run in separate threads, and
--- the results are returned in input order.
local events = require "splay.events"

local M = {}

-- Calls at the same time: enough that a few silent nodes do not delay the others.
local WIDTH = 64

--- Calls a function concurrently on every element of an array, using up to 64 threads by default.
---
--- `parallel.each({1, 2, 3}, function(x) events.sleep(1) return x * x end)  --> {1, 4, 9}`
---
--- Errors: propagates the first error raised by any call.
---@async
---@param list any[]
---@param f fun(element: any, index: integer): any
---@param width integer? the maximum number of concurrent threads; defaults to 64
---@return table results each call's first result (possibly nil), at the same index as the
--- corresponding element of `list`
function M.each(list, f, width)
  local results, taken, running = {}, 0, math.min(width or WIDTH, #list)
  local unstarted, failed = running, nil
  local function work()
    unstarted = unstarted - 1
    while taken < #list and not failed do
      taken = taken + 1
      local i = taken
      local ok, result = pcall(f, list[i], i)
      if ok then results[i] = result else failed = failed or { result } end
      -- Even calls that never wait get their own threads, so that they can use several cores.
      if #list - taken <= unstarted then break end
    end
    running = running - 1
    if running == 0 then events.fire(results) end
  end
  for _ = 1, running do events.thread(work) end
  if running > 0 then events.wait(results) end
  if failed then error(failed[1], 0) end
  return results
end

--- Runs a function in `n` threads and waits for all of them to finish.
---
--- `parallel.times(3, function(i) return i * i end)  --> {1, 4, 9}`
---
--- Errors: propagates the first error raised by any call.
---@async
---@param n integer the number of threads
---@param f fun(i: integer): any
---@return table results each thread's first result, which may be nil
function M.times(n, f)
  local numbers = {}
  for i = 1, n do numbers[i] = i end
  return M.each(numbers, f, n)
end

--- Makes the same remote call to many nodes, up to 64 at a time.
---
--- ```lua
--- function add(a, b) return a + b end
--- rpc.server(20002)
--- parallel.ask(rpc, { job.nodes[1], job.nodes[2] }, { "add", 1, 2 })  --> { nil, 3 }, 1
--- ```
---@async
---@param rpc table the RPC module that the nodes use to serve calls
---@param nodes splay.Node[]
---@param call string|table the call to make, as for `rpc.call`
---@param timeout number? how long to wait for each node, in seconds; defaults to 3
---@return table answers the first result from each node, at the same index as in `nodes`; the entry
--- is nil if the node didn't respond
---@return integer count the number of nodes that responded
function M.ask(rpc, nodes, call, timeout)
  local count = 0
  local answers = M.each(nodes, function(node)
    local ok, results = rpc.acall(node, call, timeout or 3)
    if not ok then return nil end
    count = count + 1
    return results[1]
  end)
  return answers, count
end

return M
