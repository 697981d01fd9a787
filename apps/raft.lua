-- Raft, in which servers agree on one log of commands as long as a majority of them lives.
--
-- D. Ongaro and J. Ousterhout, "In Search of an Understandable Consensus Algorithm", USENIX ATC
-- 2014, extended version. The program implements leader election and log replication (figure 2). It
-- also implements compaction and InstallSnapshot in chunks (figure 13). Other parts are from D.
-- Ongaro's thesis, Stanford 2014. A configuration change concerns one server, which first catches
-- up (4.1 to 4.2.2). Servers ignore candidates while they hear a leader (4.2.3). A leader without a
-- majority steps down (6.2). Sessions run a repeated command only once (6.3). Left out: pre-votes,
-- reads that bypass the log, leadership transfer, expiry of sessions. This file is the server. The
-- clients, the faults and the checks are in `raft/experiment.lua`.
--
-- Run:    splay run apps/raft.lua -n 50        (a head list of all nodes)
-- Parameters: servers=9     the first N nodes keep the log; all nodes are clients
--             period=0.1    seconds between heartbeats
--             timeout=      shortest election timeout in seconds; by default ten heartbeats
--             spread=       random addition to it; by default `timeout`, more for over ten servers
--             requests=20   commands of each client
--             compact=20    entries between snapshots; a fifth of the nodes if that is more
--             files=PREFIX  keep stable storage in files PREFIX-<port>, by default in memory
--             crash=0       fraction of the nodes that crash permanently at a random time
--             elections     simulation only, no check: each leader crashes, as in section 9.3
--             trials=0      with `elections`: crashes until the run ends; 0 sets no limit
--             down=1        with `elections`: servers that are down in a trial, with the leader
--             short=0       with `elections`: followers whose logs lack the leader's last entry
--             write=0       with `elections`: mean seconds that a voter needs to store its vote
--             clients=0     no check: this many clients on the other nodes send without a pause
--             stay          keep running after the verdict
-- Measures: with `elections`, the seconds until all live servers have heard a new leader:
--    `downtime` from the crash, and `election` from the arrival of the last heartbeat.
--    With `clients`, the `latency` of each command in seconds.
-- Prints: `log correct: 50 nodes, 1000 requests ...` or `log wrong: reason`. Then all nodes end.
-- Proves: All servers apply the same commands and never replace an applied one. Each increment of a
--    counter by a client counts once, even if sent twice. No term has two leaders. Meanwhile, a
--    server joins, a minority with the leader crashes and restarts, and a leader is removed and
--    joins again.
require "splay.base"
local rpc = require "splay.urpc"
local nodes = require "splay.nodes"
local cli = require "splay.cli"
local benc = require "splay.benc"
local check = require "splay.check"
local crypto = require "crypto"
local experiment = require "raft.experiment"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local node_count = job.total or #job.nodes
local p = cli.parameters {
  servers = 9, period = 0.1, timeout = "", spread = "", requests = 20,
  compact = math.max(20, node_count / 5), files = "", crash = 0, elections = false, stay = false,
  clients = 0, trials = 0, down = 1, short = 0, write = 0,
}
local me = job.position -- identifies this server
local server_count = math.min(p.servers, node_count)
local timeout = tonumber(p.timeout) or 10 * p.period
local spread = tonumber(p.spread) or timeout * math.max(1, server_count / 10)

local MESSAGE_BYTES = 6000 -- of entries or of a snapshot chunk
local MAX_COMMAND_BYTES = 1500
local TRAILING_ENTRIES = 8 -- stay in the log after compaction, for followers that lag a little
local NO_VOTE = 0

if p.files == "" then check.assume_no("crash restart", "without `files`, the log is in memory") end

-- Stable storage ------------------------------------------------------------------------------

-- `disk` has the `term`, the `vote`, a `snapshot`, and the `log` of the entries after index `base`.
-- It changes only by records, which the journal keeps.
--
-- An entry has its `term`, and one of: `config`; `register`; `session`, `sequence` and `operation`.
-- The first entry of a leader has only its term.
local disk, journal
local config, config_index -- the list of servers, and the index of its entry

local function last_index() return disk.base + #disk.log end
local function entry_at(index) return disk.log[index - disk.base] end

