--- Digital signatures for Byzantine protocols. Each node of a job has a key pair, and can verify
--- the signatures of all others.
---
--- ```lua
--- local signatures = require "splay.signatures"
--- local vote = { "prepare", 7, "digest" }
--- local signature = signatures.sign(vote)
--- signatures.verify(job.me, vote, signature)                        --> true
--- signatures.verify(job.me, { "prepare", 8, "digest" }, signature)  --> false
--- ```
---
--- **These keys protect nothing outside an experiment.** They follow from the job's seed and the
--- node's position, so anybody can compute them.
---
--- On real sockets a signature is an Ed25519 signature of the value's encoding in `splay.messages`.
--- A simulation uses a keyed hash of the same size, 64 bytes, and charges the time of Ed25519. In
--- either case a node has no function that signs for another.
---
--- Neither function lets other threads run, so a handler that tests, verifies and sets is atomic.
--- The cost advances the clock of the instance. Messages, lines and samples that follow it leave
--- when the processor has done the work, and a crash before that loses them. Files change at once.
--- The clock assumes the present speed until the thread waits. A run warns if `slow` or `pause`
--- begins or ends with more than 10 ms of such work left: call `events.yield` within long batches.
---
--- Since: 0.3
local core, cpu = require "splay.signatures_core", require "splay.cpu"

local M = {}

local costs = { sign = 20e-6, verify = 55e-6 }

-- The thread waits only where a simulation repeats an earlier release.
local function charge(operation)
  if not core.charge(costs[operation]) then cpu.spend(costs[operation]) end
end

--- Signs a value with the key of this node. Tables with equal contents have equal signatures.
---
--- `#signatures.sign { "commit", 1 }  --> 64`
---
--- Errors: a value that no message can carry, such as a function; several values; a program without
--- a job.
---@param value any
---@param ... nil
---@return string signature
function M.sign(value, ...)
  if select("#", ...) > 0 then error("one value expected: put several into a table", 2) end
  local signature = core.sign(value, job and job.position)
  charge("sign")
  return signature
end

--- Returns whether a node has signed a value. A signer that is no node of the job and a signature
--- of another type give false, so a program can pass on what it has received.
---
--- `signatures.verify(job.position, "text", signatures.sign("text"))  --> true`
---
--- Errors: as `sign`.
---@param node splay.Node|integer a node or its position
---@param value any
---@param signature string
---@param ... nil
---@return boolean
function M.verify(node, value, signature, ...)
  if select("#", ...) > 0 then error("one value expected: put several into a table", 2) end
  if not core.has_job() and type(node) ~= "number" then -- the program has made its own `job`
    local is_node = type(node) == "table" or type(node) == "userdata"
    node = is_node and require("splay.nodes").find(job.nodes, node)
  end
  local is_valid = core.verify(node, value, signature)
  charge("verify")
  return is_valid
end

--- Sets the seconds that this instance is charged in a simulation. The defaults are 20 µs for
--- `sign` and 55 µs for `verify`.
---
--- `signatures.set_costs { sign = 0.0005, verify = 0.001 }`
---
--- Errors: another field, or a cost that is no number of at least 0.
---@param settings { sign?: number, verify?: number }
function M.set_costs(settings)
  for operation, seconds in pairs(settings) do
    if not costs[operation] then
      error(("`%s` has no cost: set `sign` or `verify`"):format(tostring(operation)), 2)
    end
    if type(seconds) ~= "number" or not (seconds >= 0) then
      error(("the cost of `%s` must be a number of seconds"):format(operation), 2)
    end
  end
  for operation, seconds in pairs(settings) do costs[operation] = seconds end
end

return M
