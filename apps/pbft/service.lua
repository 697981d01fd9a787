-- The parts of a replica that pbft.lua and hotstuff.lua share: membership, certificates, pending
-- requests, and the state machine. It does not order requests.
local benc = require "splay.benc"
local crypto = require "crypto"
local groups = require "splay.groups"
local messages = require "splay.messages"
local nodes = require "splay.nodes"
local signatures = require "splay.signatures"

local M = {}

local DIGEST_DIGITS = 12 -- short enough to read in a trace; an attacker could find a collision
local DATAGRAM_BYTES = 60000 -- leaves room for the differences between benc and MessagePack

-- Replicas ------------------------------------------------------------------------------------

local links

-- Makes the first nodes of the job replicas: the group `replicas`, or else this many. Sets `n`,
-- `f`, `replicas` and `others`.
function M.configure(replica_count)
  local group_size = groups.size("replicas")
  if group_size > 0 then
    local last = groups.positions("replicas")[group_size]
    assert(last == group_size, "the group `replicas` must come first, and have a number of nodes")
    replica_count = group_size
  end
  M.node_count = job.total or #job.nodes
  M.n = math.min(replica_count, M.node_count)
  M.f = math.floor((M.n - 1) / 3)
  M.replicas, M.others = {}, {}
  for replica = 1, M.n do
    M.replicas[replica] = messages.node(nodes.at(replica))
    if replica ~= job.position then table.insert(M.others, M.replicas[replica]) end
  end
  if job.position <= M.n then links = messages.reliable() end
end

-- Sends a message that can outgrow a datagram. Only then it takes a TCP connection.
function M.broadcast_large(receivers, kind, ...)
  local transport = #benc.encode { ... } <= DATAGRAM_BYTES and messages or links
  transport.broadcast(receivers, kind, ...)
end

-- The highest view that at least `count` replicas have reached, or 0. `views` is by replica.
function M.view_of(count, views)
  local sorted = {}
  for _, view in pairs(views) do sorted[#sorted + 1] = view end
  table.sort(sorted, function(a, b) return a > b end)
  return sorted[count] or 0
end

-- Returns a timer that calls `expire`. `start` replaces an earlier start.
function M.timer(expire)
  local timer, starts = { is_running = false }, 0
  function timer.stop() timer.is_running = false end
  function timer.start(seconds)
    timer.is_running, starts = true, starts + 1
    local own_start = starts
    events.thread(function()
      events.sleep(seconds)
      if starts ~= own_start or not timer.is_running then return end
      timer.stop()
      expire()
    end)
  end
  return timer
end

-- Signatures ----------------------------------------------------------------------------------

function M.digest(value)
  return crypto.evp.digest("sha256", benc.encode(value)):sub(1, DIGEST_DIGITS)
end

function M.is_signed(replica, statement, signature)
  return M.replicas[replica] ~= nil and signatures.verify(replica, statement, signature)
end

-- Whether `votes`, which are signatures by replica, prove that `count` replicas made a statement.
function M.is_certificate(votes, count, statement)
  for replica, signature in pairs(votes) do
    if not M.is_signed(replica, statement, signature) then return false end
  end
  return misc.size(votes) >= count
end

-- State machine -------------------------------------------------------------------------------

-- The service is a list. A request appends its `value`, and the result is the new length.
-- The machine keeps only a digest of the list, and the last reply to each client.
M.machine = { length = 0, digest = "", replies = {} }

-- A node can run several clients. Client c runs on node c modulo the number of nodes.
function M.position_of(client) return (client - 1) % M.node_count + 1 end

local function is_executed(request)
  local last = M.machine.replies[request.client]
  return last ~= nil and last.timestamp >= request.timestamp
end

local function reply(view, client)
  local last = M.machine.replies[client]
  events.thread(function()
    local signature = signatures.sign { "reply", view, client, last.timestamp, last.result }
    local node = nodes.at(M.position_of(client))
    messages.send(node, "reply", view, client, last.timestamp, last.result, signature)
  end)
end

-- Requests ------------------------------------------------------------------------------------

local pending = {} -- requests that are not executed, the oldest first
local latest = {} -- by client: its latest request with a valid signature

local function drop_executed()
  local rest = {}
  for _, request in ipairs(pending) do
    if not is_executed(request) then rest[#rest + 1] = request end
  end
  pending = rest
end

-- Verifies a request, and keeps it until it is executed. Returns whether it is valid.
local function admit(request)
  local client, timestamp = request.client, request.timestamp
  if misc.equal(latest[client], request) then return true end
  local statement = { "request", client, timestamp, request.value }
  if not signatures.verify(M.position_of(client), statement, request.signature) then
    return false
  end
  local is_new = not latest[client] or latest[client].timestamp < timestamp
  if is_new and not is_executed(request) then
    latest[client], pending[#pending + 1] = request, request
  end
  return true
end

function M.admit_batch(batch)
  for _, request in ipairs(batch) do
    if not admit(request) then return false end
  end
  return true
end

-- Returns whether a request has to be ordered. Repeats the reply to an executed one.
function M.receive(view, request)
  if not admit(request) then return false end
  if not is_executed(request) then return true end
  reply(view, request.client)
  return false
end

function M.oldest_pending() return pending[1] end

-- The oldest pending requests that are in none of the `proposed` batches.
function M.next_batch(size, proposed)
  local timestamps, batch = {}, {}
  for _, other in ipairs(proposed) do
    for _, request in ipairs(other) do
      timestamps[request.client] = math.max(request.timestamp, timestamps[request.client] or 0)
    end
  end
  for _, request in ipairs(pending) do
    if #batch == size then break end
    if request.timestamp > (timestamps[request.client] or 0) then batch[#batch + 1] = request end
  end
  return batch
end

-- Executes the new requests of a batch, and replies to their clients. It does not wait.
function M.execute(view, batch)
  local machine = M.machine
  for _, request in ipairs(batch) do
    if not is_executed(request) then
      machine.length = machine.length + 1
      machine.digest = M.digest { machine.digest, request.value }
      machine.replies[request.client] = { timestamp = request.timestamp, result = machine.length }
      reply(view, request.client)
    end
  end
  drop_executed()
end

function M.snapshot() return benc.encode(M.machine) end

function M.restore(snapshot)
  M.machine = benc.decode(snapshot)
  drop_executed()
end

return M
