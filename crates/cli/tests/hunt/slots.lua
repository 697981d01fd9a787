-- Node 1 proposes a value for each slot of a log, and the last node another one for slot 4. Each
-- node votes once for a slot, and applies the log some time after the votes. The bug: half of the
-- votes are enough.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local CONTESTED, PERIOD = 4, 0.1
local quorum = math.floor(job.total / 2) + (p.bug and 0 or 1)
local voted, votes, decided, log = {}, {}, {}, {}

check.assume_no("crash restart", "votes are in memory")
check.expose(function() return { log = log } end)
check.global("logs agree", function(nodes)
  local first = {}
  for _, node in ipairs(nodes) do
    for slot, value in ipairs(node.state and node.state.log or {}) do
      if (first[slot] or value) ~= value then return false, "slot " .. slot end
      first[slot] = value
    end
  end
  return true
end)

local function broadcast(...)
  for _, node in ipairs(job.nodes) do messages.send(node, ...) end
end

function messages.on.propose(_, slot, value)
  if voted[slot] then return end
  voted[slot] = true
  broadcast("vote", slot, value, job.position)
end

function messages.on.vote(_, slot, value, voter)
  votes[slot] = votes[slot] or {}
  votes[slot][value] = votes[slot][value] or {}
  votes[slot][value][voter] = true
  if misc.size(votes[slot][value]) >= quorum then decided[slot] = decided[slot] or value end
end

events.run(function()
  if job.total < 4 then return end
  events.periodic(3.5 * PERIOD, function()
    while decided[#log + 1] do table.insert(log, decided[#log + 1]) end
  end)
  for slot = 1, 12 do
    events.sleep(PERIOD)
    if job.position == 1 then broadcast("propose", slot, "a" .. slot) end
    if job.position == job.total and slot == CONTESTED then broadcast("propose", slot, "other") end
  end
end)
