--- Implements `Layer:suspects`. A node can't tell a dead peer from one behind a partition.
--- Forgetting silent peers would leave the overlay split, and probing them in every round would
--- cost as much as the protocol itself. So a node keeps a few, and probes them ever less often
--- while nothing changes.

local events, now = require "splay.events", require("splay.misc_core").now
local forget_suspect = require("splay.layer_core").forget_suspect

-- One returning node is enough to merge two parts, so older suspects are forgotten.
local MAX_SUSPECTS = 32
-- The pause between two probes is this fraction of the time since the list last changed.
local PAUSE_FRACTION, MAX_PAUSE_PERIODS = 1 / 8, 64

---@param node table
---@return any
local function address_of(node) return node.ip .. ":" .. node.port end

---@param settings splay.layer.SuspectSettings
---@param start_thread fun(f: function)
---@return splay.layer.Suspects
return function(settings, start_thread)
  local period, key_of = settings.period, settings.key or address_of
  local queue, by_key = {}, {} -- the keys in the order of their probes, and their nodes
  local fresh = 0 -- the number of keys at the head of the queue that have not been probed yet
  local avoided = {} -- by key: until when
  local changed_at, pause = 0, nil -- `pause` is set while the thread runs

  local function note_change()
    changed_at = now()
    if pause and pause > period then events.fire(queue) end
  end

  local function take(index)
    if index <= fresh then fresh = fresh - 1 end
    return table.remove(queue, index)
  end

  local function remove(node)
    if not (queue[1] or next(avoided)) then return false end
    local key = key_of(node)
    avoided[key] = nil
    if not by_key[key] then return false end
    by_key[key] = nil
    for i = #queue, 1, -1 do
      if queue[i] == key then take(i) end
    end
    note_change()
    return true
  end

  local function probe_next()
    local key = take(1)
    local node = by_key[key]
    queue[#queue + 1] = key
    if not settings.probe(node) then return end
    remove(node)
    start_thread(function() settings.recovered(node) end)
  end

  local function keep_probing()
    while queue[1] do
      local backoff = fresh > 0 and 0 or PAUSE_FRACTION * (now() - changed_at)
      pause = math.max(period, math.min(backoff, MAX_PAUSE_PERIODS * period))
      if not events.wait(queue, pause) and queue[1] then probe_next() end
      for key, time in pairs(avoided) do
        if time <= now() then avoided[key] = nil end
      end
    end
    pause = nil
  end

  local function add(node)
    local key = key_of(node)
    if not by_key[key] then
      fresh = fresh + 1
      table.insert(queue, fresh, key)
      note_change()
    end
    by_key[key], avoided[key] = node, settings.avoid and now() + settings.avoid
    if #queue > MAX_SUSPECTS then
      local oldest = take(fresh % #queue + 1)
      local forgotten = by_key[oldest]
      by_key[oldest] = nil
      forget_suspect(forgotten, by_key)
    end
    if pause then return end
    pause = period
    start_thread(keep_probing)
  end

  local function is_avoided(node)
    if not next(avoided) then return false end
    local time = avoided[key_of(node)]
    return time ~= nil and time > now()
  end

  return { add = add, remove = remove, is_avoided = is_avoided }
end
