--- Implements one entry in the queue behind a lock or an election, for `splay.etcd.patterns`.
---
--- An entry is a leased key in the queue's directory, and it's at the front when no older key
--- remains. Any request can yield to a thread that withdraws the entry, or outlast its lease. An
--- entry is therefore used only once: after it's `over`, a late response can't revive it.
local events = require "splay.events"
local core = require "splay.misc_core"
local lease = require "splay.etcd.lease"

local M = {}

local Entry = {}
Entry.__index = Entry

--- Creates an entry for the calling thread. It isn't in the queue until you call `wait`.
---@param line table
---@return table entry
function M.new(line)
  -- The scheduler unlocks the guard if the thread terminates, and then the lease stops.
  local guard = events.lock(2)
  guard:lock()
  -- A response that takes longer than the TTL is of no use.
  local cli = lease.with_timeout(line.cli, line.ttl)
  return setmetatable({ line = line, cli = cli, guard = guard }, Entry)
end

-- A line's fields describe one of its entries, preferably the one at the front.
local function show_in_line(line, entry)
  line.key, line.index, line.keeper = entry.key, entry.index, entry.keeper
end

local function finish(self)
  if self.line.key == self.key then show_in_line(self.line, {}) end
  self.over, self.key, self.index, self.first = true, nil, nil, nil
  events.fire(self)
end

function Entry:_lose()
  finish(self)
  -- The callback gets its own thread, because it may want to enter the queue again.
  if self.line.lost then events.thread(self.line.lost) end
end

--- Returns whether the entry is at the front and its lease is still valid.
---@return boolean
function Entry:held() return self.first == true and core.now() < self.valid_until end

--- Withdraws the entry. If the request fails, the key expires by itself.
---@async
---@return boolean deleted
function Entry:withdraw()
  local key = self.key
  finish(self)
  if self.guard then self.guard:unlock() end
  local answer = key and self.cli:delete(key)
  return answer ~= nil and answer.status == 200
end

--- Disposes of an entry that's about to be replaced, and reports its loss if that's still due.
function Entry:discard()
  if self.first then self:_lose() else finish(self) end
  if self.guard then self.guard:unlock() end
end

local function key_of(line, node) return line.dir .. "/" .. node.key:match("[^/]+$") end

-- Returns the node just ahead of the one created at `index`, and whether that one still exists.
local function predecessor(nodes, index)
  local before, found
  for _, node in ipairs(nodes) do
    local created = node.createdIndex
    if created == index then found = true end
    if created < index and (not before or created > before.createdIndex) then before = node end
  end
  return before, found
end

local function enqueue(self)
  local line, sent = self.line, core.now()
  local answer, reason = self.cli:push(line.dir, line.value, line.ttl)
  if not answer or answer.status ~= 201 then return nil, lease.reason_of(answer, reason) end
  local node = answer.body.node
  if self.over then
    self.cli:delete(key_of(line, node))
    return nil, "lost"
  end
  self.index = node.createdIndex
  lease.keep(self, self.cli, key_of(line, node), line.ttl, sent, node)
  if not line.key then show_in_line(line, self) end
  return true
end

local function reach_front(self, deadline)
  local line = self.line
  local give_up = deadline
  if line.cli.timeout > 0 then give_up = math.min(deadline, core.now() + line.cli.timeout) end
  local queued, reason
  -- If an unanswered attempt did create a key, nobody renews it, so it expires.
  repeat
    queued, reason = enqueue(self)
  until reason ~= "timeout" or self.over or core.now() >= give_up
  if not queued then return nil, reason end
  while not self.over do
    local nodes, answer = lease.list_queue(self.cli, line.dir)
    if self.over then break end
    local before, found = predecessor(nodes or {}, self.index)
    if nodes and not found or core.now() >= self.valid_until then
      self:_lose()
      break
    end
    if nodes and not before then
      self.first = true
      show_in_line(line, self)
      return self.index
    end
    -- Checks periodically, because a watch on a member that is cut off never returns.
    local seconds = lease.seconds_until(deadline, line.ttl * 2)
    if not seconds then return nil, "timeout" end
    if before then
      lease.watch(self.cli, key_of(line, before), answer, seconds)
    else
      events.sleep(math.min(lease.RETRY, seconds))
    end
  end
  return nil, "lost"
end

--- Joins the queue and waits to reach the front. If that fails, the entry is withdrawn.
---@async
---@param deadline number
---@return integer? index
---@return string? reason
function Entry:wait(deadline)
  local index, reason = reach_front(self, deadline)
  if not index then self:withdraw() end
  return index, reason
end

return M
