-- The convergence checks of the demonstrations, which `splay hunt --permanent` relies on: after the
-- last fault, the core has to recover and stay that way. Only hunts load this module.
--
-- Keep the conditions of this module in local variables. A condition that refers to the whole
-- module would count as different in each instance, so that all of them would evaluate it.
local check, events = require "splay.check", require "splay.events"
local messages, proof = require "splay.messages", require "splay.proof"

local M = {}

local PROBE_SECONDS = 3 -- between two broadcasts of a node, which have twice as long to arrive
local LAG_SECONDS = 10 -- for a command to be answered, and again for all replicas to execute it
local POLL_SECONDS = 0.5

--- What a node exposes. Each protocol adds its own fields.
---@class bench.recovery.state
---@field position integer set by `demand`
---@field has_joined boolean? false: the node is still trying to join
---@field links integer[]? the positions of its neighbours, none of which may be dead
---@field [string] any

---@alias bench.recovery.states bench.recovery.state[]

--- Returns the positions of some nodes.
---@param nodes table[]
---@return integer[]
function M.positions(nodes)
  local positions = {}
  for i, node in ipairs(nodes) do positions[i] = messages.node(node).position end
  return positions
end

local function states_of(nodes)
  local states = {}
  for _, node in ipairs(nodes) do states[#states + 1] = node.state and node.state.recovery end
  return states
end

local function by_position(core, outsiders)
  local live = {}
  for _, states in ipairs { core, outsiders } do
    for _, state in ipairs(states) do live[state.position] = state end
  end
  return live
end

-- Adds what all protocols promise to a condition. A join may lead through any live node, so it
-- only has to succeed if all of them are in the core.
local function with_common_demands(condition)
  return function(core_nodes, other_nodes)
    local core, outsiders, joined = states_of(core_nodes), states_of(other_nodes), {}
    local live = by_position(core, outsiders)
    for _, node in ipairs(core) do
      if node.has_joined ~= false then
        joined[#joined + 1] = node
      elseif not outsiders[1] then
        return false, ("node %d has not joined"):format(node.position)
      end
      for _, other in ipairs(node.links or {}) do
        if not live[other] then
          return false, ("node %d still links to dead node %d"):format(node.position, other)
        end
      end
    end
    return condition(joined, outsiders)
  end
end

--- Declares the convergence check of a program. Every node calls it at the start.
---
--- In a run with a verdict, the judge demands the recovery instead, and it also allows for slow TCP
--- connections and for the faults of `--faults`.
---@param name string
---@param within number seconds after the last fault
---@param condition function gets the states of the core's nodes that have joined, and those of the
--- live nodes outside the core. It returns whether it holds, and a reason if not
---@param observe fun(): (fun(): table) starts any load that the check needs, and returns the
--- function that makes this node's state
---@param masks_loss boolean? lost packets never break the condition. An overlay may drop a live
--- neighbour after any long series of losses, so under heavy loss it can't promise to stay right
function M.demand(name, within, condition, observe, masks_loss)
  local _, is_judged = proof.is_hunted()
  if is_judged or not masks_loss and proof.loss_allowance() > within then return end
  local get_state = observe()
  check.expose(function()
    local state = get_state()
    state.position = job.position
    return { recovery = state }
  end)
  check.converges(name, within, with_common_demands(condition))
end

-- Membership ----------------------------------------------------------------------------------

--- Whether the links of the live nodes, in either direction, connect all nodes of the core.
---@param core bench.recovery.states
---@param outsiders bench.recovery.states
---@return boolean
---@return string? reason
function M.is_connected(core, outsiders)
  if not core[1] then return true end
  local live, is_reached = by_position(core, outsiders), { [core[1].position] = true }
  repeat
    local has_grown = false
    for position, node in pairs(live) do
      for _, other in ipairs(node.links or {}) do
        if live[other] and is_reached[position] ~= is_reached[other] then
          is_reached[position], is_reached[other], has_grown = true, true, true
        end
      end
    end
  until not has_grown
  for _, node in ipairs(core) do
    if not is_reached[node.position] then
      return false, ("no path connects nodes %d and %d"):format(core[1].position, node.position)
    end
  end
  return true
end

-- Broadcast -----------------------------------------------------------------------------------

--- A node's part in `is_delivered`. Expose it as the field `probes`.
---@class bench.recovery.probes
---@field due string? its latest broadcast that has had the time to arrive
---@field received table<string, true> its recent deliveries

--- Lets this node broadcast a short text every few seconds.
---@param broadcast fun(text: string)
---@return bench.recovery.probes probes
---@return fun(text: any) deliver to be called with each delivery; it ignores other values
function M.start_probes(broadcast)
  local probes = { received = {} }
  events.periodic(PROBE_SECONDS, function()
    local text = ("probe %x"):format(math.random(2 ^ 30)) -- a restarted node repeats none
    events.thread(function()
      events.sleep(2 * PROBE_SECONDS)
      probes.due = text
    end)
    events.thread(function() broadcast(text) end)
  end)
  local function deliver(text)
    if type(text) ~= "string" or not text:find("^probe ") then return end
    probes.received[text] = true
    events.thread(function()
      events.sleep(4 * PROBE_SECONDS)
      probes.received[text] = nil
    end)
  end
  return probes, deliver
end

--- Whether the broadcasts of each node of the core reach all of them.
---@param core bench.recovery.states
---@return boolean
---@return string? reason
function M.is_delivered(core)
  for _, origin in ipairs(core) do
    local text = origin.probes.due
    for _, node in ipairs(text and core or {}) do
      if not node.probes.received[text] then
        return false, ("node %d lacks `%s` of node %d"):format(node.position, text, origin.position)
      end
    end
  end
  return true
end

-- Logs ----------------------------------------------------------------------------------------

--- A client's part in `is_executed`. Expose it as the field `client`.
---@class bench.recovery.client
---@field is_stuck boolean it has been waiting for an answer for too long
---@field due integer the place in the log of its latest command that all replicas must have by now

--- Observes a client that submits one command after another.
---@param submit fun(...: any): integer returns the place of the command in the log
---@return bench.recovery.client client
---@return fun(...: any): integer submit to be called instead
function M.watch_client(submit)
  local client, answers = { is_stuck = false, due = 0 }, 0
  local function after_lag(action)
    events.thread(function()
      events.sleep(LAG_SECONDS)
      action()
    end)
  end
  return client, function(...)
    local before = answers
    after_lag(function() client.is_stuck = client.is_stuck or answers == before end)
    local place = submit(...)
    answers, client.is_stuck = answers + 1, false
    after_lag(function() client.due = place end)
    return place
  end
end

--- Remembers a value for as long as the clients may wait for an answer. If it excuses them, their
--- deadline then restarts when the excuse ends.
---@param get fun(): any must not return nil
---@return fun(): any[] recent returns the present value, and the earlier ones that differ
function M.remember(get)
  local earlier = {} -- the latest first
  events.periodic(POLL_SECONDS, function()
    table.insert(earlier, 1, get())
    earlier[LAG_SECONDS / POLL_SECONDS + 2] = nil
  end)
  return function()
    local recent = { get() }
    for _, value in ipairs(earlier) do
      if value ~= recent[#recent] then recent[#recent + 1] = value end
    end
    return recent
  end
end

--- Whether all clients get answers, and all replicas have executed these commands and agree on
--- them. The clients never stop, so a replica may lack the latest commands.
---@param clients bench.recovery.states
---@param replicas bench.recovery.states with the `length` and the `digest` of what they executed
---@return boolean
---@return string? reason
function M.is_executed(clients, replicas)
  local due, by_length = 0, {}
  for _, node in ipairs(clients) do
    if node.client.is_stuck then
      return false, ("the client of node %d gets no answer"):format(node.position)
    end
    due = math.max(due, node.client.due)
  end
  for _, node in ipairs(replicas) do
    local other = by_length[node.length] or node
    if node.length < due then
      return false, ("replica %d has executed %d of %d"):format(node.position, node.length, due)
    elseif node.digest ~= other.digest then
      return false, ("replicas %d and %d differ"):format(other.position, node.position)
    end
    by_length[node.length] = node
  end
  return true
end

return M
