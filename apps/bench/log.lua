-- The test bench of replicated logs. Clients on all nodes read and write a replicated map.
--
-- Parameters: protocol=       the module under test
--             replicas=4      the first N nodes are replicas
--             clients=12      threads that submit, dealt to all nodes from the last one
--             think=1         mean seconds between an answer and the client's next command
--             timeout=5       seconds after which a client gives a command up
--             warm_up=3       seconds of load without measures
--             seconds=10      of load with measures; in a hunt, it lasts until the faults end
--             limit=120       seconds after the load for the last commands, crash and recovery
--             snapshots=true  false: the protocol gets neither `snapshot` nor `restore`
--             crash=leader    the replica that stops after the load: leader, follower or none.
--                             With fewer than three replicas, the default is none
-- Measures: `latency`, `failed`, `throughput` and `pending` of `splay.load`, and the seconds of the
--    `recovery` from the crash.
-- Prints: `log correct: 6 nodes, 4 replicas, 150 commands` or `log wrong: reason`.
require "splay.base"
local check, cli, load = require "splay.check", require "splay.cli", require "splay.load"
local layer = require "splay.layer"
local measure, messages = require "splay.measure", require "splay.messages"
local nodes, parallel = require "splay.nodes", require "splay.parallel"
local proof, rpc = require "splay.proof", require "splay.urpc"
local judge, service = require "bench.judge", require "bench.log_service"

bench_report, bench_crash, bench_move_judge = nil, nil, nil -- set at the start

local M = {}

local KEYS = 3 -- few, so that commands conflict
local TRAFFIC_DECAY = 0.6 -- per second, so that a former leader's traffic soon stops counting
local SLOW_HINT = "; if the network is slow, raise `timeout` and `limit`"
local CRASH_HINT = "; if the protocol has no failover, set `crash=none`" .. SLOW_HINT
local POLL_SECONDS = 0.1
local COMMANDS_AFTER_CRASH = 12 -- of each node; a rotating leader may get its turn only later

local p, log
local history = check.history("map", "map")
local is_finished = false -- all clients of this node have their last answer
local sent_bytes, recent_bytes = 0, 0 -- at the end of the load
local crashed -- the position of the replica that the bench has stopped
local has_taken_over -- this replica has led since the crash
local needs_successor -- the judge has crashed a replica that claimed to lead
local count_at_crash -- the commands that this replica had applied when it was stopped
local judge_position, judge_thread -- node 1 judges, unless it has to exit

-- The module under test may not be a layer.
local function warn(text) (layer.find "bench" or layer.new "bench"):warn(text) end

local function is_leader() return type(log.is_leader) == "function" and log:is_leader() end

local function apply(...)
  has_taken_over = has_taken_over or crashed and is_leader()
  return service.apply(...)
end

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

local function count_traffic()
  local before = sent_bytes
  sent_bytes = 0
  for _, counts in pairs(messages.counts()) do sent_bytes = sent_bytes + counts.bytes end
  recent_bytes = TRAFFIC_DECAY * recent_bytes + sent_bytes - before
end

local function check_warm_up()
  events.sleep(p.warm_up)
  if service.progress() > 0 then return end
  warn "replica 1 applied nothing during `warm_up`, so the results include the start-up; raise it"
end

local function run_clients()
  local clients = {}
  for _ = job.total - job.position + 1, p.clients, job.total do table.insert(clients, rename {}) end
  -- A node that restarts keeps to the schedule of the others.
  local elapsed = math.max(0, misc.time() - (job.started or math.huge))
  local workload = load.closed {
    clients = #clients,
    warm_up = math.max(0, p.warm_up - elapsed),
    think = function() return 2 * p.think * math.random() end,
    request = function(index) return request(clients[index]) end,
  }
  local counter = events.periodic(1, count_traffic)
  if job.position == 1 and p.warm_up > 0 then events.thread(check_warm_up) end
  events.sleep(p.warm_up + p.seconds + 0.001 - elapsed) -- includes the sample of the last second
  proof.after_faults()
  workload.stop()
  events.kill(counter)
  count_traffic()
  parallel.each(clients, finish)
  is_finished = true
