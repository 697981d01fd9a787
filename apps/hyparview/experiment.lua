-- The experiment of the HyParView and Plumtree papers, for the parameter `sample` of hyparview.lua.
-- The nodes join one after another, run their rounds, and some fail. Then messages spread one at a
-- time, with no round between them. This file changes no view.
local graph, measure = require "splay.graph", require "splay.measure"
local messages, observer = require "splay.messages", require "splay.observer"

local M = {}

local JOIN_SECONDS = 0.05 -- between two joins
local PAUSE_SECONDS = 100 -- after the last period, so that its repairs end before the failures
local MESSAGE_SECONDS = 4 -- between two messages

local me, on = messages.me(), messages.on
local total = job.total or #job.nodes
local p, protocol, tree -- the arguments of `run`

local function sleep_until(time) events.sleep(math.max(0, job.started + time - misc.time())) end

-- Makes a call in all instances at once. Returns the answers in the order of the instances.
local function look(call)
  local answers, list = assert(observer.look(call)), {}
  for position = 1, total do list[#list + 1] = answers[position] end
  return list
end

-- Failures ------------------------------------------------------------------------------------

local has_failed = false

-- An exit would close the connections, and so warn all neighbours. Like a machine after a power
-- failure, this node is silent, and answers each message with a reset. A fault script can call the
-- function too: runs that differ only in that script share the simulation of their rounds.
function fail()
  has_failed = true
  for kind in pairs(misc.merge(on)) do
    on[kind] = nil -- the replacement is no accident, and needs no warning
    on[kind] = function(from) protocol.send(from, "reset") end
  end
  function on.reset() end
end

on.fail = fail

function on.reset(from) protocol.broken(from) end

function survivor() return not has_failed and me or nil end

function neighbourhood() return not has_failed and { node = me, links = view.links() } or nil end

-- The survivors in the largest connected part of their active views.
local function largest_part()
  local all, unvisited, largest = look "neighbourhood", {}, {}
  for _, one in ipairs(all) do unvisited[one.node] = one.links end
  for _, one in ipairs(all) do
    local part, stack = {}, { one.node }
    while stack[1] do
      local node = table.remove(stack)
      for _, other in ipairs(unvisited[node] or {}) do stack[#stack + 1] = other end
      if unvisited[node] then part[#part + 1], unvisited[node] = node, nil end
    end
    if #part > #largest then largest = part end
  end
  return largest
end

-- Messages ------------------------------------------------------------------------------------

function on.originate(_, id) tree.spread(id, {}, 0, me) end

function received(id)
  if has_failed then return end
  local counts = messages.counts()
  return {
    hops = tree.hops[id],
    copies = counts.gossip.received,
    control = counts.i_have.received + counts.graft.received + counts.prune.received,
  }
end

local earlier = { copies = 0, control = 0 } -- the counters after the previous message

local function record_message(id)
  local all = look { "received", id }
  local reached, last, copies, control = 0, 0, 0, 0
  for _, one in ipairs(all) do
    if one.hops then reached, last = reached + 1, math.max(last, one.hops) end
    copies, control = copies + one.copies, control + one.control
  end
  measure("reliability", reached / #all, id)
  measure("last_hop", last, id)
  measure("control", control - earlier.control, id)
  if reached > 1 then measure("redundancy", (copies - earlier.copies) / (reached - 1) - 1, id) end
  earlier = { copies = copies, control = control }
end

-- The first instance directs the experiment, even if its node has failed.
local function direct(messages_begin)
  sleep_until(messages_begin - MESSAGE_SECONDS)
  local failing = misc.random_pick(look "survivor", math.floor(p.fail * total + 0.5))
  for _, node in ipairs(failing) do protocol.send(node, "fail") end
  sleep_until(messages_begin)
  local survivors = misc.shuffle(look "survivor")
  assert(#survivors > 0, "no node survives: choose a lower `fail`")
  if #survivors == total then assert(graph.record()) end
  local senders = math.min(p.senders, #survivors)
  for id = 1, p.messages do
    local sender = survivors[senders > 0 and id % senders + 1 or math.random(#survivors)]
    if p.connected then sender = misc.random_pick_one(largest_part()) end
    protocol.send(sender, "originate", id)
    events.sleep(MESSAGE_SECONDS)
    record_message(id)
  end
end

-- The first message starts after total / 20 + (sample + 1) * period + 100 seconds.
function M.run(parameters, functions, plumtree)
  p, protocol, tree = parameters, functions, plumtree
  local rounds_begin = total * JOIN_SECONDS
  local rounds_end = rounds_begin + p.sample * p.period
  local messages_begin = rounds_end + p.period + PAUSE_SECONDS
  sleep_until(job.position * JOIN_SECONDS)
  protocol.join()
  sleep_until(rounds_begin)
  local stop_rounds = messages.every(p.period, protocol.round)
  sleep_until(rounds_end)
  stop_rounds()
  if job.position == 1 then direct(messages_begin) end
  sleep_until(messages_begin + p.messages * MESSAGE_SECONDS + 1)
  events.exit()
end

return M
