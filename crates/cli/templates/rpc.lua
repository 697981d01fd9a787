-- Remote calls: each instance adds 1 to the counter of a random instance.
--
-- Run:    splay run rpc.lua -n 5
-- Test:   splay test rpc_test.lua
-- Prints: `instance 4 has counted 1 for me`, or the reason why the call failed.
require "splay.base"
local rpc = require "splay.rpc"

local M = {}

-- Settings: change them here, or from a test.
M.pause = 1 -- seconds for the others to start, and at the end to finish their calls
M.timeout = 5 -- seconds until a call fails

-- Remote callers can call global functions by name. Arguments and results are plain data.
local count = 0

function add(n)
  if type(n) ~= "number" then error("expected a number", 0) end
  count = count + n
  return job.position, count
end

-- Calls `add` on a node and returns a line about the result.
function M.ask(node)
  -- `acall` returns true and an array of results, or false and a reason: a timeout, a remote error.
  local ok, results = rpc.acall(node, { "add", 1 }, M.timeout)
  if not ok then return ("%s:%d did not answer: %s"):format(node.ip, node.port, results) end
  return ("instance %d has counted %d for me"):format(results[1], results[2])
end

function M.main()
  assert(rpc.server(job.me)) -- serves calls in threads of its own
  events.sleep(M.pause)
  local peer = misc.random_pick(job.nodes)
  print(M.ask(peer))
  events.sleep(M.pause)
  events.exit() -- the server would run forever
end

-- A test that requires this file has no `job`, so nothing runs.
if job then events.run(M.main) end

return M
