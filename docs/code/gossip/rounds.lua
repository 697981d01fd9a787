-- Counts how many rounds it takes for a rumor to reach every node.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local messages, parallel = require "splay.messages", require "splay.parallel"
local rpc = require "splay.urpc" -- used by the judge

local p = cli.parameters { fanout = 2, period = 0.1, patience = 20 }
local round -- the current round, or nil until this node hears the rumor
rounds = nil -- the round in which the rumor arrived; global so that the judge can read it

local function tell()
  round = round + 1
  messages.broadcast(messages.nodes(p.fanout), "rumor", round)
end

function messages.on.rumor(_, at_round)
  if round then return end
  round, rounds = at_round, at_round
  messages.every(p.period, tell, p.period)
end

-- Returns whether every node has heard the rumor and, if so, how many rounds it took.
local function property()
  local heard, count = parallel.ask(rpc, messages.nodes(), "rounds")
  local last, missing = 0, 0
  for i = 1, job.total do
    if heard[i] then last = math.max(last, heard[i]) else missing = missing + 1 end
  end
  if missing > 0 then return false, missing .. " have heard nothing" end
  return true, ("%d nodes in %d rounds"):format(count, last)
end

events.run(function()
  assert(rpc.server(messages.me()))
  events.sleep(0.3)
  if job.position == 1 then messages.on.rumor(messages.me(), 0) end
  proof.judge {
    what = "rumor", rpc = rpc, property = property, limit = p.patience, every = p.period,
  }
end)
