-- In the middle of every second, as far as possible from any churn, each node counts a tick, lists
-- the other live nodes, and greets all nodes.
require "splay.base"
local groups, messages = require "splay.groups", require "splay.messages"
local vector = require "splay.vector"

local function now() return misc.time() - job.started end

function messages.on.hello(from, second, padded)
  assert(#padded == 2000 and padded:value() == vector.float32 { from.position })
  if from == messages.me() then return end
  print(("%d hears %d of second %d"):format(job.position, from.position, second))
end

local ticks = 0
messages.every(1, function()
  local second = math.floor(now())
  -- A timer that has expired meanwhile fires when its node returns.
  if now() - second < 0.4 then return end
  ticks = ticks + 1
  local live = {}
  for i, node in ipairs(groups.random_live("peers", 99)) do live[i] = node.position end
  table.sort(live)
  print(("%d has %d ticks in second %d"):format(job.position, ticks, second))
  print(("%d sees [%s] in second %d"):format(job.position, table.concat(live, ", "), second))
  local padded = messages.sized(2000, vector.float32 { job.position })
  messages.broadcast(groups.members "peers", "hello", second, padded)
end, (0.5 - now()) % 1)

events.run()
