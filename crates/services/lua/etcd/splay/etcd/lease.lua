--- Keeps keys alive while their holder is running. This file is part of `splay.etcd.patterns`.
---
--- A holder must give up its key before the server expires it, even if the server is unreachable.
--- It measures the TTL from when it sent its last successful request. One thread watches that
--- deadline and never waits for the network, while other threads send the renewals.
local events = require "splay.events"
local core = require "splay.misc_core"

local M = {}

--- Seconds until a key expires unless it is renewed.
M.TTL = 5
--- Seconds to wait before retrying a failed request.
M.RETRY = 0.5
--- Seconds added to a wait, so that rounding can't make it finish just short of its deadline.
M.TICK = 1e-6

--- Maximum clock drift between a holder and the server, as a fraction of elapsed time.
M.DRIFT = 0.02

--- Returns the earliest time a key can expire after a request has set or renewed it.
---@param sent number when the request was sent
---@param ttl integer time to live in seconds
---@return number time
function M.until_when(sent, ttl) return sent + ttl * (1 - M.DRIFT) end

--- Returns the store's index at the time it responded.
---@param answer splay.etcd.Answer
---@return integer
function M.index_of(answer) return tonumber(answer.header["x-etcd-index"]) end

--- Returns the error message for a failed request.
---@param answer splay.etcd.Answer?
---@param reason string?
---@return string
function M.reason_of(answer, reason)
  if not answer then return tostring(reason) end
  local body = answer.body
  if type(body) == "table" and body.message then return (tostring(body.message):lower()) end
  if answer.status == 408 then return "timeout" end
  return "status " .. answer.status
end

--- Converts an optional timeout to a time on the monotonic clock.
---@param timeout number? seconds
---@return number deadline
function M.deadline(timeout) return core.now() + (timeout or math.huge) end

--- Returns the seconds to wait for a watch, or nil if the deadline has passed.
---@param deadline number
---@param most number upper limit in seconds
---@return number?
function M.seconds_until(deadline, most)
  local seconds = deadline - core.now()
  if seconds > 0 then return math.min(seconds + M.TICK, most) end
end

local function view(cli, seconds)
  return setmetatable({ timeout = seconds }, { __index = cli, __newindex = cli })
end

--- Returns a view of a client whose requests time out sooner. The two fail over together.
---@param cli splay.etcd.Client
---@param seconds number
---@return splay.etcd.Client
function M.with_timeout(cli, seconds)
  if cli.timeout > 0 and cli.timeout <= seconds then return cli end
  return view(cli, seconds)
end

--- Waits for a key to change after a response. Unlike `Client:wait`, it accepts any timeout.
---@async
---@param cli splay.etcd.Client
---@param key string
---@param since splay.etcd.Answer
---@param seconds number
---@return splay.etcd.Answer? answer
function M.watch(cli, key, since, seconds)
  return (view(cli, seconds):wait(key, M.index_of(since) + 1))
end

--- Lists the keys in a directory with a linearizable read. A missing directory counts as empty.
--- Subdirectories are left out, because they belong to nested locks, barriers or registries.
---@async
---@param cli splay.etcd.Client
---@param dir string
---@return table[]? nodes in no particular order, or nil on failure
---@return splay.etcd.Answer|string answer the response, or the error message on failure
function M.list(cli, dir)
  local answer, reason = cli:readdir(dir, false, true)
  if answer and answer.status == 404 then return {}, answer end
  if not answer or answer.status ~= 200 then return nil, M.reason_of(answer, reason) end
  local keys = {}
  for _, node in ipairs(answer.body.node.nodes or {}) do
    if not node.dir then keys[#keys + 1] = node end
  end
  return keys, answer
end

--- Lists the entries of a queue like `list`. etcd names them after their index, which tells them
--- apart from other keys in the directory, such as a counter.
---@async
---@param cli splay.etcd.Client
---@param dir string
---@return table[]? nodes
---@return splay.etcd.Answer|string answer
function M.list_queue(cli, dir)
  local keys, answer = M.list(cli, dir)
  if not keys then return nil, answer end
  local entries = {}
  for _, node in ipairs(keys) do
    if tonumber(node.key:match "/(%d+)$" or "") == node.createdIndex then
      entries[#entries + 1] = node
    end
  end
  return entries, answer
end

--- Returns the key's current index if a request failed because it named another one.
---@param answer splay.etcd.Answer?
---@return integer?
function M.conflicting_index(answer)
  if answer and answer.status == 412 then return tonumber(answer.body.cause:match("(%d+)%]$")) end
end

-- Sends one renewal, and schedules the next. etcd computes the expiry time when a member receives
-- the request, so a renewal that's held up inside the cluster could shorten a later one. Naming the
-- key's index makes it fail instead.
local function renew(holder, cli, lease)
  -- If there are other members, leave enough time to try them.
  local can_fail_over = cli.others and #cli.others.keys > 1
  local timeout = can_fail_over and math.max(lease.ttl / 5, 2 * lease.round_trip) or lease.ttl
  cli = M.with_timeout(cli, timeout)
  local sent = core.now()
  local answer = cli:refresh(lease.key, lease.ttl, nil, lease.index)
  local status, index = answer and answer.status, M.conflicting_index(answer)
  if holder.lease ~= lease or core.now() >= holder.valid_until then return end
  if status == 404 or status == 200 and lease.value and answer.body.node.value ~= lease.value then
    holder.valid_until = sent
  elseif status == 200 then
    lease.round_trip = core.now() - sent
    holder.valid_until = M.until_when(sent, lease.ttl)
    lease.index, lease.due = answer.body.node.modifiedIndex, sent + lease.ttl / 3
  elseif index then
    lease.index, lease.due = index, sent
  else
    lease.due = sent + lease.ttl / 10
  end
  events.fire(lease)
end

--- Keeps renewing a key until `holder.key` changes. Calls `holder:_lose()` if the key is lost, or
--- `holder:withdraw()` if the holder has a `guard` and that lock is released.
---@param holder table
---@param cli splay.etcd.Client
---@param key string
---@param ttl integer time to live in seconds
---@param sent number? when the request that set the key was sent; defaults to now
---@param node table? the node in the response to that request
function M.keep(holder, cli, key, ttl, sent, node)
  sent, node = sent or core.now(), node or {}
  local lease = {
    key = key, ttl = ttl, index = node.modifiedIndex, value = node.value, due = sent + ttl / 3,
    round_trip = core.now() - sent,
  }
  holder.key, holder.lease, holder.valid_until = key, lease, M.until_when(sent, ttl)
  holder.keeper = events.thread(function()
    while holder.key == key and holder.lease == lease do
      local now = core.now()
      if holder.guard and holder.guard.inside < 1 then return holder:withdraw() end
      if now >= holder.valid_until then return holder:_lose() end
      if now >= lease.due then
        lease.due = math.huge
        events.thread(function() renew(holder, cli, lease) end)
      end
      events.wait(lease, math.min(lease.due, holder.valid_until) - now + M.TICK)
    end
  end)
end

return M
