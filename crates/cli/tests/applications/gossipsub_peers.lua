-- Scripted peers of one GossipSub node, which is the first instance. They record its messages.
-- The second instance runs the scenario with the name `SCENARIO`, and prints `passed`.
require "splay.base"
local messages, observer = require "splay.messages", require "splay.observer"
local rpc = require "splay.urpc"

local links, node = messages.reliable(), job.first
local TOPICS = { blocks = true, other = true } -- the node subscribes to the first one

local function now() return misc.time() - job.started end

local function at(time) events.sleep(time - now()) end

local function send(kind, ...) links.send(node, kind, ...) end

function messages.on.keepalive() end
function messages.on.probe(from) messages.send(from, "alive") end

inbox = {}
for _, kind in ipairs { "subscriptions", "graft", "prune", "publish", "i_have", "i_want" } do
  messages.on[kind] = function(_, ...)
    inbox[#inbox + 1] = { kind = kind, time = now(), peer = job.position, ... }
  end
end

-- The messages of a kind that all peers have received since a time.
local function received(kind, since)
  local list = {}
  for _, of_peer in pairs(observer.look "inbox") do
    for _, message in ipairs(of_peer) do
      if message.kind == kind and message.time >= since then list[#list + 1] = message end
    end
  end
  return list
end

-- Waits until `to`, and demands this number of messages between both times.
local function expect(count, kind, from, to)
  at(to)
  local list = received(kind, from)
  assert(#list == count, ("%d times %s from %g s to %g s"):format(#list, kind, from, to))
  return list
end

local function receivers(list)
  local positions = {}
  for i, message in ipairs(list) do positions[i] = message.peer end
  table.sort(positions)
  return table.concat(positions, " ")
end

local scenarios = {}

function scenarios.backoff()
  expect(1, "graft", 0, 10)
  send("prune", "blocks", 30)
  expect(0, "graft", 10, 40)
  expect(1, "graft", 40, 43)
  send("prune", "blocks", 30)
  at(50)
  send("graft", "blocks") -- too early: the wait starts again, with the node's own 60 s
  assert(expect(1, "prune", 50, 51)[1][2] == 60)
  expect(0, "graft", 43, 110)
  expect(1, "graft", 110, 113)
end

function scenarios.membership()
  at(10)
  send("hello", TOPICS) -- as after a broken link
  expect(1, "graft", 10, 11)
  send("graft", "other")
  expect(1, "prune", 11, 12)
  rpc.call(node, { "leave", "blocks" })
  assert(expect(1, "prune", 12, 13)[1][2] == 10)
  rpc.call(node, { "join", "blocks" })
  expect(0, "graft", 13, 22)
  expect(1, "graft", 22, 25)
end

-- Without a mesh, the one peer gets all gossip.
function scenarios.cache()
  at(10)
  local id = rpc.call(node, { "publish", "blocks", "" })
  at(13.9)
  send("i_want", { id })
  expect(1, "publish", 10, 15.1)
  send("i_want", { id })
  expect(0, "publish", 15.1, 20)
  expect(3, "i_have", 10, 128)
  send("i_have", "blocks", { id })
  expect(0, "i_want", 128, 131)
  send("i_have", "blocks", { id })
  expect(0, "i_want", 131, 132) -- the specification would have forgotten the identifier by now
end

-- Six of 40 peers: two random choices are equal once in 3.8 million times.
function scenarios.fanout()
  local function publish_at(time)
    at(time)
    rpc.call(node, { "publish", "other", "" })
    return receivers(expect(6, "publish", time, time + 1))
  end
  assert(publish_at(10) == publish_at(68), "the fanout changes")
  assert(publish_at(70) ~= publish_at(132), "the fanout does not expire")
  local fanout = publish_at(140)
  rpc.call(node, { "join", "other" })
  assert(receivers(expect(6, "graft", 141, 142)) == fanout, "a join ignores the fanout")
end

-- The specification: three heartbeats tell a given peer with the probability 1 - 0.75^3 = 0.578.
-- The mean of 100 messages to 40 peers has a standard error below 0.008.
function scenarios.adaptive_gossip()
  for i = 1, 100 do
    at(5 + 5 * i)
    rpc.call(node, { "publish", "blocks", "" })
  end
  local told = {}
  for _, message in ipairs(expect(100 * 3 * 10, "i_have", 0, 510)) do
    told[message.peer .. " " .. message[2][1]] = true
  end
  local fraction = misc.size(told) / (100 * 40)
  assert(math.abs(fraction - 0.578) < 0.024, fraction)
end

events.run(function()
  at(0.5)
  send("hello", TOPICS)
  if job.position > 2 then return end
  scenarios[SCENARIO]()
  print "passed"
end)
