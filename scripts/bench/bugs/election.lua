-- Raft's election with PreVote and CheckQuorum. Instance 1 is a client; the others are servers.
-- A leader serves after a majority has answered 8 of its heartbeats, the time that it needs to load
-- its state. The claim: the client is served as long as it reaches a majority of servers that reach
-- each other.
-- bug=no_prevote      a server that does not hear the leader deposes it, again and again
-- bug=no_checkquorum  a leader without a majority stays, and its followers refuse all others
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local bug = require("splay.cli").parameters { bug = "none" }.bug
local on, me, servers = messages.on, job.position, {}
for i = 2, #job.nodes do if i ~= me then servers[#servers + 1] = messages.node(job.nodes[i]) end end
check.assume_no("delay reorder", "progress needs messages that are faster than the timeouts")

if me == 1 then
  local served = 0
  function on.served() served = served + 1 end
  return events.run(function()
    messages.every(1, function() messages.broadcast(servers, "request") end)
    while true do
      local before = served
      check.eventually("the client is served", function() return served > before end, 20)
      repeat events.sleep(1) until served > before
    end
  end)
end

local disk, records = assert(require("splay.journal").open("term"))
local term, voted = unpack(records[#records] or { 0, 0 })
local role, votes, quiet, patience = "follower", {}, 0, math.random(4, 8)
local lease, rounds, answered = 0, 0, false
local function set(t, vote, new_role)
  term, voted, role = t, vote, new_role; disk:append { t, vote }
end
local function see(t) if t > term then set(t, 0, "follower") end end
local function majority(from)
  votes[from.position] = true
  return misc.size(votes) + 1 > (#servers + 1) / 2
end
local function campaign()
  set(term + 1, me, "candidate")
  votes, quiet = {}, 0
  messages.broadcast(servers, "ask_vote", term)
end

function on.ask_prevote(from, t)
  if t < term then return messages.send(from, "later", term) end
  if lease <= 0 and role ~= "leader" then messages.send(from, "prevote", t) end
end
function on.prevote(from, t)
  if role == "asking" and t == term and majority(from) then campaign() end
end
function on.ask_vote(from, t)
  see(t)
  if t == term and voted == 0 then
    set(t, from.position, "follower"); quiet = 0; messages.send(from, "vote", t)
  end
end
function on.vote(from, t)
  if role == "candidate" and t == term and majority(from) then
    role, votes, quiet, rounds = "leader", {}, 0, 0
  end
end
function on.heartbeat(from, t)
  see(t)
  if t < term then return messages.send(from, "later", term) end
  role, quiet, lease = "follower", 0, 3
  messages.send(from, "ack", t)
end
function on.later(_, t) see(t) end
function on.ack(from, t)
  if role == "leader" and t == term and not answered and majority(from) then
    votes, quiet, rounds, answered = {}, 0, rounds + 1, true
  end
end
function on.request(from)
  if role == "leader" and rounds >= 8 and quiet <= 2 then messages.send(from, "served") end
end

events.run(function()
  messages.every(0.5, function()
    quiet, lease, answered = quiet + 1, lease - 1, false
    if role == "leader" and quiet > 4 and bug ~= "no_checkquorum" then
      role, quiet = "follower", 0
    end
    if role == "leader" then return messages.broadcast(servers, "heartbeat", term) end
    if quiet < patience then return end
    role, votes, quiet, patience = "asking", {}, 0, math.random(4, 8)
    if bug == "no_prevote" then campaign() else messages.broadcast(servers, "ask_prevote", term) end
  end, math.random() * 0.5)
end)
