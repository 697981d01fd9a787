-- Two-phase commit with presumed abort. The bug: the coordinator tells its decision, and then
-- writes it.
require "splay.base"
local rpc, journal = require "splay.urpc", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local disk, records = assert(journal.open("decisions"))
local committed, deciding, doubts, outcomes = {}, nil, {}, {}
for _, name in ipairs(records) do committed[name] = true end

function prepare(name)
  doubts[#doubts + 1] = name
  return true
end

function decide(name, outcome)
  if (outcomes[name] or outcome) ~= outcome then check.unreachable("one outcome", name) end
  outcomes[name] = outcome
end

function outcome_of(name)
  if name ~= deciding then return committed[name] and "commit" or "abort" end
end

local function transact(name)
  for i = 2, job.total do
    if not rpc.call(job.nodes[i], { "prepare", name }, 1) then return end
  end
  if not p.bug then assert(disk:append(name)) end
  for i = 2, job.total do
    events.thread(function() rpc.call(job.nodes[i], { "decide", name, "commit" }, 1) end)
  end
  events.yield()
  if p.bug then assert(disk:append(name)) end
  committed[name] = true
end

events.run(function()
  assert(rpc.server(job.me))
  while true do
    events.sleep(1 + math.random())
    if job.position == 1 then
      deciding = "t" .. math.random(1e9)
      transact(deciding)
      deciding = nil
    elseif doubts[1] then
      local outcome = rpc.call(job.nodes[1], { "outcome_of", doubts[1] }, 1)
      if outcome then decide(table.remove(doubts, 1), outcome) end
    end
  end
end)
