--- Implements the barrier for `splay.etcd.patterns`.
---
--- A participant may call the barrier many times: after a timeout, a lost response or a restart. To
--- count it only once, its arrival is a key whose name is the same every time, made up of the
--- node's identity and a slot for the thread. Whoever counts enough arrivals sets the key `_open`,
--- which the others watch.
local events = require "splay.events"
local lease = require "splay.etcd.lease"
local running = require("splay.events_core").running

local M = {}

--- Waiters recount the arrivals, in case the last participant crashed before opening the barrier.
--- A count reads every arrival, so the interval doubles between these limits, in seconds.
local FIRST_RECOUNT, LAST_RECOUNT = 5, 40

local node_name

local function name_of_node()
  local job = _G.job
  if type(job) ~= "table" or not job.me then
    local bytes = require("crypto").rand.bytes(12)
    return ("%02x"):rep(#bytes):format(bytes:byte(1, -1))
  end
  local host = require("socket").dns.gethostname()
  return ("%s-%s-%s-%s"):format(job.position, host, job.me.ip, job.me.port)
end

-- The thread in each slot, for each barrier that this instance hasn't passed yet.
local slots = {}

-- A new thread takes over the slot of one that has terminated, since it may be that thread's retry.
local function slot_of_thread(path)
  local threads, thread = slots[path] or {}, running() or "main"
  slots[path] = threads
  local free
  for slot, owner in ipairs(threads) do
    if owner == thread then return slot end
    if not free and events.dead(owner) then free = slot end
  end
  free = free or #threads + 1
  threads[free] = thread
  return free
end

-- Records an arrival. Returns the response for the key `_open`, or nil and a reason.
local function arrive(cli, dir, count, name)
  local answer, reason = cli:set(dir .. "/arrived/" .. name, true)
  if not answer or answer.status > 201 then return nil, lease.reason_of(answer, reason) end
  local arrivals, failure = lease.list(cli, dir .. "/arrived")
  if not arrivals then return nil, failure end
  if #arrivals >= count then return cli:set(dir .. "/_open", true) end
  return cli:get(dir .. "/_open", true)
end

--- Waits at a barrier; see `splay.etcd.patterns`.
---@async
---@param cli table
---@param dir string
---@param count integer
---@param timeout number?
---@return true? open
---@return string? reason
function M.wait(cli, dir, count, timeout)
  local deadline, path = lease.deadline(timeout), cli.prefix .. dir
  node_name = node_name or name_of_node()
  local name = node_name .. "-" .. slot_of_thread(path)
  if timeout then cli = lease.with_timeout(cli, math.max(timeout, lease.TTL)) end
  local interval = FIRST_RECOUNT
  while true do
    local answer, reason = arrive(cli, dir, count, name)
    if answer and answer.status <= 201 then break end
    if not answer or answer.status ~= 404 then return nil, lease.reason_of(answer, reason) end
    -- The client's default TTL applies to arrivals too.
    if cli.ttl > 0 then interval = math.min(interval, cli.ttl / 2) end
    local seconds = lease.seconds_until(deadline, interval)
    if not seconds then return nil, "timeout" end
    answer = lease.watch(cli, dir .. "/_open", answer, seconds)
    if not answer then
      events.sleep(lease.seconds_until(deadline, lease.RETRY) or 0)
    elseif answer.status == 200 and answer.body.action == "set" then
      break
    end
    if not lease.seconds_until(deadline, interval) then return nil, "timeout" end
    interval = math.min(interval * 2, LAST_RECOUNT)
  end
  slots[path] = nil
  return true
end

return M
