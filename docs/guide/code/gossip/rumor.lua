-- A rumor: each node that has heard it tells a few random nodes in every round.
require "splay.base"
local messages = require "splay.messages"

local fanout = 2 -- nodes told in each round
local period = 0.2 -- seconds between two rounds
local rumor, teller -- nil until heard

local function tell()
  messages.broadcast(messages.nodes(fanout), "rumor", rumor)
end

function messages.on.rumor(from, text)
  if rumor then return end
  rumor, teller = text, from
  print("heard: " .. text)
  messages.every(period, tell)
end

-- For a picture of the paths of the rumor: splay run rumor.lua -n 20 --plot tree
view = { parent = function() return teller end }

events.run(function()
  events.sleep(0.2)
  if job.position == 1 then messages.on.rumor(nil, "the well is poisoned") end
  events.sleep(4)
  if not rumor then print("heard nothing") end
  events.exit()
end)
