-- Node 1 puts values into numbered slots. The bug: it announces a slot while its disk, which
-- takes 2 ms, still writes it.
require "splay.base"
local rpc, journal = require "splay.rpcq", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local slots = {}
function learn(slot, value)
  if (slots[slot] or value) ~= value then check.unreachable("one value a slot", slot) end
  slots[slot] = value
end

events.run(function()
  assert(rpc.server(job.me))
  if job.position > 1 then return end
  local disk, records = assert(journal.open("slots"))
  local function keep(value)
    events.sleep(0.002)
    assert(disk:append(value))
  end
  for slot = #records + 1, math.huge do
    events.sleep(1 + math.random())
    local value = math.random(1e9)
    if not p.bug then keep(value) end
    for i = 2, job.total do
      events.thread(function() rpc.call(job.nodes[i], { "learn", slot, value }, 1) end)
    end
    if p.bug then keep(value) end
  end
end)
