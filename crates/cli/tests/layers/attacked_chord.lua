-- Attackers claim every key that they are asked about. A second, honest ring has the same
-- identifiers, so its lookup tells the true owner, and how many nodes the first one asks if it
-- meets no attacker.
require "splay.base"
local groups, measure = require "splay.groups", require "splay.measure"
local me = require("splay.messages").me()
local attack = groups.is "attackers" and { receive = { step = function() return me, true end } }
local ring = require("chord").start { converged = true, period = 1000, attack = attack }
local honest = require("chord").start { converged = true, period = 1000, name = "honest" }

events.run(function()
  if attack then return end
  local share = 1 - groups.size "attackers" / job.total
  for _ = 1, 3 do
    local key = tostring(math.random())
    local owner, hops = honest:lookup(key)
    measure("expected", share ^ (owner == me and hops or hops - 1))
    measure("unmet", ring:lookup(key) == owner and 1 or 0)
  end
end)
