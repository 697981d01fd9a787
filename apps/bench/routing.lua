-- The test bench of the routing interface. The first node lets random nodes look up keys, and
-- compares their answers. docs/reference/layers.md defines the metrics.
require "splay.base"
local measure, messages = require "splay.measure", require "splay.messages"
local parallel, proof, rpc = require "splay.parallel", require "splay.proof", require "splay.urpc"
local judge, nodes = require "bench.judge", require "splay.nodes"

local M = {}

local ASKERS = 5 -- nodes that look up a key at the same time
local KEYS, REPLICAS = 30, 3 -- of the verdict
local LOOKUP_SECONDS = 30 -- a slower lookup has failed
local COST_SECONDS = 5 -- between two samples of a node
local SPREAD_NODES = 10 -- from this size on, no node is responsible for all keys by chance

local function start_node(protocol)
  local ring = judge.start(protocol, {}, "lookup", "replicas")
  bench.changes = 0
  ring:watch("keys_changed", function() bench.changes = bench.changes + 1 end)

  -- A node that has not joined gives no answer.
  function bench.lookup(key)
    if not ring.is_ready then return nil end
    local start, done = misc.time(), {}
    events.thread(function() events.fire(done, ring:lookup(key)) end)
    local ok, owner, hops = events.wait(done, LOOKUP_SECONDS)
    return ok and owner and { owner = owner, hops = hops, seconds = misc.time() - start } or {}
  end

  function bench.replicas(key) return ring:replicas(key, REPLICAS) end
end

local function ask(node, key) return rpc.call(node, { "bench.lookup", key }, LOOKUP_SECONDS + 5) end

-- Returns the answers of random nodes, the most frequent owner among them, and its votes.
local function vote(live, key, on_owner)
  local askers, votes, winner = misc.random_pick(live, ASKERS), {}, nil
  local answers = parallel.each(askers, function(node)
    local answer = ask(node, key)
    if on_owner and answer and answer.owner then on_owner(answer.owner) end
    return answer
  end)
  for i = 1, #askers do
    local owner = answers[i] and answers[i].owner
    if owner then
      votes[owner] = (votes[owner] or 0) + 1
      if votes[owner] > (votes[winner] or 0) then winner = owner end
    end
  end
  return answers, winner, votes[winner] or 0
end

-- The measure of consistency in S. Rhea et al., "Handling Churn in a DHT", USENIX ATC 2004.
local function measure_lookups(p)
  local left = p.lookups
  for i = 1, p.lookups do
    events.thread(function()
      local key, is_accepted = "sample " .. i, {}
      -- Nodes can agree on an owner that is dead, or that doesn't take the key for its own. It's
      -- asked immediately, because under churn the key can move before the slowest answer arrives.
      local answers, winner, votes = vote(messages.nodes(), key, function(owner)
        if is_accepted[owner] ~= nil then return end
        is_accepted[owner] = false
        local own = ask(owner, key)
        is_accepted[owner] = own and own.owner == owner or false
      end)
      local has_owner = votes > misc.size(answers) / 2 and is_accepted[winner]
      for _, answer in pairs(answers) do
        local is_right = has_owner and answer.owner == winner
        measure("failed", is_right and 0 or 1)
        if is_right then measure("hops", answer.hops) end
        if is_right then measure("delay", answer.seconds) end
      end
      left = left - 1
    end)
    events.sleep(p.during / p.lookups)
  end
  while left > 0 do events.sleep(1) end
end

-- Measures the messages that this node sends in a second, while the lookups are measured.
local function measure_cost(p)
  local before = 0
  messages.every(COST_SECONDS, function()
    local sent, age = 0, misc.time() - job.started
    for kind, counts in pairs(messages.counts()) do
      if kind ~= "(receipt)" and kind ~= "(repair)" then sent = sent + counts.sent end
    end
    local is_measured = age > p.settle and age <= p.settle + p.during + COST_SECONDS / 2
    if is_measured and job.position > 1 then measure("cost", (sent - before) / COST_SECONDS) end
    before = sent
  end, COST_SECONDS)
end

-- Returns the replicas of a key, or a reason.
local function check_key(live, key)
  local _, owner, votes = vote(live, key)
  if not owner or votes < math.min(ASKERS, #live) then return "lookups fail or disagree" end
  if not nodes.find(live, owner) then return "a lookup returns a dead node" end
  local call = { "bench.replicas", key }
  local replicas = rpc.call(misc.random_pick(live), call, LOOKUP_SECONDS + 5) or {}
  local others = nodes.without(live, unpack(replicas))
  local count = math.min(REPLICAS, #live)
  if replicas[1] ~= owner or #replicas ~= count or #others ~= #live - count then
    return "`replicas` is not the owner and further live nodes"
  end
  return replicas
end

-- Returns the replicas of each key, or nil and a reason.
local function check_keys(live)
  local all, owners = parallel.times(KEYS, function(i) return check_key(live, "key " .. i) end), {}
  for _, replicas in ipairs(all) do
    if type(replicas) == "string" then return nil, replicas end
    owners[replicas[1]] = true
  end
  if misc.size(owners) == 1 and #live >= SPREAD_NODES then return nil, "one node has all keys" end
  return all
end

local function changes_of(live)
  local counts, by_node = judge.ask(live, "bench.changes"), {}
  for i, node in ipairs(live) do by_node[node] = counts[i] end
  return by_node
end

-- After a crash, the first surviving replica of a key has it, and has been told so.
local function check_takeover(before, after)
  for i, replicas in ipairs(before.keys) do
    local heir, owner = nil, after.keys[i][1]
    for _, node in ipairs(replicas) do heir = heir or after.changes[node] and node end
    if before.changes[owner] and heir and heir ~= owner then
      return "the next replica has not taken over a key"
    elseif owner ~= replicas[1] and after.changes[owner] == before.changes[owner] then
      return "a node has got a key without `keys_changed`"
    end
  end
end

--- Runs the bench as the program.
---@param default_protocol string the module to test, unless the parameter `protocol` names another
function M.run(default_protocol)
  local p = require("splay.cli").parameters {
    protocol = default_protocol, settle = 30, lookups = 100, during = 20, fail = 0.2, limit = 300,
  }
  start_node(p.protocol)
  local before -- the state before the crash

  local function property()
    local live, reason = judge.live_nodes()
    if reason then return false, reason end
    local keys, fault = check_keys(live)
    if not keys then return false, fault end
    local state = { keys = keys, changes = changes_of(live) }
    if p.fail > 0 and not before then
      before = state
      judge.crash(live, p.fail)
      return property()
    end
    fault = before and check_takeover(before, state)
    return not fault, fault or ("%d nodes agree on %d keys"):format(#live, KEYS), live
  end

  events.run(function()
    proof.announce()
    measure_cost(p)
    events.sleep(p.settle)
    if job.position == 1 then measure_lookups(p) else events.sleep(p.during) end
    proof.after_faults()
    proof.judge {
      what = "routing", rpc = rpc, limit = p.limit, property = judge.counting_missing(property),
    }
  end)
end

return M
