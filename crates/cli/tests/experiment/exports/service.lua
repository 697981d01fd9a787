-- Clients of a lossy service that join expensively, and may crash, finish, hang, fail or give up.
require "splay.base"
local cli, cpu, load = require "splay.cli", require "splay.cpu", require "splay.load"
local measure, messages = require "splay.measure", require "splay.messages"
local rpc = require "splay.urpc"

local p = cli.parameters { risk = 0 }

function get() return true end
function messages.on.join() end
function messages.on.beat() cpu.spend(0.001) end

-- Nodes 2 and 3 stay up, so the run shows what becomes of their requests. One hangs early.
local hanging = job.position == 2 and 3 or 45
local function request(_, number)
  if job.position <= 3 and number == hanging and math.random() < 0.5 then
    measure("hangs", 1)
    events.sleep(1000)
  end
  return rpc.call(job.nodes[1], "get", 0.5)
end

-- The operations of a store hang and fail at different rates, until shortly before the end.
local function operation(name, risk)
  return function()
    if misc.time() - job.started < 15 and math.random() < risk then
      measure("store.hangs", 1)
      measure("store." .. name .. ".hangs", 1)
      events.sleep(1000)
    end
    events.sleep(0.4 * math.random())
    return math.random() >= risk
  end
end

events.run(function()
  rpc.server(job.me)
  for _ = 1, 30 do messages.send(job.nodes[1], "join") end
  messages.every(0.7, function() messages.send(job.nodes[1], "beat") end)
  if job.position == 1 then
    events.sleep(7)
    if math.random() < p.risk / 2 then error("planned failure") end
    if math.random() >= p.risk then measure("completion", math.random()) end
    return
  end
  load.closed { clients = 1, think = 0.1, request = request }
  if job.position <= 3 then
    local read, update = operation("read", 0.03), operation("update", 0.2)
    load.ycsb { name = "store", workload = "a", rate = 5, read = read, update = update }
  else
    cli.crash(0.3, 12)
    events.sleep(30 * math.random())
    events.exit()
  end
end)
