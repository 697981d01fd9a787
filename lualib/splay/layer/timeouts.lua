--- Implements `layer.timeouts`, the rule for how long a protocol waits for a peer.
---
--- A fixed timeout is wrong on most networks. If it's short, a slow network makes live nodes look
--- dead. If it's long, it decides how fast the protocol seems under churn. So all protocols start
--- from the same floor, and raise it to four times the round trips that they measure, which are
--- smoothed as in RFC 6298. Round trips of 40 ms give 1 s, and those of 400 ms give 1.6 s.
---
--- Silence alone never raises the timeout, or dead nodes would slow each other's detection down.
--- Only a late answer does, and each one roughly doubles it.

-- The instances of a simulation share all functions of this file, so only the first one runs it.
local base = require "splay.base_core"
local loaded_once = base.common("splay.layer (timeouts)", function() return {} end)
if loaded_once[1] then return loaded_once[1] end

local events, now = require "splay.events_core", require("splay.misc_core").now
local abs, max, min = math.abs, math.max, math.min

local FLOOR_SECONDS = 1 -- as in RFC 6298
-- A call is retransmitted after a third of its timeout, and the reply should have arrived by then.
local ROUND_TRIPS = 4
-- The default timeout of `splay.urpc`. It bounds the timeout, and the time that a handler may take.
local MAX_SECONDS = 40
-- A peer that has timed out is slow if it answers within this time, and otherwise dead.
local LATE_SECONDS = 20

local Timeouts = {}
Timeouts.__index = Timeouts

function Timeouts:round_trip()
  local own = self.mean and self.mean + self.deviation or 0
  return self.below and max(own, self.below:round_trip()) or own
end

function Timeouts:is_fixed() return self.p.timeout > 0 end

function Timeouts:is_known() return self:is_fixed() or self.mean ~= nil end

function Timeouts:get(factor)
  if self:is_fixed() then return self.p.timeout end
  local measured = min(ROUND_TRIPS * self:round_trip(), MAX_SECONDS)
  return (factor or 1) * max(self.floor or FLOOR_SECONDS, measured)
end

-- A pause or a partition makes many answers late at once. They only count as one.
function Timeouts:record(seconds)
  if self.backed_off_at and now() - seconds < self.backed_off_at then return end
  local timeout = self:get()
  if seconds > timeout then seconds, self.backed_off_at = timeout, now() end
  if self.mean then
    self.deviation = self.deviation + (abs(seconds - self.mean) - self.deviation) / 4
    self.mean = self.mean + (seconds - self.mean) / 8
  else
    self.mean, self.deviation = seconds, seconds / 2
  end
end

-- Messages ----------------------------------------------------------------------------------------

function Timeouts:sent(node, is_repeated)
  if self:is_fixed() then return end
  local time, open = now(), self.open or {}
  for other, request in pairs(open) do
    if time - request.sent_at > LATE_SECONDS then open[other] = nil end
  end
  local earlier = is_repeated and open[node]
  self.open, open[node] = open, { sent_at = time, copies = earlier and earlier.copies + 1 or 1 }
end

-- An answer doesn't tell which copy it belongs to, unless all copies have been answered.
function Timeouts:answered(node)
  local request = self.open and self.open[node]
  if not request then return end
  request.copies = request.copies - 1
  if request.copies > 0 then return end
  self.open[node] = nil
  self:record(now() - request.sent_at)
end

-- Remote calls ------------------------------------------------------------------------------------

local Calls = {}
Calls.__index = Calls

---@param node splay.Node
---@return string
local function address_of(node) return node.ip .. ":" .. node.port end

---@param calls table
---@param f function
---@return splay.thread
local function start_thread(calls, f)
  local thread
  thread = events.thread(function()
    f()
    calls.threads[thread] = nil
  end, true)
  calls.threads[thread] = true
  return thread
end

-- A few distant peers hardly move the mean, so their round trips are kept separately.
function Calls:round_trip(node)
  return max(self.timeouts:round_trip(), self.distant and self.distant[address_of(node)] or 0)
end

function Calls:timeout(node)
  if not self.distant then return self.timeouts:get() end
  return max(self.timeouts:get(), min(ROUND_TRIPS * self:round_trip(node), MAX_SECONDS))
end

---@param calls table
---@param node splay.Node
---@param seconds number? nil forgets the node
local function set_distance(calls, node, seconds)
  local distant = calls.distant or {}
  local is_distant = seconds and ROUND_TRIPS * seconds > (calls.timeouts.floor or FLOOR_SECONDS)
  distant[address_of(node)] = is_distant and seconds or nil
  calls.distant = next(distant) and distant or nil
end

