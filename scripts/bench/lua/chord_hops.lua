-- Hops and messages of apps/chord.lua, for scripts/bench/fidelity: each node prints the number of
-- its remote calls in 20 s of a stable ring, and the hops of 100 lookups.
--
-- Parameter 1: the file of the application. Identifiers depend on positions instead of addresses,
-- which differ between a run and a simulation, so that both have the same ring.
require "splay.base"
local dht = require "splay.dht"
local rpc = require "splay.urpc"

local app = table.remove(arg, 1)
arg[1] = "stay"
function dht.node_id(_, bits) return dht.id({ ip = "node", port = job.position }, bits) end

local function upvalue(f, wanted)
  for index = 1, math.huge do
    local name, value = debug.getupvalue(f, index)
    if name == wanted then return value end
    assert(name, wanted)
  end
end

-- Number of hops of a lookup from here, by the routing state of the application.
function hops(key)
  local me = upvalue(step, "n")
  local closest = upvalue(step, "closest_preceding_node")
  local successor = successors[1]
  if key == successor.id or dht.between(key, me.id, successor.id) then return 0 end
  local rest = rpc.call(closest(key, {}), { "hops", key })
  return rest and rest + 1
end

local run = events.run
function events.run(main)
  run(function()
    events.thread(function()
      events.sleep(40)
      local before = rpc.stats()
      events.sleep(20)
      local calls, sum, lookups = rpc.stats() - before, 0, 0
      math.randomseed(job.position)
      for _ = 1, 100 do
        local passed = hops(math.random(0, 2 ^ 31) * 2 ^ 9)
        if passed then sum, lookups = sum + passed, lookups + 1 end
      end
      print(("calls %d hops %d lookups %d"):format(calls, sum, lookups))
      events.sleep(5)
      os.exit(0)
    end)
    main()
  end)
end
assert(loadfile(app))()
