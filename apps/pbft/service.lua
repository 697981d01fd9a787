-- The parts of a node that pbft.lua and hotstuff.lua share: the replicas, links, timers and
-- signatures. `requests.lua` adds pending requests and the state machine. Neither orders requests.
local benc, crypto, events = require "splay.benc", require "crypto", require "splay.events"
local layer, messages, misc = require "splay.layer", require "splay.messages", require "splay.misc"
local nodes, signatures = require "splay.nodes", require "splay.signatures"
local interface = require "raft.interface"

local M = {}

local DIGEST_DIGITS = 12 -- short enough to read in a trace; an attacker could find a collision

local function add_replicas(service, count)
  service.node_count = job.total or #job.nodes
  service.n, service.f = count, math.floor((count - 1) / 3)
  service.replicas, service.others = {}, {}
  for replica = 1, count do
    service.replicas[replica] = messages.node(nodes.in_job(replica))
    if replica ~= job.position then table.insert(service.others, service.replicas[replica]) end
  end

  -- A node can run several clients. Client c runs on node c modulo the number of nodes.
  function service.position_of(client) return (client - 1) % service.node_count + 1 end

  -- The highest view that at least `count` replicas have reached, or 0. `views` is by replica.
  function service.view_of(count, views)
    local sorted = {}
    for _, view in pairs(views) do sorted[#sorted + 1] = view end
    table.sort(sorted, function(a, b) return a > b end)
    return sorted[count] or 0
  end
end

-- A message after `stop` would open the node's socket again.
local function add_links(service, log)
  local is_reliable = log.p.reliable
  local links = (log.is_replica or is_reliable) and log:links() or {}
  links.broken = layer.ignore -- the protocols repeat lost messages
  local broadcast = is_reliable and links.broadcast or log.multicast

  function service.broadcast(receivers, ...)
    if not log.is_stopped then broadcast(receivers, ...) end
  end

  function service.send(node, ...) service.broadcast({ node }, ...) end

  -- Sends a message between replicas that can outgrow a datagram. It then takes a TCP connection.
  function service.broadcast_large(receivers, ...)
    if not pcall(service.broadcast, receivers, ...) then links.broadcast(receivers, ...) end
  end
end

local function add_timers(service, log)
  -- Returns a timer that calls `expire`. `start` replaces an earlier start.
  function service.timer(expire)
    local timer, starts = { is_running = false }, 0
    function timer.stop() timer.is_running = false end
    function timer.start(seconds)
      timer.is_running, starts = true, starts + 1
      local own_start = starts
      log:thread(function()
        events.sleep(seconds)
        if starts ~= own_start or not timer.is_running then return end
        timer.stop()
        expire()
      end)
    end
    return timer
  end
end

-- Signatures cover the `scope`, so that a faulty replica cannot replay those of another layer.
local function add_signatures(service, scope)
  local function scoped(statement) return scope and { scope, statement } or statement end

  function service.sign(statement) return signatures.sign(scoped(statement)) end

  function service.verify(position, statement, signature)
    return signatures.verify(position, scoped(statement), signature)
  end

  function service.digest(value)
    return crypto.evp.digest("sha256", benc.encode(value)):sub(1, DIGEST_DIGITS)
  end

  function service.is_signed(replica, statement, signature)
    return service.replicas[replica] ~= nil and service.verify(replica, statement, signature)
  end

  -- Whether `votes`, which are signatures by replica, prove that `count` replicas made a statement.
  function service.is_certificate(votes, count, statement)
    for replica, signature in pairs(votes) do
      if not service.is_signed(replica, statement, signature) then return false end
    end
    return misc.size(votes) >= count
  end
end

-- Returns the service of a layer. The demonstration's `harness` observes commits.
function M.new(log, harness)
  local service = { saw_commit = harness and harness.saw_commit or layer.ignore }
  add_replicas(service, interface.configure(log))
  add_links(service, log)
  add_timers(service, log)
  add_signatures(service, not harness and log.name)
  require "pbft.requests"(service, log)
  if not harness then
    interface.assume_lasting_replicas(service.n, "replicas keep their state in memory")
  end
  return service
end

return M
