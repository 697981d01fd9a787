-- The test bench of replicated logs. Clients on all nodes read and write a replicated map.
--
-- Parameters: protocol=       the module under test
--             replicas=4      the first N nodes are replicas
--             clients=12      threads that submit, dealt to all nodes from the last one
--             think=1         mean seconds between an answer and the client's next command
--             timeout=5       seconds after which a client gives a command up
--             warm_up=3       seconds of load without measures
--             seconds=10      of load with measures; in a hunt, it lasts until the faults end
--             snapshots=true  false: the protocol gets neither `snapshot` nor `restore`
-- Measures: `latency`, `failed`, `throughput` and `pending` of `splay.load`.
-- Prints: `log correct: 6 nodes, 4 replicas, 150 commands` or `log wrong: reason`.
require "splay.base"
local check, cli, load = require "splay.check", require "splay.cli", require "splay.load"
local nodes, parallel = require "splay.nodes", require "splay.parallel"
local proof, rpc = require "splay.proof", require "splay.urpc"
local service = require "bench.log_service"

bench_report = nil -- set at the start

local M = {}

local KEYS = 3 -- few, so that commands conflict
local RECOVERY_SECONDS = 120 -- the verdict waits this long for elections and view changes
local POLL_SECONDS = 0.1

local p, log
local history = check.history("map", "map")
local is_finished = false -- all clients of this node have their last answer

-- Clients -------------------------------------------------------------------------------------

-- A command without an answer can take effect later, so its client continues under a new name.
local function rename(client)
  client.name = ("%d.%x"):format(job.position, math.random(2 ^ 30))
  client.number, client.previous = 0, nil
  return client
end

local function next_command(client)
  client.number = client.number + 1
  return {
    client = client.name,
    number = client.number,
    previous = client.previous,
    key = "k" .. math.random(KEYS),
    value = math.random(2) == 1 and client.name .. "." .. client.number or nil,
  }
end

local function invoke(command)
  if command.value then return history:invoke("put", command.key, command.value) end
  return history:invoke("get", command.key)
end

-- Submits a command, and returns whether it has an answer.
local function request(client)
  local command = next_command(client)
  local operation = invoke(command)
  client.is_waiting = true
  local ok, result = log:submit(command, p.timeout)
  if ok and type(result) == "table" and result.digest then
    client.previous, client.is_waiting = result.digest, false
    if command.value then operation:ok() else operation:ok(result.value) end
    return true
  end
  if ok then check.unreachable("a result that is not from `apply`", tostring(result)) end
  operation:info()
  rename(client)
  events.sleep(POLL_SECONDS) -- a module may refuse commands without waiting
  client.is_waiting = false
  return false
end

-- The last command shows that the log still works, and has the result before it checked.
local function finish(client)
  while client.is_waiting do events.sleep(POLL_SECONDS) end
  repeat local is_answered = request(client) until is_answered
end

local function run_clients()
  local clients = {}
  for _ = job.total - job.position + 1, p.clients, job.total do table.insert(clients, rename {}) end
  local workload = load.closed {
    clients = #clients,
    warm_up = p.warm_up,
    think = function() return 2 * p.think * math.random() end,
    request = function(index) return request(clients[index]) end,
  }
  events.sleep(p.warm_up + p.seconds + 0.001) -- includes the sample of the last second
  proof.after_faults()
  workload.stop()
  parallel.each(clients, finish)
  is_finished = true
end

-- Verdict -------------------------------------------------------------------------------------

local function report()
  local count, digest = service.progress()
  return { is_finished = is_finished, count = count, digest = digest }
end

local function compare(position, other, own)
  if not other.is_finished then return ("a client of node %d has no answer"):format(position) end
  if position > p.replicas then return nil end
  if other.count ~= own.count then
    local text = "replica %d has applied %d commands, but replica 1 has applied %d"
    return text:format(position, other.count, own.count)
  end
  return other.digest ~= own.digest and ("replicas 1 and %d have different logs"):format(position)
end

-- A node that does not answer counts as crashed.
local function property()
  local all = {}
  for position = 1, job.total do all[position] = nodes.in_job(position) end
  if not is_finished then return false, "a client of node 1 has no answer", all end
  local reports, live_count = parallel.ask(rpc, all, "bench_report")
  local own = report()
  for position = 2, job.total do
    local problem = reports[position] and compare(position, reports[position], own)
    if problem then return false, problem, all end
  end
  if own.count == 0 then return false, "the replicas have applied no command", all end
  return true, ("%d nodes, %d replicas, %d commands"):format(live_count, p.replicas, own.count), all
end

--- Runs the bench, and ends the program.
---@param default_protocol string the module, unless the parameter `protocol` names another
function M.run(default_protocol)
  p = cli.parameters {
    protocol = default_protocol, replicas = 4, clients = 12, think = 1, timeout = 5, warm_up = 3,
    seconds = 10, snapshots = true,
  }
  local group = require("splay.groups").size "replicas"
  p.replicas = group > 0 and group or math.min(p.replicas, job.total)
  local settings = { replicas = p.replicas, apply = service.apply }
  if p.snapshots then settings.snapshot, settings.restore = service.snapshot, service.restore end
  bench_report = report
  assert(rpc.server(job.me.port))
  log = require(p.protocol).start(settings)
  events.run(function()
    events.thread(run_clients)
    local limit = p.warm_up + p.seconds + RECOVERY_SECONDS
    proof.judge { what = "log", rpc = rpc, property = property, limit = limit }
  end)
end

return M
