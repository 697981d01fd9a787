-- Paxos for one decision. Each node proposes until a proposal of its own has succeeded.
-- bug=accept_promise  an accept does not raise the promise
-- bug=last_promise    takes the value of the last promise, not of the highest ballot
-- bug=forget_promise  does not store its promise
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local p = require("splay.cli").parameters { bug = "none" }
local bug, on, me, nodes = p.bug, messages.on, job.position, {}
for i = 1, #job.nodes do nodes[i] = messages.node(job.nodes[i]) end

local disk, records = assert(require("splay.journal").open("paxos"))
local s = records[#records] or { promised = 0, accepted = 0, value = 0, ballot = 0, decided = 0 }
if bug == "forget_promise" then s.promised = s.accepted end
local function save() disk:append(s) end
local phase, voters, best, proposal = "idle", {}, 0, 0
local function majority(from)
  voters[from.position] = true
  return misc.size(voters) > #nodes / 2
end

function on.prepare(from, ballot)
  if ballot <= s.promised then return end
  s.promised = ballot; save()
  messages.send(from, "promise", ballot, s.accepted, s.value)
end
function on.promise(from, ballot, accepted, value)
  if phase ~= "prepare" or ballot ~= s.ballot then return end
  if accepted > best or bug == "last_promise" and accepted > 0 then
    best, proposal = accepted, value
  end
  if majority(from) then
    phase, voters = "accept", {}
    messages.broadcast(nodes, "accept", s.ballot, proposal)
  end
end
function on.accept(from, ballot, value)
  if ballot < s.promised then return end
  if bug ~= "accept_promise" then s.promised = ballot end
  s.accepted, s.value = ballot, value; save()
  messages.send(from, "accepted", ballot)
end
function on.accepted(from, ballot)
  if phase == "accept" and ballot == s.ballot and majority(from) then
    phase, s.decided = "idle", proposal; save()
  end
end

check.expose(function()
  return { s = s, phase = phase, voters = voters, best = best, proposal = proposal }
end)
check.global("agreement", function(all)
  local first
  for _, node in ipairs(all) do
    local decided = node.state and node.state.s.decided or 0
    if decided > 0 and first and first ~= decided then
      return false, first .. " and " .. decided .. " are decided"
    end
    if decided > 0 then first = decided end
  end
  return true
end)

events.run(function()
  events.sleep(math.random() * 0.5)
  while s.decided == 0 do
    s.ballot = (math.floor(math.max(s.ballot, s.promised) / 10) + 1) * 10 + me; save()
    phase, voters, best, proposal = "prepare", {}, 0, me
    messages.broadcast(nodes, "prepare", s.ballot)
    events.sleep(0.5 + math.random())
  end
end)