local function term_at(index)
  if index == disk.base then return disk.base_term end
  local entry = entry_at(index)
  return entry and entry.term
end

local function replace_entries(after, entries)
  for index = last_index(), after + 1, -1 do disk.log[index - disk.base] = nil end
  for _, entry in ipairs(entries) do disk.log[#disk.log + 1] = entry end
end

local function replace_snapshot(record)
  local log_contains_base = term_at(record.base) == record.base_term
  local rest = {}
  if log_contains_base then
    for index = record.base + 1, last_index() do rest[#rest + 1] = entry_at(index) end
  end
  disk.log, disk.snapshot = rest, record.snapshot
  disk.base, disk.base_term = record.base, record.base_term
end

local function replay(record)
  if record.vote then
    disk.term, disk.vote = record.term, record.vote
  elseif record.entries then
    replace_entries(record.after, record.entries)
  else
    replace_snapshot(record)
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
    local vote = { term = disk.term, vote = disk.vote }
    local log = { after = disk.base, entries = disk.log }
    assert(journal:replace { vote, record, log })
  else
    assert(journal:append(record))
  end
end

local function recover()
  disk = { term = 0, vote = NO_VOTE, base = 0, base_term = 0, log = {} }
  local first_config = {} -- the last server joins later
  for server = 1, math.max(1, server_count - 1) do first_config[server] = server end
  replay { base = 0, base_term = 0, snapshot = { index = 0, config = first_config, state = "" } }
  if p.files == "" then return end
  local opened, records = require("splay.journal").open(p.files .. "-" .. job.me.port)
  journal = assert(opened, records)
  for _, record in ipairs(records) do replay(record) end
end

-- Volatile state ------------------------------------------------------------------------------

local role = "down" -- or "follower", "candidate", "leader"
local leader -- of the current term, if it is known
local commit_index = 0
local machine -- the state machine; its `index` is the paper's lastApplied
local waiting = {} -- proposals of this server, by index
local leader_heard_at, deadline = 0, 0 -- `watch` acts at the deadline
local snapshot_index, snapshot_bytes -- of the snapshot that is arriving
-- Of a leader, by server:
local next_index, match_index, answered_at, replicating
local joining -- the server that catches up before it becomes a member

local function config_without(server)
  local others = {}
  for _, other in ipairs(config) do
    if other ~= server then others[#others + 1] = other end
  end
  return others
end

local function is_member(server) return #config_without(server) < #config end
local function is_majority(count) return count > #config / 2 end
local function config_is_committed() return commit_index >= config_index end
local function leads(term) return role == "leader" and disk.term == term end
local function reset_election_timer() deadline = misc.time() + timeout + math.random() * spread end
local function call(server, request) return rpc.acall(nodes.at(server), request, 5 * p.period) end

-- Makes this server a follower. `server` is the leader of the term, if it is known.
local function follow(term, server)
  if term > disk.term or role == "leader" then leader = nil end
  if term > disk.term then store { term = term, vote = NO_VOTE } end
  if role == "leader" or server then reset_election_timer() end
  role = "follower"
  if server then
    leader, leader_heard_at = server, misc.time()
    experiment.saw_leader(term, server)
  end
end

-- State machine -------------------------------------------------------------------------------

-- The machine has named numbers, and for each session the answer to its last command.
local operations = {}

function operations.get(data, name) return data[name] end

function operations.set(data, name, value)
  data[name] = value
  return value
end

function operations.add(data, name, n) return operations.set(data, name, (data[name] or 0) + n) end

local function apply(entry)
  if entry.register then machine.sessions[machine.index] = { sequence = 0 } end
  if not entry.session then return machine.index end
  local session = machine.sessions[entry.session]
  if not session or entry.sequence < session.sequence then return nil end
  local is_new_command = entry.sequence > session.sequence
  if is_new_command then
    local operation = operations[entry.operation[1]]
    session.sequence = entry.sequence
    session.answer = operation and operation(machine.data, unpack(entry.operation, 2))
  end
  return session.answer
end

local function compact()
  local base = math.max(disk.base, machine.index - TRAILING_ENTRIES)
  local snapshot = {
    index = machine.index,
    term = term_at(machine.index),
    config = machine.config,
    state = benc.encode(machine),
  }
  store { base = base, base_term = term_at(base), snapshot = snapshot }
end

local function apply_committed()
  while machine.index < commit_index do
    local entry = entry_at(machine.index + 1)
    machine.index = machine.index + 1
    machine.digest = crypto.evp.digest("sha1", machine.digest .. benc.encode(entry))
    machine.config = entry.config or machine.config
    experiment.saw_entry(machine.index, machine.digest)
    local proposal = waiting[machine.index] or {}
    proposal.applied = proposal.term == entry.term -- a later leader may have replaced the entry
    proposal.answer = apply(entry)
    events.fire(proposal)
  end
  if machine.index - disk.snapshot.index >= p.compact then compact() end
end

-- Followers -----------------------------------------------------------------------------------

-- The election restriction (5.4.1): the last terms decide, and then the lengths of the logs.
local function log_is_up_to_date(index, index_term)
  local last_term = term_at(last_index())
  if index_term ~= last_term then return index_term > last_term end
  return index >= last_index()
end

-- The consistency check (5.3). Compacted entries are committed, so they match the leader's.
local function log_matches(index, index_term)
  return index < disk.base or term_at(index) == index_term
end

function request_vote(term, candidate, index, index_term)
  local hears_leader = role == "leader" or misc.time() < leader_heard_at + timeout
  if term < disk.term or hears_leader then return disk.term, false end
  if term > disk.term then follow(term) end
  local vote_is_free = disk.vote == NO_VOTE or disk.vote == candidate
  if not (vote_is_free and log_is_up_to_date(index, index_term)) then return term, false end
  store { term = term, vote = candidate }
  reset_election_timer()
  return term, true
end

-- Returns the term, whether the log matched, and an index up to which it equals the leader's.
function append_entries(term, server, index, index_term, entries, leader_commit)
  if term < disk.term then return disk.term, false end
  follow(term, server)
  if not log_matches(index, index_term) then return term, false, commit_index end
  local last_new_index = index + #entries
  -- Only a conflict may truncate the log, so entries that it already has are skipped.
  while entries[1] and (index < disk.base or term_at(index + 1) == entries[1].term) do
    index = index + 1
    table.remove(entries, 1)
  end
  if entries[1] then store { after = index, entries = entries } end
  commit_index = math.max(commit_index, math.min(leader_commit, last_new_index))
  apply_committed()
  return term, true, last_new_index
end

-- Receives a chunk. Returns the term, and the number of the snapshot's bytes that have arrived.
function install_snapshot(term, server, snapshot, offset, size)
  if term < disk.term then return disk.term, 0 end
  follow(term, server)
  if snapshot_index ~= snapshot.index then snapshot_index, snapshot_bytes = snapshot.index, "" end
  if offset ~= #snapshot_bytes then return term, #snapshot_bytes end
  snapshot_bytes = snapshot_bytes .. snapshot.state
  local is_complete = #snapshot_bytes == size
  if is_complete and snapshot.index > commit_index then
    snapshot.state = snapshot_bytes
    store { base = snapshot.index, base_term = snapshot.term, snapshot = snapshot }
    machine, commit_index = benc.decode(snapshot.state), snapshot.index
    experiment.saw_snapshot(machine.index, machine.digest)
  end
  return term, #snapshot_bytes
end

-- Leaders -------------------------------------------------------------------------------------

-- The highest index that a majority has stored.
local function majority_index()
  local stored = {}
  for i, server in ipairs(config) do
    stored[i] = server == me and last_index() or match_index[server] or 0
  end
  table.sort(stored, function(a, b) return a > b end)
  return stored[math.floor(#stored / 2) + 1]
end

local function advance_commit()
  local index = majority_index()
  -- Counting replicas commits no entry of an earlier term (5.4.2).
  local is_of_current_term = term_at(index) == disk.term
  if index <= commit_index or not is_of_current_term then return end
  commit_index = index
  events.fire("log")
  apply_committed()
  local is_removed = config_is_committed() and not is_member(me)
  if is_removed then follow(disk.term) end
end

-- Calls a follower. Returns its reply, or nil if none came or this server has stopped leading.
local function call_follower(server, term, request)
  local ok, reply = call(server, request)
  if not ok or not leads(term) then return nil end
  local follower_term = reply[1]
  if follower_term > term then
    follow(follower_term)
    return nil
  end
  answered_at[server] = misc.time()
  return reply
end

local function record_match(server, index)
  match_index[server], next_index[server] = index, index + 1
  if index > commit_index then advance_commit() end
end

local function send_snapshot(server, term)
  local snapshot, offset = disk.snapshot, 0
  local size = #snapshot.state
  while offset < size do
    local bytes = snapshot.state:sub(offset + 1, offset + MESSAGE_BYTES)
    local chunk = misc.merge({ state = bytes }, snapshot)
    local reply = call_follower(server, term, { "install_snapshot", term, me, chunk, offset, size })
    if not reply then return end
    offset = reply[2]
  end
  record_match(server, snapshot.index)
end

-- The entries after an index that one message carries.
local function entries_after(index)
  local entries, bytes = {}, 0
  for position = index + 1, last_index() do
    if bytes >= MESSAGE_BYTES then break end
    entries[#entries + 1] = entry_at(position)
    bytes = bytes + #benc.encode(entry_at(position))
  end
  return entries
end

-- Returns the commit index that the server has received; nil without an answer or after a snapshot.
local function send_entries(server, term)
  local index = (next_index[server] or last_index() + 1) - 1
  if index < disk.base then return send_snapshot(server, term) end
  local entries, commit = entries_after(index), commit_index
  local request = { "append_entries", term, me, index, term_at(index), entries, commit }
  local reply = call_follower(server, term, request)
  if not reply then return nil end
  local matched, common_index = reply[2], reply[3]
  if matched then record_match(server, common_index) else next_index[server] = common_index + 1 end
  return commit
end

-- A removed server gets entries until it knows that its removal is committed, or stops answering.
local function needs_no_more_entries(server, sent_commit)
  local is_removed = not is_member(server) and joining ~= server and config_is_committed()
  return is_removed and (not sent_commit or sent_commit >= config_index)
end

local function replicate_to(server)
  if server == me or replicating[server] then return end
  replicating[server] = true
  local term = disk.term
  events.thread(function()
    while leads(term) do
      local sent_commit = send_entries(server, term)
      if not leads(term) then return end -- `replicating` may belong to a later term
      if needs_no_more_entries(server, sent_commit) then break end
      local has_caught_up = sent_commit == commit_index and next_index[server] > last_index()
      if has_caught_up or not sent_commit then events.wait("log") end
    end
    replicating[server] = nil
  end)
end

-- Appends an entry and waits until it is applied. Returns whether it was, and the answer.
local function propose(entry)
  if role ~= "leader" then return false, leader end
  entry.term = disk.term
  store { after = last_index(), entries = { entry } }
  local proposal = { term = disk.term }
  waiting[last_index()] = proposal
  events.fire("log")
  advance_commit()
  if not proposal.applied then events.wait(proposal, 2 * timeout) end
  return proposal.applied or false, proposal.answer
end

-- Wakes the threads of `replicate_to` together; the last time, so that they end.
local function send_heartbeats(term)
  while leads(term) do
    events.fire("log")
    events.sleep(p.period)
  end
  events.fire("log")
end

local function lead()
  local term = disk.term
  role, leader = "leader", me
  experiment.won_election(term)
  next_index, match_index, answered_at, replicating = {}, {}, {}, {}
  joining = nil
  for _, server in ipairs(config) do
    answered_at[server] = misc.time()
    replicate_to(server)
  end
  events.thread(function() send_heartbeats(term) end)
  propose {} -- an entry of this term commits those of earlier terms (8)
end

-- Elections -----------------------------------------------------------------------------------

local function campaign()
  local term, votes = disk.term + 1, 0
  local request = { "request_vote", term, me, last_index(), term_at(last_index()) }
  store { term = term, vote = me }
  role, leader = "candidate", nil

  local function count_vote()
    votes = votes + 1
    local is_still_candidate = role == "candidate" and disk.term == term
    if is_still_candidate and is_majority(votes) then lead() end
  end

  local function ask_for_vote(server)
    if server == me then return count_vote() end
    local ok, reply = call(server, request)
    if not ok or role == "down" then return end
    local voter_term, granted = reply[1], reply[2]
    if voter_term > disk.term then
      follow(voter_term)
    elseif granted then
      count_vote()
    end
  end

  for _, server in ipairs(config) do
    events.thread(function() ask_for_vote(server) end)
  end
end

local function hears_majority()
  local silent = 0
  for _, server in ipairs(config_without(me)) do
    if answered_at[server] < misc.time() - timeout then silent = silent + 1 end
  end
  return is_majority(#config - silent)
end

-- Starts elections, and lets a leader without a majority step down.
local function watch()
  while true do
    -- A reset can move the deadline forward, but not to less than `timeout` from now.
    events.sleep(role == "down" and timeout or math.min(timeout, deadline - misc.time()))
    if role == "leader" then
      deadline = misc.time() + timeout / 2
      if not hears_majority() then follow(disk.term) end
    elseif role ~= "down" and misc.time() >= deadline then
      reset_election_timer()
      -- The cluster may need a removed server until its removal is committed (thesis, 4.2.2).
      local may_campaign = is_member(me) or not config_is_committed()
      if may_campaign then campaign() end
    end
  end
end

-- Requests of clients -------------------------------------------------------------------------
-- Each returns true and the answer, or false and the leader if it is known.

function register_client() return propose { register = true } end

function execute(session, sequence, operation)
  if #benc.encode(operation) > MAX_COMMAND_BYTES then return true, nil, "too long" end
  return propose { session = session, sequence = sequence, operation = operation }
end

-- One change at a time, and none before an entry of this term is committed.
local function may_change_config()
  if role ~= "leader" or joining then return false end
  return config_is_committed() and term_at(commit_index) == disk.term
end

-- Replicates to a new server in rounds, until one is shorter than the election timeout (thesis,
-- 4.2.1). Returns false if the server is too slow or this server stops leading.
local function catch_up(server)
  local term, give_up_at = disk.term, misc.time() + 2 * timeout
  joining = server
  next_index[server], match_index[server] = nil, nil
  replicate_to(server)
  repeat
    local target, round_start = last_index(), misc.time()
    repeat
      events.sleep(p.period / 4)
      if leads(term) and misc.time() > give_up_at then joining = nil end
      if not leads(term) or not joining then return false end
    until (match_index[server] or 0) >= target
  until misc.time() < round_start + timeout
  joining = nil
  return true
end

-- Adds a server to the configuration if `present` is true, and removes it otherwise.
function change_config(server, present)
  if not may_change_config() then return false, leader end
  if is_member(server) == present then return true, present end
  if not present and #config == 1 then return true, true end -- the last server stays
  if present and not catch_up(server) then return false, leader end
  answered_at[server] = misc.time()
  local new_config = config_without(server)
  if present then new_config[#new_config + 1] = server end
  return propose { config = new_config }
end

-- Start and stop ------------------------------------------------------------------------------

local function start()
  if not disk or journal then recover() end
  role, leader, leader_heard_at = "follower", nil, 0
  waiting, snapshot_index = {}, nil
  commit_index = disk.snapshot.index
  if commit_index > 0 then
    machine = benc.decode(disk.snapshot.state)
  else
    machine = { index = 0, digest = "", sessions = {}, data = {}, config = disk.snapshot.config }
  end
  reset_election_timer()
  assert(rpc.server(job.me.port))
end

local function stop()
  role = "down"
  rpc.stop_server(job.me.port)
  if journal then journal:close() end
end

-- The trace viewer shows these values.
view = {
  status = function() return disk and is_member(me) and role or "no server" end,
  state = function()
    local terms = {}
    for i, entry in ipairs(disk and disk.log or {}) do terms[i] = entry.term end
    return {
      term = disk and disk.term,
      leader = leader,
      deadline = deadline,
      log = terms,
      committed = disk and commit_index - disk.base,
    }
  end,
}

events.run(function()
  if me <= server_count then
    start()
    events.thread(watch)
  else
    assert(rpc.server(job.me.port))
  end
  experiment.run(p, {
    server_count = server_count, timeout = timeout, spread = spread,
    start = start, stop = stop, leads = leads,
    machine = function() return machine end,
    last_entry = function() return last_index(), term_at(last_index()) end,
  })
end)
