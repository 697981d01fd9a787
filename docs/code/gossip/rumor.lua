-- Spreads a rumor. Every round, each node that has heard it tells a few random peers.
require "splay.base"
local messages = require "splay.messages"

local fanout = 2 -- how many nodes to tell per round
local period = 0.2 -- seconds between rounds
local rumor, teller -- nil until this node hears the rumor

local function tell()
  messages.broadcast(messages.nodes(fanout), "rumor", rumor)
end

local function hear(text)
  rumor = text
  print("heard: " .. text)
  messages.every(period, tell)
end

function messages.on.rumor(from, text)
  if rumor then return end
  teller = from
  hear(text)
end

-- To draw how the rumor spread: splay run rumor.lua -n 20 --plot tree
view = { parent = function() return teller end }

events.run(function()
  events.sleep(0.2)
  if job.position == 1 then hear("the well is poisoned") end
  events.sleep(4)
  if not rumor then print("heard nothing") end
  events.exit()
end)
