-- How much a leader may have in flight: Raft's appends to one follower, or PBFT's batches.
--
-- A small window makes commands wait on a slow network. A large one lets the leader send each
-- command separately, which can overload a link or a processor that would cope with batches. A
-- window that swings between the two is worse than either, because it lengthens the latency's tail.
--
-- So the window estimates how many of its calls sit in queues, as TCP Vegas does: with 10 calls in
-- flight and replies that take 5% longer than the shortest round trip, it's half a call. It grows
-- by one while that number is small, and gives up the calls that would only queue. A new leader
-- would need seconds to fill a long path that way, so until a call is late, longer round trips get
-- larger steps, as in TCP Hybla. Doubling the window would make PBFT's first loss more costly.
local misc = require "splay.misc"

local M = {}

local GROW_BELOW, SHRINK_ABOVE = 0.3, 0.8 -- calls in queues
local STEP_SECONDS = 0.1 -- a new window grows by at least one call in this time
local PERIOD_SECONDS = 2 -- between two decisions whether the network has become slower
local STEADY, SLOWER = 1.1, 1.5 -- factors between the shortest round trips of periods

-- Returns a function that takes each round trip, and returns the time that one takes without
-- queues. That's the shortest so far, unless the network has become slower. Under a heavy load, a
-- slow network looks just like a queue, and only a larger window would tell them apart. That
-- experiment harms the tail, so it has to wait until the round trips settle at a higher level.
---@return fun(seconds: number, is_alone: boolean): number
local function track_shortest()
  local shortest = math.huge
  local level -- the highest steady round trip since there were no queues
  local began_at, present, previous, was_idle = misc.time(), math.huge, math.huge, false
  return function(seconds, is_alone)
    shortest, present = math.min(shortest, seconds), math.min(present, seconds)
    was_idle = was_idle or is_alone
    if math.abs(misc.time() - began_at) < PERIOD_SECONDS then return shortest end
    if was_idle then shortest = present end
    if present < previous * STEADY and previous < present * STEADY then
      if level and present > level * SLOWER then shortest = present end
      level = present < shortest * STEADY and present or math.max(level or 0, present)
    end
    began_at, present, previous, was_idle = misc.time(), math.huge, present, false
    return shortest
  end
end

---@class raft.Window
---@field size integer
---@field record_success fun(seconds: number, in_flight: integer, is_alone: boolean)
---@field record_failure fun(seconds: number?) returns to the smallest size, for at least this time
---@field is_held fun(): boolean whether that time is still running

---@param max_size integer
---@param min_size integer?
---@return raft.Window
function M.new(max_size, min_size)
  min_size = min_size or 1
  local window = { size = min_size }
  local shortest_after = track_shortest()
  local reset_at, reset_seconds, was_late = 0, 0, false
  -- A round has as many replies as the window has calls. Only the fastest counts, because jitter
  -- and retransmissions delay some replies, but a queue delays them all.
  local replies, fastest, most_in_flight = 0, math.huge, 0

  function window.is_held() return math.abs(misc.time() - reset_at) < reset_seconds end

  ---@param queued number calls
  ---@param step integer
  local function resize(queued, step)
    if queued > SHRINK_ABOVE then
      local size = math.min(window.size, most_in_flight) - math.ceil(queued / 2)
      window.size = math.max(min_size, size)
    elseif queued < GROW_BELOW and 2 * most_in_flight > window.size then
      window.size = math.min(max_size, window.size + step)
    end
  end

  ---@param seconds number the call's round trip
  ---@param in_flight integer calls, including this one
  ---@param is_alone boolean the leader had at most one command under way
  function window.record_success(seconds, in_flight, is_alone)
    local shortest = shortest_after(seconds, is_alone)
    was_late = was_late or in_flight * (seconds - shortest) > GROW_BELOW * seconds
    if window.is_held() then return end
    replies, fastest = replies + 1, math.min(fastest, seconds)
    most_in_flight = math.max(most_in_flight, in_flight)
    if replies < window.size then return end
    local step = was_late and 1 or 1 + math.floor(shortest / STEP_SECONDS)
    resize(fastest > 0 and most_in_flight * (1 - shortest / fastest) or 0, step)
    replies, fastest, most_in_flight = 0, math.huge, 0
  end

  ---@param seconds number?
  function window.record_failure(seconds)
    window.size, reset_at, reset_seconds = min_size, misc.time(), seconds or 0
  end

  return window
end

return M