---@param calls table
---@param node splay.Node
---@param seconds number
local function record(calls, node, seconds)
  if node.ip == calls.ip and node.port == calls.port then return end
  calls.timeouts:record(seconds)
  if calls.distant and calls.distant[address_of(node)] then set_distance(calls, node, seconds) end
end

-- Finds out in the background whether a peer that has timed out is only slow.
---@param calls table
---@param node splay.Node
local function measure(calls, node)
  local address = address_of(node)
  calls.measuring = calls.measuring or {}
  if calls.measuring[address] or calls.is_stopped then return end
  calls.measuring[address] = true
  start_thread(calls, function()
    local seconds = calls.rpc.ping(node, LATE_SECONDS)
    if seconds then record(calls, node, seconds) end
    -- The first ping may have waited for the end of an outage.
    set_distance(calls, node, seconds and calls.rpc.ping(node, LATE_SECONDS))
    calls.measuring[address] = nil
  end)
end

function Calls:ping(node, timeout)
  if self.timeouts:is_fixed() then return self.rpc.ping(node, timeout or self.timeouts:get()) end
  local seconds, reason = self.rpc.ping(node, timeout or self:timeout(node))
  if seconds then
    record(self, node, seconds)
    return seconds
  end
  if reason == "timeout" and not timeout then measure(self, node) end
  return nil, reason
end

function Calls:acall_within(node, request, timeout)
  if self.timeouts:is_fixed() then return self.rpc.acall(node, request, timeout) end
  local start = now()
  local ok, result = self.rpc.acall(node, request, timeout)
  if ok then record(self, node, now() - start) end
  if result == "timeout" then measure(self, node) end
  return ok, result
end

-- All calls that wait for a peer share one ping at a time, which spares a peer that is overloaded.
---@param calls table
---@param node splay.Node
---@param seconds number
---@return { is_answered: boolean? }
local function probe(calls, node, seconds)
  local address, probes = address_of(node), calls.probes or {}
  if probes[address] then return probes[address] end
  local state = {}
  calls.probes, probes[address] = probes, state
  start_thread(calls, function()
    local round_trip = calls:ping(node, seconds)
    state.is_answered = round_trip ~= nil
    if round_trip then events.sleep(max(0, seconds - round_trip)) end
    probes[address] = nil
  end)
  return state
end

-- Only a layer's calls can ask whether their handler is working. Those of other libraries get the
-- longest timeout and their own thread, and this one gives up once the peer has been silent for two
-- halves of the real timeout.
---@async
---@param calls table
---@param node splay.Node
---@param request string|table
---@return boolean ok, any result, boolean? was_working
local function call_with_pings(calls, node, request)
  local call = {}
  local thread = start_thread(calls, function()
    call.is_valid, call.ok, call.result = pcall(calls.rpc.acall, node, request, MAX_SECONDS)
    events.fire(call)
  end)
  local silent_halves, was_working = 0, false
  repeat
    local half = calls:timeout(node) / 2
    local ping = (silent_halves > 0 or was_working) and probe(calls, node, half)
    events.wait(call, half)
    local is_working = ping and ping.is_answered
    silent_halves, was_working = is_working and 0 or silent_halves + 1, was_working or is_working
  until call.is_valid ~= nil or silent_halves == 2 or calls.is_stopped
  if call.is_valid == nil then
    events.kill(thread)
    calls.threads[thread] = nil
    return false, "timeout"
  end
  if not call.is_valid then error(call.ok, 0) end
  return call.ok, call.result, was_working
end

function Calls:acall(node, request, factor)
  if self.timeouts:is_fixed() or self.is_stopped then
    return self.rpc.acall(node, request, (factor or 1) * self.timeouts:get())
  end
  local start, ok, result, took_longer = now(), nil, nil, nil
  if self.rpc.patient_acall then
    ok, result, took_longer = self.rpc.patient_acall(node, request, self:timeout(node))
  else
    ok, result, took_longer = call_with_pings(self, node, request)
  end
  if ok and not took_longer then record(self, node, now() - start) end
  if result == "timeout" then measure(self, node) end
  return ok, result
end

function Calls:stop()
  local threads = {}
  for thread in pairs(self.threads) do threads[#threads + 1] = thread end
  table.sort(threads)
  self.is_stopped = true
  for _, thread in ipairs(threads) do events.kill(thread) end
end

function Timeouts:calls(rpc)
  local me = base.globals().job.me
  local calls = { timeouts = self, rpc = rpc, threads = {}, ip = me.ip, port = me.port }
  return setmetatable(calls, Calls)
end

---@param p { timeout: number }
---@param below splay.layer.Timeouts?
---@return splay.layer.Timeouts
local function new(p, below) return setmetatable({ p = p, below = below }, Timeouts) end

loaded_once[1] = new
return new
