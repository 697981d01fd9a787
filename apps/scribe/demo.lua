-- Runs Scribe with several groups. The first node checks them, or all nodes measure delays.
--
-- Run:    splay run apps/scribe.lua -n 50 [-- groups=4 crash=0.1 ...]
--    or:  splay lua apps/scribe.lua POSITION TOTAL, once per node
-- Parameters: groups=4   number of groups
--             renewal=1  seconds between membership renewals
--             messages=0 skip the check; each group's root multicasts N messages
--             proximity=true  whether Pastry prefers nearby nodes
--             crash=0    fraction of nodes that crash within 15 seconds
--             stay       keep all nodes running after the verdict
-- Measures: with `messages`, the `delay` along the tree and the `direct` delay, in seconds, for
--    each message at each member. At the end, each node's number of `children`.
-- Prints: `groups correct: 50 nodes, 4 groups, 103 members, at most 6 children` or `groups wrong:
--    reason`, once, on the first node.
-- Proves: A message from a random node, member or not, reaches every live member of its group
--    exactly once, and no other node. Each node belongs to half of the groups, and swaps one for
--    another before the messages are sent. The property is restored after crashes.
--    `splay hunt --permanent` checks that multicasts reach all members again.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local parallel, rpc = require "splay.parallel", require "splay.urpc"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local population = require("splay.nodes").population()
local p = cli.parameters {
  groups = 4, renewal = 1, messages = 0, proximity = true, crash = 0, stay = false,
}
local crash_time = p.crash > 0 and 15 or 0 -- seconds within which instances crash
local started = misc.time()
local change_time -- seconds until memberships change
local scribe, me
local ids, received, member = {}, {}, {}

local function set_member(i, value)
  if member[i] == value then return end
  member[i] = value
  if not value then return scribe.leave(ids[i]) end
  scribe.join(ids[i], function(message)
    received[i][message] = (received[i][message] or 0) + 1
  end)
end

local function send(i, message) scribe.multicast(ids[i], message) end

-- For each group: whether this node is a member, how often a message came, how many children.
local function own_state(message)
  local state = {}
  for i = 1, p.groups do
    state[i] = {
      member = member[i] or false, count = received[i][message] or 0,
      children = scribe.children(ids[i]),
    }
  end
  return state
end

local attempt = 0

local function property()
  local now = misc.time() -- it is before the start if the clock was set back
  if started <= now and now < started + math.max(crash_time, change_time) + 3 then
    return nil, "nodes are still changing", "unfinished"
  end
  local nodes, reason = proof.alive(rpc, p.crash)
  if not nodes then return nil, reason end
  attempt = attempt + 1
  for i = 1, p.groups do
    if not rpc.acall(misc.random_pick_one(nodes), { "scribe.send", i, attempt }, 30) then
      return nil, "cannot send"
    end
  end
  events.sleep(2)
  local states, count = parallel.ask(rpc, nodes, { "scribe.state", attempt })
  if count < #nodes then return nil, "a node does not tell its state" end
  local members, most = 0, 0
  for n, state in ipairs(states) do
    for i, group in ipairs(state) do
      if group.count ~= (group.member and 1 or 0) then
        return nil, ("message %d of group %d came %d times to %s %s:%d"):format(
          attempt, i, group.count, group.member and "member" or "outsider", nodes[n].ip,
          nodes[n].port)
      end
      members, most = members + (group.member and 1 or 0), math.max(most, group.children)
    end
  end
  return true, ("%d nodes, %d groups, %d members, at most %d children"):format(
    #nodes, p.groups, members, most), nodes
end

-- Experiments ---------------------------------------------------------------------------------

local function sample_messages()
  local measure = require "splay.measure"
  local function receive(message)
    local delay = misc.time() - message.sent
    if message.from.id == me.id then return end
    local round_trip = rpc.ping(message.from)
    if round_trip then measure("delay", delay) measure("direct", round_trip / 2) end
  end
  for i = 1, p.groups do
    if math.random() < 0.5 then scribe.join(ids[i], receive) end
  end
  events.sleep(started + change_time + 10 - misc.time())
  for i = 1, p.messages * p.groups do
    events.sleep(0.2)
    local group = ids[i % p.groups + 1]
    if scribe.parent(group) == nil then -- the root
      scribe.multicast(group, { sent = misc.time(), from = me })
    end
  end
  events.sleep(5)
  local children = 0
  for i = 1, p.groups do children = children + scribe.children(ids[i]) end
  measure("children", children)
  events.exit()
end

return function(module)
  local ring = require("pastry").new { plain = "pastry" }
  local groups = module.new { plain = "scribe" }
  scribe, me, view = groups.node, ring.node.me, ring.view
  scribe.send, scribe.state, change_time = send, own_state, 6 + ring.node.join_time(population)
  for i = 1, p.groups do ids[i], received[i] = scribe.group("group " .. i), {} end
  function view.parent() return scribe.parent(scribe.group "group 1") end
  function view.status() return view.parent() ~= false and "in the tree" or "outside" end
  events.run(function()
    if proof.is_hunted() and p.messages == 0 and p.crash == 0 then
      require "scribe.recovery"(ring, groups)
    end
    cli.crash(p.crash, crash_time)
    if p.messages == 0 then events.thread(function()
      proof.judge {
        what = "groups", rpc = rpc, property = property, limit = 90 + crash_time, stay = p.stay,
      }
    end) end
    scribe.start { renewal = p.renewal, proximity = p.proximity }
    if job.position == 1 then
      for i = 1, p.groups do scribe.create(ids[i]) end
    end
    if p.messages > 0 then return sample_messages() end
    for i = 1, p.groups do set_member(i, math.random() < 0.5) end
    events.sleep(started + change_time - math.max(misc.time(), started))
    local i = math.random(p.groups)
    set_member(i, not member[i])
    i = i % p.groups + 1
    set_member(i, not member[i])
  end)
end
