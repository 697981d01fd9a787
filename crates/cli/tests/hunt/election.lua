-- Leader election by majorities: one vote a term and node, kept in a file, and a leader that goes
-- on telling the others. `bug` breaks it:
--   quorum   half of the votes are enough          forget   votes are not kept over a restart
--   late     votes of earlier terms count
require "splay.base"
local rpc = require "splay.urpc"
local check, journal = require "splay.check", require "splay.journal"

local p = require("splay.cli").parameters { bug = "none", period = 0.2 }
local me, total = job.position, #job.nodes
local role, term, vote, votes, heard = "follower", 0, 0, 0, misc.time()
local disk, records = assert(journal.open("votes"))
for _, record in ipairs(records) do term, vote = record.term, record.vote end

local terms = check.history("leaders", "map")
check.expose(function() return { role = role, term = term } end)
check.global("somebody is asked", function() return true end)

local function keep(new_term, new_vote)
  term, vote = new_term, new_vote
  if p.bug ~= "forget" then assert(disk:append { term = term, vote = vote }) end
end

local function follow(new_term)
  if new_term > term then
    keep(new_term, 0)
    role = "follower"
  end
end

function ask_for_vote(their_term, candidate)
  follow(their_term)
  if their_term < term or vote ~= 0 and vote ~= candidate then return term, false end
  if vote == 0 then keep(term, candidate) end
  heard = misc.time()
  return their_term, true
end

function alive(their_term)
  follow(their_term)
  if their_term == term then heard = misc.time() end
  return term
end

local function count(their_term)
  if p.bug ~= "late" and their_term ~= term or role ~= "candidate" then return end
  votes = votes + 1
  local enough = votes > total / 2
  if p.bug == "quorum" then enough = votes >= total / 2 end
  if enough then
    role = "leader"
    terms:invoke("cas", term, nil, me):ok(true)
  end
end

local function campaign()
  keep(term + 1, me)
  role, votes = "candidate", 0
  local own = term
  count(own)
  for i, node in ipairs(job.nodes) do
    if i ~= me then
      events.thread(function()
        local ok, answer = rpc.acall(node, { "ask_for_vote", own, me }, 3)
        if ok and answer[2] then count(own) elseif ok then follow(answer[1]) end
      end)
    end
  end
end

events.run(function()
  assert(rpc.server(job.me))
  while true do
    events.sleep(p.period * (1 + math.random()))
    if role == "leader" then
      for i, node in ipairs(job.nodes) do
        if i ~= me then
          events.thread(function()
            local ok, answer = rpc.acall(node, { "alive", term }, 1)
            if ok then follow(answer[1]) end
          end)
        end
      end
    elseif misc.time() > heard + 3 * p.period then
      heard = misc.time()
      campaign()
    end
  end
end)
