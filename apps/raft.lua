-- Raft, in which servers agree on one log of commands as long as a majority of them lives.
--
-- D. Ongaro and J. Ousterhout, "In Search of an Understandable Consensus Algorithm", USENIX ATC
-- 2014, extended version. The program implements leader election and log replication (figure 2). It
-- also implements compaction and InstallSnapshot in chunks (figure 13). Other parts are from D.
-- Ongaro's thesis, Stanford 2014. A change of the configuration concerns one server, which first
-- catches up (4.1 to 4.2.2). Servers ignore candidates while they hear a leader (4.2.3). A leader
-- without a majority steps down (6.2). Sessions run a repeated command only once (6.3). Left out:
-- pre-votes, reads beside the log, leadership transfer, expiry of sessions.
--
-- Run:    splay run apps/raft.lua -n 50        (a head list of all nodes)
-- Parameters: servers=9  nodes that keep the log, from the first one; all nodes are clients
--    period=0.1    seconds between heartbeats
--    timeout=      seconds without a leader before an election, at least; by default ten heartbeats
--    spread=       and at most so many more; by default the same, more for over ten servers
--    requests=20   commands of each client       compact=20  entries between snapshots (or N / 5)
--    files=PREFIX  keep stable storage in files PREFIX-<port>, by default in memory
--    crash=0       share of the nodes that crash for good at a random time    stay  run on
--    elections     no check, in a simulation: each leader fails after a second, for two seconds
-- Measures: with `elections`, the `downtime` in seconds from a leader's failure to the next leader.
-- Prints: `log correct: 50 nodes, 1000 requests ...` or `log wrong: reason`. Then all nodes end.
-- Proves: All servers apply the same commands and never replace an applied one. Each increment of a
--    counter by a client counts once, even if sent twice. No term has two leaders. Meanwhile, a
--    server joins, a minority with the leader crashes and restarts, and a leader is removed and
--    joins again.
require "splay.base"
local rpc, nodes = require "splay.urpc", require "splay.nodes"
local cli, proof, parallel = require "splay.cli", require "splay.proof", require "splay.parallel"
local benc, crypto, check = require "splay.benc", require "crypto", require "splay.check"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local clients = job.total or #job.nodes
local p = cli.parameters { servers = 9, period = 0.1, requests = 20, timeout = "", spread = "",
  compact = math.max(20, clients / 5), files = "", crash = 0, stay = false, elections = false }
local me, total = job.position, math.min(p.servers, clients) -- of the servers
local timeout = tonumber(p.timeout) or 10 * p.period
local spread = tonumber(p.spread) or timeout * math.max(1, total / 10)
local packet, largest = 6000, 1500 -- bytes of a message, of a command
local keep = 8 -- entries that stay in the log beneath a snapshot, for followers a little behind

if p.files == "" then check.assume_no("crash restart", "without `files`, the log is in memory") end

-- Protocol ------------------------------------------------------------------------------------

-- A server is identified by its position in the job. An entry has its term and `config`, `register`
-- or `session`, `sequence` and `operation`. The first entry of a leader has only its term.
local saw_leader, saw_entry -- functions of the check
-- Stable storage: it changes by records alone, of which its file consists.
local disk, config, config_index, journal

local function last_index() return disk.base + #disk.log end
local function entry_at(index) return disk.log[index - disk.base] end

local function term_at(index)
  if index == disk.base then return disk.base_term end
  return (entry_at(index) or {}).term
end

