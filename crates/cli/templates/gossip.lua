-- Gossip: a rumor starts at one instance and spreads. Each informed node sends it to a few random
-- nodes per round.
--
-- Run:    splay run gossip.lua -n 5
-- Test:   splay test gossip_test.lua
-- Prints: `heard "hello" in round 2` on every instance.
require "splay.base"
local messages = require "splay.messages" -- one-way messages in datagrams

local M = {}

-- Settings: change them here, or from a test.
M.fanout = 2 -- nodes to which a node sends the rumor in each round
M.period = 0.25 -- seconds between two rounds
M.linger = 5 -- seconds for which a node sends the rumor
M.patience = 60 -- seconds until a node that gets no rumor ends

M.rumor = nil -- the rumor
M.round = nil -- the round in which it arrived, then the current one
M.teller = nil -- the node that sent it

-- Handles a message of the kind "rumor". A handler gets the sender, then the arguments.
function M.hear(from, rumor, round)
  if M.rumor then return end
  M.rumor, M.round, M.teller = rumor, round, from
  events.fire("heard")
end

-- Runs a round: sends the rumor to a few random nodes.
function M.push()
  M.round = M.round + 1
  messages.broadcast(messages.nodes(M.fanout), "rumor", M.rumor, M.round)
end

-- For `splay run --plot tree`: the node that sent the rumor to this one.
view = { parent = function() return M.rumor ~= nil and M.teller end }

function M.main()
  messages.on.rumor = M.hear
  if job.position == 1 then
    M.hear(nil, "hello", 0)
  elseif not events.wait("heard", M.patience) then
    print("heard nothing")
    os.exit(1) -- a status that `splay run` counts as a failure
  end
  print(("heard %q in round %d"):format(M.rumor, M.round))
  messages.every(M.period, M.push)
  events.sleep(M.linger)
  events.exit()
end

-- A test that requires this file has no `job`, so nothing runs.
if job then events.run(M.main) end

return M
