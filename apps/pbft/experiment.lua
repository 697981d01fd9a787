-- The experiment around pbft.lua and hotstuff.lua: clients, crashes, checks and measurements.
-- It reaches a replica only by messages, and reads its state machine for the verdict.
local check = require "splay.check"
local cli = require "splay.cli"
local groups = require "splay.groups"
local load = require "splay.load"
local measure = require "splay.measure"
local parallel = require "splay.parallel"
local proof = require "splay.proof"
local rpc = require "splay.urpc"

view = nil -- set at the start

local M = {}

local MAX_VALUE = 9999 -- values are random, so that twins of a client send different requests
local RECOVERY_TIMEOUTS = 120 -- the verdict waits this long for view changes

local p, service, client -- the parameters, and parts of the layer

check.assume_no("crash restart", "replicas and clients keep their state in memory")

-- Clients -------------------------------------------------------------------------------------

local function invoke(id, timestamp) return client.invoke(id, timestamp, math.random(MAX_VALUE)) end

local answered, is_finished = 0, false -- of this node's client

-- In a hunt, the client continues until the faults have ended.
local function run_client()
  local results, faults_are_over = check.history("results", "map"), false
  events.thread(function()
    proof.after_faults()
    faults_are_over = true
  end)
  repeat
    events.sleep(2 * p.think * math.random())
    local result = invoke(job.position, answered + 1)
    results:invoke("cas", result, nil, job.position):ok(true) -- no two requests have one result
    answered = answered + 1
  until answered >= p.requests and faults_are_over
  is_finished = true
end

-- Deals the clients to the nodes that are no replicas, or to all nodes if there are none.
local function start_load()
  local last = service.node_count
  local first = service.n < last and service.n + 1 or 1
  local count = math.ceil((p.clients - (job.position - first)) / (last - first + 1))
  if job.position < first or count < 1 then return end
  local function request(index, number) invoke(job.position + (index - 1) * last, number) end
  load.closed { clients = count, request = request }
end

-- Agreement -----------------------------------------------------------------------------------

local committed = {} -- digests, by the number of their batch

-- A batch without a number is only measured.
local function saw_commit(batch, number, digest)
  if number and p.clients == 0 then committed[number] = digest end
  if job.position == 1 then measure("batch", #batch) end
end

local function agreement(instances)
  local digests, witnesses = {}, {}
  for _, instance in ipairs(instances) do
    for number, digest in pairs(instance.state and instance.state.committed or {}) do
      local other = digests[number]
      if other and other ~= digest then
        local text = "batch %d is %s on replica %d, but %s on replica %d"
        return false, text:format(number, other, witnesses[number], digest, instance.position)
      end
      digests[number], witnesses[number] = digest, instance.position
    end
  end
  return true
end

-- Verdict -------------------------------------------------------------------------------------

function report()
  return { answered = answered, is_finished = is_finished, digest = service.machine.digest }
end

local function property()
  if not is_finished then return nil, "client 1 lacks answers" end
  local reports, live_count = parallel.ask(rpc, job.nodes, "report")
  local silent = #job.nodes - live_count
  if silent ~= p.crash then return nil, silent .. " nodes do not answer" end
  local machine = service.machine
  for position, other in pairs(reports) do
    if not other.is_finished then return nil, ("client %d lacks answers"):format(position) end
    if position <= service.n and other.digest ~= machine.digest then
      return nil, ("replicas 1 and %d have different states"):format(position)
    end
    local last = machine.replies[position]
    if not last or last.timestamp ~= other.answered then
      return nil, ("replica 1 lacks the last request of client %d"):format(position)
    end
  end
  local requests = 0 -- a client counts its timestamps from 1
  for _, last in pairs(machine.replies) do requests = requests + last.timestamp end
  if machine.length ~= requests then
    return nil, ("%d requests, but the list has %d values"):format(requests, machine.length)
  end
  local summary = "%d nodes, %d replicas, %d requests, view %d"
  return true, summary:format(live_count, service.n, requests, client.presumed_view)
end

-- Start ---------------------------------------------------------------------------------------

local function start()
  assert(p.crash <= service.f, "`crash` must be less than a third of the replicas")
  local run_time = p.requests * p.think
  -- Replica 2 leads first, because node 1 has to stay for the verdict.
  if job.position <= 1 + p.crash then cli.crash(1, run_time / 4) end
  if p.clients > 0 then return start_load() end
  assert(rpc.server(job.me.port))
  if job.position <= service.n then
    check.expose(function() return { committed = committed } end)
    check.global("agreement", agreement)
  end
  events.thread(run_client)
  local limit = 2 * run_time + RECOVERY_TIMEOUTS * p.timeout
  proof.judge { what = "log", rpc = rpc, property = property, stay = p.stay, limit = limit }
end

-- The size of the group `replicas`, or else the parameter.
local function replica_count()
  local size = groups.size("replicas")
  if size == 0 then return p.replicas end
  local last = groups.positions("replicas")[size]
  assert(last == size, "the group `replicas` must come first, and have a number of nodes")
  return size
end

-- Runs the experiment in this instance. `own` has the defaults of the protocol's own parameters.
function M.run(protocol, own)
  assert(job, "the replicas need a job: start the program with `splay run` or `splay sim`")
  local settings = misc.merge(own, { timeout = 1, batch = 100, reliable = false })
  p = cli.parameters(misc.merge(settings, {
    replicas = 7, requests = 3, think = 2, crash = 0, clients = 0, stay = false,
  }))
  for name in pairs(settings) do settings[name] = p[name] end
  settings.plain, settings.replicas = true, replica_count()
  -- The service is a list. A request appends its value, and the result is the new length. Each
  -- replica has that length and a digest of the values anyway, so the service needs no state.
  function settings.apply() return service.machine.length end
  function settings.snapshot() end
  function settings.restore() end
  local log = protocol.start(settings, { saw_commit = saw_commit })
  service, client, view = log.service, log.client, log.view
  events.run(start)
end

return M