local function replay(record)
  if record.vote then
    disk.term, disk.vote = record.term, record.vote
  elseif record.entries then
    for index = last_index(), record.after + 1, -1 do disk.log[index - disk.base] = nil end
    for _, entry in ipairs(record.entries) do disk.log[#disk.log + 1] = entry end
  else
    local agrees, rest = term_at(record.base) == record.base_term, {}
    for i = record.base + 1, agrees and last_index() or 0 do rest[#rest + 1] = entry_at(i) end
    disk.log, disk.base, disk.base_term = rest, record.base, record.base_term
    disk.snapshot = record.snapshot
  end
  -- The latest configuration in the log holds, committed or not.
  config, config_index = disk.snapshot.config, disk.snapshot.index
  for i, entry in ipairs(disk.log) do
    if entry.config then config, config_index = entry.config, disk.base + i end
  end
end

local function store(record)
  replay(record)
  if not journal then return end
  if record.snapshot then
    assert(journal:replace { { term = disk.term, vote = disk.vote }, record,
      { after = disk.base, entries = disk.log } })
  else
    assert(journal:append(record))
  end
end

local function recover()
  disk = { term = 0, vote = 0, base = 0, base_term = 0, log = {} }
  local first = {} -- all but the last are in the first configuration
  for i = 1, math.max(1, total - 1) do first[i] = i end
  replay { base = 0, base_term = 0, snapshot = { index = 0, config = first, state = "" } }
  if p.files == "" then return end
  local opened, records = require("splay.journal").open(p.files .. "-" .. job.me.port)
  journal = assert(opened, records)
  for _, record in ipairs(records) do replay(record) end
end

-- Volatile state.
local role, leader = "down", nil -- "leader", "candidate", "follower"
local commit_index, machine, waiting = 0, nil, {}
local heard, deadline = 0, 0 -- when the leader was heard, when an election begins
local next_index, match_index, contact, replicating, joining
local receiving, received -- index of the snapshot that arrives, its beginning

local function without(server)
  local others = {}
  for _, other in ipairs(config) do
    if other ~= server then others[#others + 1] = other end
  end
  return others
end

local function member(server) return #without(server) < #config end
local function leads(term) return role == "leader" and disk.term == term end
local function wait_for_leader() deadline = misc.time() + timeout + math.random() * spread end
local function call(server, what) return rpc.acall(nodes.at(server), what, 5 * p.period) end

local function follow(term, server)
  if term > disk.term or role == "leader" then leader = nil end
  if term > disk.term then store { term = term, vote = 0 } end
  if role == "leader" or server then wait_for_leader() end
  role = "follower"
  if server then
    leader, heard = server, misc.time()
    saw_leader(term, server)
  end
end

-- The state machine: named numbers, and for each session its last command's answer.
local operations = {}
function operations.get(data, name) return data[name] end
function operations.set(data, name, value) data[name] = value return value end
function operations.add(data, name, n) return operations.set(data, name, (data[name] or 0) + n) end

local function apply(entry)
  if entry.register then machine.sessions[machine.index] = { sequence = 0 } end
  if not entry.session then return machine.index end
  local session = machine.sessions[entry.session]
  if not session or entry.sequence < session.sequence then return nil end
  if entry.sequence > session.sequence then
    local operation = operations[entry.operation[1]]
    session.sequence = entry.sequence
    session.answer = operation and operation(machine.data, unpack(entry.operation, 2))
  end
  return session.answer
end

local function apply_committed()
  while machine.index < commit_index do
    local entry = entry_at(machine.index + 1)
    machine.index = machine.index + 1
    machine.digest = crypto.evp.digest("sha1", machine.digest .. benc.encode(entry))
    machine.config = entry.config or machine.config
    saw_entry(machine.index, machine.digest)
    local waiter = waiting[machine.index] or {}
    waiter.done, waiter.answer = waiter.term == entry.term, apply(entry)
    events.fire(waiter)
  end
  if machine.index - disk.snapshot.index < p.compact then return end
  local base = math.max(disk.base, machine.index - keep)
  store { base = base, base_term = term_at(base), snapshot = { index = machine.index,
    term = term_at(machine.index), config = machine.config, state = benc.encode(machine) } }
end

local function advance_commit()
  local matched = {}
  for i, server in ipairs(config) do
    matched[i] = server == me and last_index() or match_index[server] or 0
  end
  table.sort(matched, function(a, b) return a > b end)
  local index = matched[math.floor(#matched / 2) + 1]
  if index <= commit_index or term_at(index) ~= disk.term then return end
  commit_index = index
  events.fire("log")
  apply_committed()
  if commit_index >= config_index and not member(me) then follow(disk.term) end
end

function request_vote(term, candidate, index, index_term)
  if term < disk.term or role == "leader" or misc.time() < heard + timeout then
    return disk.term, false
  end
  if term > disk.term then follow(term) end
  local last_term = term_at(last_index())
  if disk.vote ~= 0 and disk.vote ~= candidate or index_term < last_term
    or index_term == last_term and index < last_index() then return term, false end
  store { term = term, vote = candidate }
  wait_for_leader()
  return term, true
end

function append_entries(term, server, index, index_term, entries, commit)
  if term < disk.term then return disk.term, false end
  follow(term, server)
  -- Entries before the log are committed, so they are the same. The leader may go back to them.
  if index >= disk.base and term_at(index) ~= index_term then return term, false, commit_index end
  local last = index + #entries
  while entries[1] and (index < disk.base or term_at(index + 1) == entries[1].term) do
    index = index + 1
    table.remove(entries, 1)
  end
  if entries[1] then store { after = index, entries = entries } end
  commit_index = math.max(commit_index, math.min(commit, last))
  apply_committed()
  return term, true, last
end

-- Returns how much of the snapshot is here.
function install_snapshot(term, server, snapshot, offset, size)
  if term < disk.term then return disk.term, 0 end
  follow(term, server)
  if receiving ~= snapshot.index then receiving, received = snapshot.index, "" end
  if offset ~= #received then return term, #received end
  received = received .. snapshot.state
  if #received == size and snapshot.index > commit_index then
    snapshot.state = received
    store { base = snapshot.index, base_term = snapshot.term, snapshot = snapshot }
    machine, commit_index = benc.decode(snapshot.state), snapshot.index
    saw_entry(machine.index, machine.digest, true)
  end
  return term, #received
end

local function answered(server, term, ok, reply)
  if ok and leads(term) and reply[1] > term then follow(reply[1]) end
  if ok and leads(term) then contact[server] = misc.time() end
  return ok and leads(term)
end

local function matches(server, index)
  match_index[server], next_index[server] = index, index + 1
  if index > commit_index then advance_commit() end
end

local function send_snapshot(server, term)
  local whole, offset = disk.snapshot, 0
  while offset < #whole.state do
    local part = misc.merge({ state = whole.state:sub(offset + 1, offset + packet) }, whole)
    local ok, reply = call(server, { "install_snapshot", term, me, part, offset, #whole.state })
    if not answered(server, term, ok, reply) then return end
    offset = reply[2]
  end
  matches(server, whole.index)
end

local function send_entries(server, term)
  local index = (next_index[server] or last_index() + 1) - 1
  if index < disk.base then return send_snapshot(server, term) end
  local entries, bytes, commit = {}, 0, commit_index
  while bytes < packet and entry_at(index + #entries + 1) do
    entries[#entries + 1] = entry_at(index + #entries + 1)
    bytes = bytes + #benc.encode(entries[#entries])
  end
  local ok, reply = call(server,
    { "append_entries", term, me, index, term_at(index), entries, commit })
  if not answered(server, term, ok, reply) then return end
  if reply[2] then matches(server, reply[3]) else next_index[server] = reply[3] + 1 end
  return commit
end

-- Replicates the log to a server until the server has received the entry that removes it.
local function replicate_to(server)
  if server == me or replicating[server] then return end
  replicating[server] = true
  local term = disk.term
  events.thread(function()
    while leads(term) do
      local commit = send_entries(server, term)
      if not leads(term) then return end -- the tables are of another term
      if not member(server) and joining ~= server and commit_index >= config_index
        and (commit or config_index) >= config_index then break end
      if not commit or next_index[server] > last_index() and commit == commit_index then
        events.wait "log"
      end
    end
    replicating[server] = nil
  end)
end

-- Appends an entry and waits until it is applied; whether it was, and the answer.
local function propose(entry)
  if role ~= "leader" then return false, leader end
  entry.term = disk.term
  store { after = last_index(), entries = { entry } }
  local waiter = { term = disk.term }
  waiting[last_index()] = waiter
  events.fire("log")
  advance_commit()
  if not waiter.done then events.wait(waiter, 2 * timeout) end
  return waiter.done or false, waiter.answer
end

local function lead()
  role, leader = "leader", me
  saw_leader(disk.term, me, true)
  next_index, match_index, contact, replicating, joining = {}, {}, {}, {}, nil
  for _, server in ipairs(config) do
    contact[server] = misc.time()
    replicate_to(server)
  end
  local term = disk.term
  events.thread(function() -- heartbeats to all at the same moment
    while leads(term) do
      events.fire "log"
      events.sleep(p.period)
    end
    events.fire "log"
  end)
  propose {}
end

local function campaign()
  local term, last, votes = disk.term + 1, { last_index(), term_at(last_index()) }, 0
  store { term = term, vote = me }
  role, leader = "candidate", nil
  local function count()
    votes = votes + 1
    if role == "candidate" and disk.term == term and votes > #config / 2 then lead() end
  end
  for _, server in ipairs(config) do
    events.thread(server == me and count or function()
      local ok, reply = call(server, { "request_vote", term, me, unpack(last) })
      if not ok or role == "down" then return end
      if reply[1] > disk.term then follow(reply[1]) elseif reply[2] then count() end
    end)
  end
end

-- Starts elections, and steps down without a majority.
local function watch()
  while true do
    events.sleep(math.max(p.period / 10, deadline - misc.time()))
    local now, silent = misc.time(), 0
    if role == "leader" then
      for _, server in ipairs(without(me)) do
        if contact[server] < now - timeout then silent = silent + 1 end
      end
      deadline = now + timeout / 2
      if silent >= #config / 2 then follow(disk.term) end
    elseif role ~= "down" and now >= deadline then
      wait_for_leader()
      if member(me) or config_index > commit_index then campaign() end
    end
  end
end

-- Called by clients: true and the answer, or false and the leader, if it is known.
function register_client() return propose { register = true } end

function execute(session, sequence, operation)
  if #benc.encode(operation) > largest then return true, nil, "too long" end
  return propose { session = session, sequence = sequence, operation = operation }
end

-- Adds a server to the configuration or removes it.
function change_config(server, present)
  -- One change at a time, and none before an entry of this term is committed.
  local term, patience = disk.term, misc.time() + 2 * timeout
  if role ~= "leader" or joining or config_index > commit_index
    or term_at(commit_index) ~= term then return false, leader end
  if member(server) == present then return true, present end
  if not present and #config == 1 then return true, true end -- somebody has to be left
  if present then
    joining, next_index[server], match_index[server] = server, nil, nil
    replicate_to(server)
    repeat
      local target, start = last_index(), misc.time()
      repeat
        events.sleep(p.period / 4)
        if leads(term) and misc.time() > patience then joining = nil end
        if not leads(term) or not joining then return false, leader end
      until (match_index[server] or 0) >= target
    until misc.time() < start + timeout -- a round of replication that short will do
  end
  contact[server], joining = misc.time(), nil
  return propose { config = misc.merge(without(server), present and { server } or {}) }
end

local function start()
  if not disk or journal then recover() end
  role, leader, waiting, receiving, heard = "follower", nil, {}, nil, 0
  commit_index = disk.snapshot.index
  machine = commit_index > 0 and benc.decode(disk.snapshot.state)
    or { index = 0, digest = "", sessions = {}, data = {}, config = disk.snapshot.config }
  wait_for_leader()
  assert(rpc.server(job.me.port))
end

-- Picture -------------------------------------------------------------------------------------

view = {
  status = function() return disk and member(me) and role or "no server" end,
  state = function()
    local terms = {}
    for i, entry in ipairs(disk and disk.log or {}) do terms[i] = entry.term end
    return { term = disk and disk.term, leader = leader, deadline = deadline, log = terms,
      committed = disk and commit_index - disk.base }
  end,
}

-- Check ---------------------------------------------------------------------------------------

local history, leaders, installed = {}, {}, 0
local elected, answers = check.history("leaders", "map"), check.history("answers", "map")
local round, failing = { acked = 0 }, false -- of the client: its `counter`, whether it `finished`
local run_time = 100 * p.period + clients / 20 -- seconds that the clients take

-- The digest is that of all entries up to this one.
function saw_entry(index, digest, from_snapshot)
  if from_snapshot then installed = installed + 1 end
  if (history[index] or digest) ~= digest then check.unreachable("an entry replaced", index) end
  history[index] = digest
end
function saw_leader(term, server, has_won)
  if (leaders[term] or server) ~= server then check.unreachable("two leaders", "term " .. term) end
  if has_won then elected:invoke("cas", term, nil, me):ok(true) end
  leaders[term] = server
  if has_won and p.elections then events.thread(fail_as_leader) end
end

-- Calls the supposed leader, and other servers, until the leader answers.
local believed = (me - 1) % total + 1
local function ask(...)
  while true do
    local ok, reply = rpc.acall(nodes.at(believed), { ... }, 3 * timeout)
    if ok and reply[1] then return reply[2] end
    believed = ok and reply[2] or math.random(total)
    events.sleep(p.period * (1 + math.random()))
  end
end

local function client(own)
  local session, name = ask("register_client"), own.counter
  for i = 1, p.requests do
    local value = ask("execute", session, i, { "add", name, 1 })
    own.acked = i
    answers:invoke("cas", name .. " = " .. tostring(value), nil, me):ok(true)
    if math.random() < 0.2 and ask("execute", session, i, { "add", name, 1 }) ~= value then
      check.unreachable("a second answer", "to client " .. me)
    end
    events.sleep(math.random() * 2 * run_time / p.requests)
  end
  own.finished = true
end

function begin(name)
  local own = { counter = name, acked = 0 }
  round = own
  events.thread(function() client(own) end)
end

-- Starts all clients on a new counter: the files may know an earlier one.
local function begin_round()
  begin("count " .. misc.time())
  parallel.ask(rpc, nodes.without(job.nodes, job.me), { "begin", round.counter })
end

function fail_for(seconds)
  if failing then return false end
  failing = true
  events.thread(function()
    events.sleep(p.period) -- so that the answer leaves
    role = "down"
    rpc.stop_server(job.me.port)
    if journal then journal:close() end
    events.sleep(seconds)
    start()
    failing = false
  end)
  return true
end

function report()
  local log = machine or { data = {} } -- clients have no state machine
  return { round = round, leaders = leaders, installed = installed,
    index = log.index, digest = log.digest, value = log.data[round.counter or ""] }
end

-- The first node crashes servers and changes the configuration.
local crashed, changed = 0, false
local function disturb()
  events.sleep(2 * timeout)
  begin_round()
  events.sleep(run_time / 4)
  if rpc.ping(job.nodes[total], timeout) then ask("change_config", total, true) end
  events.sleep(run_time / 4)
  ask("register_client")
  local alive = misc.shuffle(proof.alive(rpc, 1, { unpack(job.nodes, 1, total) }))
  local minority = #alive - math.floor(total / 2) - 1
  for _, node in ipairs(misc.merge({ job.nodes[believed] }, alive)) do
    local fails = crashed < minority and rpc.call(node, { "fail_for", 4 * timeout }, timeout)
    if fails then crashed = crashed + 1 end
  end
  events.sleep(6 * timeout + spread)
  ask("register_client")
  local first = believed
  ask("change_config", first, false)
  events.sleep(2 * timeout)
  ask("change_config", first, true)
  for server = 1, proof.after_faults() and total or 0 do -- faults may have left servers outside
    ask("change_config", server, true)
  end
  changed = true
end

local function property()
  if not changed then return nil, "the servers have not been through all crashes and changes" end
  local reports, count = parallel.ask(rpc, job.nodes, "report")
  local value, snapshots, first = 0, 0, report()
  for i, r in pairs(reports) do
    if r.round.counter ~= round.counter then begin_round() end -- a restart has lost its count
    if r.round.counter ~= round.counter or not r.round.finished then
      return nil, ("client %d lacks answers"):format(i)
    end
    if i <= total and (r.index ~= first.index or r.digest ~= first.digest) then
      return nil, ("server %d has not applied what others have"):format(i)
    end
    value = value + r.round.acked
    for term, server in pairs(r.leaders) do saw_leader(term, server) end
    snapshots = snapshots + r.installed
  end
  -- Clients that have crashed cannot tell how many increments they made.
  local silent = #job.nodes - count
  if first.value < value or first.value > value + silent * p.requests then
    return nil, ("%d increments, but the counter is %s"):format(value, tostring(first.value))
  end
  return true, ("%d nodes, %d requests, %d crashes, %d leaders, %d snapshots sent"):format(
    count, value, silent + crashed, misc.size(leaders), snapshots)
end

-- Figures -------------------------------------------------------------------------------------

led_at, failed_at = 0, 0 -- when this server last became the leader, and failed as the leader

-- The first leader after a failure records how long there was none. Then it fails, too.
function fail_as_leader()
  local term, latest = disk.term, {}
  for i, name in ipairs { "led_at", "failed_at" } do
    latest[i] = 0
    for _, at in pairs(assert(require("splay.observer").look(name))) do
      latest[i] = math.max(latest[i], at)
    end
  end
  led_at = misc.time()
  if latest[2] > latest[1] then require "splay.measure"("downtime", led_at - latest[2]) end
  events.sleep(1 + p.period * math.random()) -- at any moment between two heartbeats
  if not leads(term) then return end
  role, failed_at = "down", misc.time()
  rpc.stop_server(job.me.port)
  events.sleep(2)
  start()
end

events.run(function()
  if me <= total then start() else assert(rpc.server(job.me.port)) end
  if me <= total then events.thread(watch) end
  if p.elections then return end
  cli.crash(p.crash, run_time / 4)
  if me == 1 then events.thread(disturb) end
  proof.judge { what = "log", rpc = rpc, property = property, stay = p.stay,
    limit = 4 * run_time + 60 * timeout + 4 * spread }
end)
