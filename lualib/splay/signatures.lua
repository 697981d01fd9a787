--- Provides digital signatures for Byzantine fault-tolerant protocols. Every node in a job has a
--- key pair, and can verify any other node's signatures.
---
--- ```lua
--- local signatures = require "splay.signatures"
--- local vote = { "prepare", 7, "digest" }
--- local signature = signatures.sign(vote)
--- signatures.verify(job.me, vote, signature)                        --> true
--- signatures.verify(job.me, { "prepare", 8, "digest" }, signature)  --> false
--- ```
---
--- **These keys provide no security outside an experiment.** They are derived from the job's seed
--- and the node's position, so anyone can compute them.
---
--- On real sockets, a value is encoded as in `splay.messages` and signed with Ed25519. A simulation
--- substitutes a keyed hash of the same size, 64 bytes, and charges the instance for the time that
--- Ed25519 would take. Either way, no function lets a node sign on behalf of another.
---
--- Neither `sign` nor `verify` yields to other threads, so a handler can check its state, verify a
--- signature and update the state atomically. Each call just advances the instance's clock. Any
--- subsequent messages, output and measurement samples are held back until the processor has
--- finished the work, and are lost if the instance crashes first. Changes to files take effect
--- immediately.
---
--- When it advances the clock, SPLAY assumes that the CPU speed stays the same until the thread
--- next waits. SPLAY warns you if a `slow` or `pause` fault starts or ends with more than
--- 10 ms of this work outstanding. To avoid that, call `events.yield` from time to time during long
--- batches.
local core = require "splay.signatures_core"

local M = {}

local costs = { sign = 20e-6, verify = 55e-6 }

--- Signs a value with this node's key. Tables with equal contents get the same signature.
---
--- `#signatures.sign { "commit", 1 }  --> 64`
---
--- Errors: raises an error if the value can't be sent in a message (a function, for example), if
--- you pass more than one value, or if the program isn't running in a job.
---@param value any
---@param ... nil must be empty; to sign several values, put them in a table
---@return string signature
function M.sign(value, ...)
  if select("#", ...) > 0 then error("one value expected: put several into a table", 2) end
  local signature = core.sign(value, job and job.position)
  core.charge(costs.sign)
  return signature
end

--- Returns whether a signature is valid for the given node and value. The result is false if the
--- signer isn't part of the job or the signature has the wrong type, so you can pass in received
--- data without validating it first.
---
--- `signatures.verify(job.position, "text", signatures.sign("text"))  --> true`
---
--- Errors: the same as `sign`.
---@param node splay.Node|integer the signer, as a node or a position
---@param value any the value that was signed
---@param signature string
---@param ... nil must be empty
---@return boolean
function M.verify(node, value, signature, ...)
  if select("#", ...) > 0 then error("one value expected: put several into a table", 2) end
  if not core.has_job() and type(node) ~= "number" then -- the program has made its own `job`
    local is_node = type(node) == "table" or type(node) == "userdata"
    node = is_node and require("splay.nodes").find(job.nodes, node)
  end
  local is_valid = core.verify(node, value, signature)
  core.charge(costs.verify)
  return is_valid
end

--- Sets how much time a simulation charges this instance for each operation. The defaults are 20 µs
--- for `sign` and 55 µs for `verify`.
---
--- `signatures.set_costs { sign = 0.0005, verify = 0.001 }`
---
--- Errors: raises an error if a field is unknown, or if a cost isn't a non-negative number.
---@param settings { sign?: number, verify?: number } the costs, in seconds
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
