-- The experiment around raft.lua: clients, a fault driver, checks, and measurements.
-- It reaches a server only by its remote calls and by the functions that `run` receives.
local benc = require "splay.benc"
local crypto = require "crypto"
local rpc = require "splay.urpc"
local nodes = require "splay.nodes"
local cli = require "splay.cli"
local check = require "splay.check"
local parallel = require "splay.parallel"
local proof = require "splay.proof"

local M = {}

local REPEATED_FRACTION = 0.2 -- of the commands, which a client sends twice
local GIVE_UP_TIMEOUTS = 100 -- a trial without a leader counts as this long, and ends the run

local p, raft -- the arguments of `run`
local run_time -- seconds that the clients take

-- Time of elections ---------------------------------------------------------------------------

local first_heard, last_heard = {}, {} -- by term: when this server heard its leader
finished_trials = 0 -- in which this server was the leader

local function look(call) return assert(require("splay.observer").look(call)) end

function last_term() return job.position < raft.server_count and select(2, raft.last_entry()) end

function last_heartbeat(term) return last_heard[term] end

-- When this server first heard a leader of a later term.
function first_heartbeat_after(term)
  for later = term + 1, table.maxn(first_heard) do
    if first_heard[later] then return first_heard[later] end
  end
end

-- The first configuration lacks the last server.
local function followers()
  local list = {}
  for server = 1, raft.server_count - 1 do
    if server ~= job.position then list[#list + 1] = server end
  end
  return list
end

local function all_have_entry_of(term)
  local terms = look("last_term")
  for _, server in ipairs(followers()) do
    if terms[server] ~= term then return false end
  end
  return true
end

-- Returns when the last live server heard a new leader, or nil if there is none for too long.
local function await_leader(term)
  for _ = 1, GIVE_UP_TIMEOUTS do
    events.sleep(raft.timeout)
    local times = look { "first_heartbeat_after", term }
    if misc.size(times) >= raft.server_count - 1 - p.down then
      local latest = 0
      for _, time in pairs(times) do latest = math.max(latest, time) end
      return latest
    end
  end
end

-- The server answers before it stops.
function crash_with_leader(term)
  events.thread(function()
    raft.stop()
    await_leader(term)
    events.sleep(raft.timeout) -- the old leader takes its measures first
    raft.start()
  end)
end

-- Sends the last heartbeat to all followers at once. It brings an entry to all but `short` of
-- them. Returns the followers that stay up.
local function send_last_heartbeat(term)
  local index, live = raft.last_entry(), {}
  for rank, server in ipairs(misc.shuffle(followers())) do
    local request = { "crash_with_leader", term }
    if rank >= p.down then
      live[#live + 1] = server
      local entries = #live > p.short and { { term = term } } or {}
      request = { "append_entries", {
        term = term, leader = job.position, prev_index = index, prev_term = term, entries = entries,
        commit = 0,
      } }
    end
    events.thread(function() rpc.acall(nodes.at(server), request, p.period) end)
  end
  return live
end

local function mean_last_heartbeat(term, servers)
  local times, sum = look { "last_heartbeat", term }, 0
  for _, server in ipairs(servers) do sum = sum + times[server] end
  return sum / #servers
end

local function is_last_trial()
  local count = 0
  for _, trials in pairs(look("finished_trials")) do count = count + trials end
  return count == p.trials
end

-- One trial of section 9.3. The leader is silent from its last heartbeat on, so its crash can be
-- dated to any time before the next one.
local function crash_as_leader(term)
  repeat
    events.sleep(p.period)
    if not raft.leads(term) then return end
  until all_have_entry_of(term)
  raft.stop()
  local live = send_last_heartbeat(term)
  local crashed_at = misc.time() + p.period * math.random()
  local elected_at = await_leader(term)
  local ended_at = elected_at or misc.time()
  local measure = require "splay.measure"
  measure("downtime", ended_at - crashed_at)
  measure("election", ended_at - mean_last_heartbeat(term, live))
  finished_trials = finished_trials + 1
  if elected_at and not is_last_trial() then return raft.start() end
  parallel.ask(rpc, nodes.without(job.nodes, job.me), { "events.exit" }, 3 * raft.timeout)
  events.exit()
end

-- A voter answers when its vote is on the disk, after half to one and a half times `write`.
local function delay_votes()
  local decide = request_vote
  function request_vote(...)
    local term, granted = decide(...)
    if granted then events.sleep(p.write * (0.5 + math.random())) end
    return term, granted
  end
end

local function start_elections()
  if job.position >= raft.server_count then return end
  if p.write > 0 then delay_votes() end
  -- Servers that start at the same instant elect no first leader without random timeouts.
  raft.stop()
  events.sleep(raft.timeout * math.random())
  raft.start()
end

-- Safety --------------------------------------------------------------------------------------

local digests = {} -- by index: the digest of all entries up to it
local leaders = {} -- by term
local snapshots_installed = 0
local elected = check.history("leaders", "map")
local answers -- a history, in the runs whose clients record one

-- State machine safety: an applied entry never changes.
local function saw_digest(index, digest)
  local is_replaced = digests[index] and digests[index] ~= digest
  if is_replaced then check.unreachable("an entry replaced", index) end
  digests[index] = digest
end

-- The digest is a field of the machine's state, so snapshots carry it.
function M.saw_entry(machine, entry)
  machine.digest = crypto.evp.digest("sha1", (machine.digest or "") .. benc.encode(entry))
  saw_digest(machine.index, machine.digest)
end

function M.saw_snapshot(machine)
  snapshots_installed = snapshots_installed + 1
  saw_digest(machine.index, machine.digest)
end

-- Election safety: a term has at most one leader.
function M.saw_leader(term, server)
  local has_other_leader = leaders[term] and leaders[term] ~= server
  if has_other_leader then check.unreachable("two leaders", "term " .. term) end
  leaders[term] = server
  if not p.elections then return end
  first_heard[term], last_heard[term] = first_heard[term] or misc.time(), misc.time()
end

function M.won_election(term)
  M.saw_leader(term, job.position)
  elected:invoke("cas", term, nil, job.position):ok(true)
  if p.elections then events.thread(function() crash_as_leader(term) end) end
end

-- Clients -------------------------------------------------------------------------------------

-- In a round, all clients increment one `counter`. This client has `acked` answers, and is
-- `finished` after the last.
local round = { acked = 0 }

local function ask(...) return raft.client.ask { ... } end

local function run_client(own_round)
  local session = ask("register_client")
  local increment = { "add", own_round.counter, 1 }
  for sequence = 1, p.requests do
    local value = ask("execute", session, sequence, increment)
    own_round.acked = sequence
    -- No two increments return the same value.
    local answer = own_round.counter .. " = " .. tostring(value)
    answers:invoke("cas", answer, nil, job.position):ok(true)
    local repeats = math.random() < REPEATED_FRACTION
    if repeats and ask("execute", session, sequence, increment) ~= value then
      check.unreachable("a second answer", "to client " .. job.position)
    end
    events.sleep(math.random() * 2 * run_time / p.requests)
  end
  own_round.finished = true
end

function begin(counter)
  local own_round = { counter = counter, acked = 0 }
  round = own_round
  events.thread(function() run_client(own_round) end)
end

-- Starts all clients on a new counter, because the files may contain an earlier one.
local function begin_round()
  begin("count " .. misc.time())
  parallel.ask(rpc, nodes.without(job.nodes, job.me), { "begin", round.counter })
end

-- Load ----------------------------------------------------------------------------------------

-- A client in a closed loop: it sends a command as soon as it has the answer to the last one.
local function generate_load()
  local session = ask("register_client")
  local function request(_, sequence) ask("execute", session, sequence, { "add", "load", 1 }) end
  require("splay.load").closed { clients = 1, request = request }
end

-- Deals the clients to the nodes outside the first configuration, which lacks the last server.
local function start_load()
  local first, last = raft.server_count, job.total or #job.nodes
  if job.position < first then return end
  for _ = job.position - first + 1, p.clients, last - first + 1 do events.thread(generate_load) end
end

-- Fault driver --------------------------------------------------------------------------------

local is_failing = false
local crashed, faults_are_over = 0, false -- of the first node, which injects the faults

function fail_for(seconds)
  if is_failing then return false end
  is_failing = true
  events.thread(function()
    events.sleep(p.period) -- so that the answer leaves
    raft.stop()
    events.sleep(seconds)
    raft.start()
    is_failing = false
  end)
  return true
end

-- A committed entry proves that the server which answered is the leader.
local function find_leader()
  ask("register_client")
  return raft.client.presumed_leader
end

-- Crashes the leader and as many other servers as leave a majority.
local function crash_minority()
  find_leader()
  local servers = { unpack(job.nodes, 1, raft.server_count) }
  local alive = misc.shuffle(proof.alive(rpc, 1, servers))
  local majority = math.floor(raft.server_count / 2) + 1
  for _, node in ipairs(misc.merge({ job.nodes[raft.client.presumed_leader] }, alive)) do
    if crashed >= #alive - majority then break end
    if rpc.call(node, { "fail_for", 4 * raft.timeout }, raft.timeout) then crashed = crashed + 1 end
  end
end

local function remove_and_add_leader()
  local leader = find_leader()
  ask("change_config", leader, false)
  events.sleep(2 * raft.timeout)
  ask("change_config", leader, true)
end

-- Adds the last server to the configuration. Returns nil if it does not answer.
local function add_newcomer()
  if not rpc.ping(job.nodes[raft.server_count], raft.timeout) then return end
  ask("change_config", raft.server_count, true)
  return true
end

local function inject_faults()
  events.sleep(2 * raft.timeout)
  begin_round()
  events.sleep(run_time / 4)
  local has_newcomer = add_newcomer()
  events.sleep(run_time / 4)
  crash_minority()
  events.sleep(6 * raft.timeout + raft.spread)
  remove_and_add_leader()
  if proof.after_faults() then -- the faults of a hunt may have left servers outside
    for server = 1, raft.server_count do ask("change_config", server, true) end
  elseif not has_newcomer then -- a partition may have hidden it
    add_newcomer()
  end
  faults_are_over = true
end

-- Verdict -------------------------------------------------------------------------------------

function report()
  local machine, data = raft.machine() -- empty on a node that is only a client
  return {
    round = round,
    leaders = leaders,
    installed = snapshots_installed,
    index = machine.index,
    digest = machine.digest,
    value = data[round.counter or ""],
  }
end

local function property()
  if not faults_are_over then
    return nil, "the servers have not been through all crashes and changes"
  end
  local reports, live_count = parallel.ask(rpc, job.nodes, "report")
  local own = report()
  local acked, snapshots = 0, 0
  for position, other in pairs(reports) do
    -- A client that has restarted has lost its count.
    if other.round.counter ~= round.counter then begin_round() end
    if other.round.counter ~= round.counter or not other.round.finished then
      return nil, ("client %d lacks answers"):format(position)
    end
    local has_same_log = other.index == own.index and other.digest == own.digest
    if position <= raft.server_count and not has_same_log then
      return nil, ("server %d has not applied what others have"):format(position)
    end
    for term, server in pairs(other.leaders) do M.saw_leader(term, server) end
    acked = acked + other.round.acked
    snapshots = snapshots + other.installed
  end
  -- Clients that have crashed cannot tell how many increments they made.
  local silent = #job.nodes - live_count
  if own.value < acked or own.value > acked + silent * p.requests then
    return nil, ("%d increments, but the counter is %s"):format(acked, tostring(own.value))
  end
  local summary = "%d nodes, %d requests, %d crashes, %d leaders, %d snapshots sent"
  return true, summary:format(live_count, acked, silent + crashed, misc.size(leaders), snapshots)
end

-- Runs the experiment in this instance. `server` has the numbers `server_count`, `timeout` and
-- `spread`, the `client`, and the functions `start`, `stop`, `leads`, `machine` and `last_entry`.
function M.run(parameters, server)
  p, raft = parameters, server
  run_time = 100 * p.period + (job.total or #job.nodes) / 20
  if p.clients > 0 then return start_load() end
  if p.elections then return start_elections() end
  answers = check.history("answers", "map")
  cli.crash(p.crash, run_time / 4)
  if job.position == 1 then events.thread(inject_faults) end
  local limit = 4 * run_time + 60 * raft.timeout + 4 * raft.spread
  proof.judge { what = "log", rpc = rpc, property = property, stay = p.stay, limit = limit }
end

return M