end

-- The crash -----------------------------------------------------------------------------------

-- The victim exits. If it is the judge, it only stops answering.
local function crash(position, is_timely)
  if crashed then return end
  crashed = position
  if position == job.position then
    layer.stop_all()
    count_at_crash = service.progress()
    events.thread(function() -- after the reply to this call
      rpc.stop_server(job.me.port)
      if position == judge_position then return print "stops its replica" end
      print "crashes"
      _G.view = nil
      os.exit(0)
    end)
    return true
  end
  is_finished = false
  events.thread(function()
    local client, longest = rename {}, 0
    for _ = 1, COMMANDS_AFTER_CRASH do
      local start = misc.time()
      finish(client)
      longest = math.max(longest, misc.time() - start)
    end
    if is_timely then measure("recovery", longest) end
    is_finished = true
  end)
end

-- Returns a node that doesn't claim to lead, but sends over twice as much as any other replica,
-- both overall and lately. A former or rotating leader only does one or the other.
local function find_hidden_server(reports)
  for position, own in pairs(reports) do
    local dominates = own and not own.is_leader
    for replica = 1, p.replicas do
      local other = reports[replica]
      dominates = dominates and (replica == position
        or own.bytes > 2 * other.bytes and own.total_bytes > 2 * other.total_bytes)
    end
    if dominates then return position end
  end
end

local function choose_victim(reports)
  local by_traffic, leaders = {}, {}
  for position = 1, p.replicas do
    if not reports[position] then return nil end -- it has crashed already
    by_traffic[position] = position
    if reports[position].is_leader then table.insert(leaders, position) end
  end
  table.sort(by_traffic, function(a, b) return reports[a].bytes < reports[b].bytes end)
  if #leaders ~= 1 then
    warn(("`is_leader()` is true on %d replicas, so the bench treats the busiest as the leader")
      :format(#leaders))
  end
  local hidden = #leaders == 1 and find_hidden_server(reports)
  if hidden then
    warn(("node %d sends far more than the leader, so the log may depend on it"):format(hidden))
    if hidden <= p.replicas then leaders = {} end
  end
  local leader = #leaders == 1 and leaders[1] or by_traffic[p.replicas]
  if p.crash == "follower" then return by_traffic[by_traffic[1] == leader and 2 or 1] end
  needs_successor = #leaders == 1
  return leader
end

local function has_successor(reports)
  for position = 1, p.replicas do
    local other = position ~= crashed and reports[position]
    if other and (other.is_leader or other.has_taken_over) then return true end
  end
  return false
end

-- Only an exit stops a module that isn't a layer, so node 2 becomes the judge and crashes this
-- node. Returns if node 2 fails before that.
local function hand_over(all)
  local others = nodes.without(all, all[1])
  judge_position = 2
  judge.ask(others, { "bench_move_judge", 2 })
  repeat events.sleep(1) until not judge.call(all[2], "job.judges")
  judge_position = 1
  judge.ask(others, { "bench_move_judge", 1 })
end

-- Verdict -------------------------------------------------------------------------------------

local function report()
  local count, digest = service.progress()
  return {
    is_finished = is_finished, count = count, digest = digest, bytes = recent_bytes,
    is_leader = is_leader() and true or false, has_taken_over = has_taken_over,
    total_bytes = sent_bytes,
  }
end

local function compare(position, reports, first)
  local other, own = reports[position], reports[first]
  if not other.is_finished then return ("a client of node %d has no answer"):format(position) end
  if position > p.replicas then return nil end
  if other.count ~= own.count then
    local text = "replica %d has applied %d commands, but replica %d has applied %d"
    return text:format(position, other.count, first, own.count)
  end
  local text = "replicas %d and %d have different logs"
  return other.digest ~= own.digest and text:format(first, position)
end

-- A node that does not answer counts as crashed.
local function property()
  local all, after = {}, crashed and (" after the crash of replica %d"):format(crashed) or ""
  for position = 1, job.total do all[position] = nodes.in_job(position) end
  local own, hint = job.position, crashed and CRASH_HINT or SLOW_HINT
  if not is_finished then
    return false, ("a client of node %d has no answer%s"):format(own, after .. hint), all
  end
  local reports = parallel.each(all, function(node, position)
    return position == crashed or judge.call(node, "bench_report")
  end)
  local first = crashed == 1 and 2 or 1
  reports[own] = report()
  if crashed == own and reports[own].count > count_at_crash then
    return false, "replica 1 still applies commands after its layers have stopped", all
  end
  if not reports[first] then return false, ("replica %d does not answer"):format(first), all end
  for position = 2, job.total do
    local problem = reports[position] and position ~= crashed and compare(position, reports, first)
    if problem then
      return false, problem .. after .. (reports[position].is_finished and "" or hint), all
    end
  end
  local count = reports[first].count
  if count == 0 then return false, "the replicas have applied no command", all end
  if crashed and needs_successor and not has_successor(reports) then
    return false, "no replica's `is_leader()` returns true" .. after, all
  end
  local may_crash = not crashed and p.crash ~= "none"
  local victim = may_crash and p.crash ~= "" and choose_victim(reports)
  if victim == 1 and own == 1 and layer.find(log.name) ~= log then
    hand_over(all)
    return false, "replica 2 has not taken over as the judge", all
  elseif victim then
    -- If the reply is lost, the outage can be over before the clients hear of it.
    local is_timely = judge.call(all[victim], { "bench_crash", victim })
    if not is_timely then
      warn "the crash wasn't confirmed, so the bench doesn't measure `recovery`"
    end
    judge.ask(nodes.without(all, all[victim]), { "bench_crash", victim, is_timely })
    return false, "no time is left for a crash", all
  end
  local text = ("%d nodes, %d replicas, %d commands"):format(misc.size(reports), p.replicas, count)
  return true, may_crash and text .. "; the bench could not crash a replica" or text, all
end

local function move_judge(position)
  if position == judge_position then return end
  if judge_thread then events.kill(judge_thread) end
  judge_position, judge_thread = position, events.thread(function()
    proof.judge {
      what = "log", rpc = rpc, property = judge.counting_missing(property), position = position,
      limit = p.warm_up + p.seconds + p.limit,
    }
  end)
end

--- Runs the bench, and ends the program.
---@param default_protocol string the module, unless the parameter `protocol` names another
function M.run(default_protocol)
  p = cli.parameters {
    protocol = default_protocol, replicas = 4, clients = 12, think = 1, timeout = 5, warm_up = 3,
    seconds = 10, limit = 120, snapshots = true, crash = "",
  }
  local is_known = p.crash == "leader" or p.crash == "follower" or p.crash == "none"
  assert(is_known or p.crash == "", "`crash` must be leader, follower or none")
  local has_group, group = pcall(require("splay.groups").positions, "replicas")
  p.replicas = has_group and group[1] and #group or math.min(p.replicas, job.total)
  assert(not has_group or (group[#group] or 0) == #group, "the group `replicas` must come first")
  assert(p.replicas > 1 or p.crash == "" or p.crash == "none", "`crash` needs a second replica")
  local settings = { replicas = p.replicas, apply = apply }
  if p.snapshots then settings.snapshot, settings.restore = service.snapshot, service.restore end
  bench_report, bench_crash, bench_move_judge = report, crash, move_judge
  assert(rpc.server(job.me.port))
  log = require(p.protocol).start(settings)
  if p.crash == "" and p.replicas >= 3 then p.crash = "leader" end
  if p.crash == "" and job.position == 1 then
    warn "failover isn't tested with fewer than three replicas; `crash=none` silences this warning"
  end
  local has_members = type(log.members) == "function" and #log:members() < job.total
  if has_members or log.p and (log.p.replicas or p.replicas) ~= p.replicas then
    error("the bench chooses the replicas; set its own parameter `replicas` instead", 0)
  end
  if job.position == 1 and nodes.population() < job.total then
    warn "some of the bench's `clients` are on nodes that haven't joined, so the load is lower"
  end
  events.run(function()
    events.thread(run_clients)
    move_judge(1)
  end)
end

return M
