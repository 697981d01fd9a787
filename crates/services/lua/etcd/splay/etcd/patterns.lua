--- Provides coordination primitives built on etcd keys: queues, locks, leader elections, barriers,
--- counters and registries. They take a `splay.etcd` client, which can point at any server.
---
--- Lock holders, leaders and registry members renew their keys periodically. A key expires if the
--- server doesn't hear from its holder for `ttl` seconds. The holder also tracks the deadline on
--- its own clock, and treats the key as lost before the server expires it.
---
--- Their directories can be nested. A lock on `/table` is independent of one on `/table/row`, and a
--- registry doesn't list the members of a registry below it.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local lock = patterns.lock(cli, "/locks/a")
--- lock:acquire()  --> e.g. 4
--- lock:release()  --> true
--- ```
local events = require "splay.events"
local cjson = require "cjson"
local core = require "splay.misc_core"
local lease = require "splay.etcd.lease"
local entries = require "splay.etcd.entry"
local running = require("splay.events_core").running

local ipairs, pcall, type = ipairs, pcall, type

local M = {}

local reason_of = lease.reason_of

---@class splay.etcd.LineOptions
---@field ttl integer? seconds until an entry expires unless it is renewed; defaults to 5
---@field value any? value to store in the entry for other clients to read
---@field lost fun()? called when the holder loses its entry

--- A queue of waiting clients, used to build locks and elections. The client at the front is the
--- lock holder or leader. Each client watches only its predecessor, so a change doesn't wake the
--- whole queue. Threads that share this object each get their own entry, as with a lock.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local line = patterns.line(cli, "/line", { value = "me" })
--- ```
---@class splay.etcd.Line
---@field key string? key of this client's entry, or nil if it has none
---@field index integer? index at which this client's entry was created; increases with each new
--- holder
local Line = {}
Line.__index = Line

local function entry_of_thread(self)
  local thread = running()
  for _, entry in ipairs(self.entries) do
    if entry.thread == thread then return entry end
  end
end

-- Returns the entry that a call refers to. A thread that has entered means its own, even after
-- losing it, so that it can't release the next thread's lock. Other threads mean the holder's, and
-- so does every thread once the holder's thread has terminated.
local function current_entry(self)
  local own, front = entry_of_thread(self), nil
  if own and not own.over then return own end
  for _, entry in ipairs(self.entries) do
    if not entry.over and (not front or entry.first) then front = entry end
  end
  if front and (not own or events.dead(front.thread)) then return front end
  return own
end

--- Creates a queue of waiting clients, stored in the directory `dir`.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.line(cli, "/places"):enter()  --> e.g. 4
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts splay.etcd.LineOptions?
---@return splay.etcd.Line
function M.line(cli, dir, opts)
  opts = opts or {}
  local line = {
    cli = cli, dir = dir, ttl = opts.ttl or lease.TTL, value = opts.value, lost = opts.lost,
    entries = {},
  }
  if line.value == nil then line.value = true end
  return setmetatable(line, Line)
end

-- Replaces the calling thread's entry, and forgets those that no thread can refer to any more.
local function add_entry(self)
  local added, kept = entries.new(self), {}
  added.thread = running()
  for _, entry in ipairs(self.entries) do
    if entry.thread ~= added.thread and (entry.key or not events.dead(entry.thread)) then
      kept[#kept + 1] = entry
    end
  end
  kept[#kept + 1] = added
  self.entries = kept
  return added
end

--- Joins the back of the queue and waits until this client reaches the front.
---
--- `line:enter()  --> e.g. 4`
--- `line:held()   --> true`
--- `line:leave()  --> true`
---
--- Errors: `nil, "timeout"`; `nil, "lost"` if the server no longer has the entry; or
--- `nil, "reason"` if the server doesn't respond. In each case, the client is left without an
--- entry.
---@async
---@param timeout number? maximum time to wait, in seconds
---@return integer? index the entry's index, which increases with each new holder, or nil on failure
---@return string? reason
function Line:enter(timeout)
  local deadline, previous = lease.deadline(timeout), entry_of_thread(self)
  if previous and previous:held() then return previous.index end
  if previous then previous:discard() end
  local entry = add_entry(self)
  local index, reason = entry:wait(deadline)
  if not index then return nil, reason end
  -- The thread may now finish and let another one call `leave`, but an error still frees the entry.
  entry.guard.secure = 1
  return index
end

--- Returns whether this client is at the front of the queue. It checks the entry's expiry time
--- against the local clock, without contacting the server.
---
--- `line:held()  --> false`
---@return boolean
function Line:held()
  local entry = current_entry(self)
  return entry ~= nil and entry:held()
end

--- Leaves the queue, deleting this client's entry.
---
--- `line:leave()  --> false`
---@async
---@return boolean left false if the client had no entry or the server didn't respond
function Line:leave()
  local entry = current_entry(self)
  return entry ~= nil and entry:withdraw()
end

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local lock = patterns.lock(cli, "/lock")
--- ```
---@class splay.etcd.Lock
local Lock = {}
Lock.__index = Lock

--- Creates an exclusive lock. Clients acquire it in the order they requested it.
---
--- Threads that share the lock object exclude each other too. In a thread that has called
--- `acquire`, `held` and `release` refer to that thread's claim. In any other thread, they refer to
--- the current holder's. The lock is released if the thread that holds it dies with an error. If
--- that thread finishes or is killed instead, another thread has to call `release`. A second
--- `acquire` by the holder returns the same token, and doesn't need a second `release`.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.lock(cli, "/locks/b", { ttl = 2 }):held()  --> false
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts splay.etcd.LineOptions?
---@return splay.etcd.Lock
function M.lock(cli, dir, opts)
  return setmetatable({ line = M.line(cli, dir, opts) }, Lock)
end

--- Waits to acquire the lock and returns a fencing token. The token increases with each new holder,
--- so a protected resource can reject a slow client that has since lost the lock.
---
--- `lock:acquire(10)  --> e.g. 4`
--- `lock:release()    --> true`
---
--- Errors: `nil, "timeout"`, `nil, "lost"`, or `nil, "reason"` if the server doesn't respond.
---@async
---@param timeout number? maximum time to wait, in seconds
---@return integer? token nil on failure
---@return string? reason
function Lock:acquire(timeout) return self.line:enter(timeout) end

--- Returns whether this client holds the lock, based on the local clock and the key's TTL.
---
--- `lock:held()  --> false`
---@return boolean
function Lock:held() return self.line:held() end

--- Releases the lock so that the next client can acquire it.
---
--- `lock:release()  --> false`
---@async
---@return boolean released false if the client didn't hold the lock or the server didn't respond
function Lock:release() return self.line:leave() end

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local election = patterns.election(cli, "/leader", { value = "node 1" })
--- ```
---@class splay.etcd.Election
local Election = {}
Election.__index = Election

--- Creates a leader election. Only one candidate is the leader at a time. The returned object is a
--- single candidate, however many threads use it.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.election(cli, "/leaders", { value = job.me }):leads()  --> false
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts splay.etcd.LineOptions? the `value` option identifies the leader to other clients
---@return splay.etcd.Election
function M.election(cli, dir, opts)
  return setmetatable({ line = M.line(cli, dir, opts), campaigning = events.lock(2) }, Election)
end

--- Enters this client as a candidate and waits until it is elected leader.
---
--- `election:campaign()  --> e.g. 4`
--- `election:resign()    --> true`
---
--- Errors: `nil, "timeout"`, `nil, "lost"`, or `nil, "reason"` if the server doesn't respond.
---@async
---@param timeout number? maximum time to wait, in seconds
---@return integer? term the term, which increases with each new leader, or nil on failure
---@return string? reason
function Election:campaign(timeout)
  local deadline = lease.deadline(timeout)
  if not self.campaigning:lock(timeout) then return nil, "timeout" end
  local term, reason = self:leads() and self.entry.index, nil
  if not term then
    if self.entry then self.entry:discard() end
    self.entry = add_entry(self.line)
    term, reason = self.entry:wait(deadline)
    -- Leadership doesn't depend on the thread that campaigned.
    self.entry.guard:unlock()
    self.entry.guard = nil
  end
  self.campaigning:unlock()
  if not term then return nil, reason end
  return term
end

--- Returns whether this client is the leader, based on the local clock and the key's TTL.
---
--- `election:leads()  --> false`
---@return boolean
function Election:leads() return self.entry ~= nil and self.entry:held() end

--- Waits until this client is no longer the leader.
---
--- `election:campaign()`
--- `events.thread(function() events.sleep(1) election:resign() end)`
--- `election:wait_end()`
---@async
function Election:wait_end()
  local entry = self.entry
  while entry and entry:held() do
    events.wait(entry, entry.valid_until - core.now() + lease.TICK)
  end
end

--- Withdraws from the election, stepping down if this client is the leader.
---
--- `election:resign()  --> false`
---@async
---@return boolean resigned false if the client wasn't a candidate or the server didn't respond
function Election:resign() return self.entry ~= nil and self.entry:withdraw() end

--- Returns the current leader's value and term.
---
--- `election:leader()  --> nil, nil`
---
--- Errors: `nil, "reason"` if the server doesn't respond or rejects the request.
---@async
---@return any value the leader's value, or nil if there is no leader or the request fails
---@return integer|string|nil term the leader's term, or the error message on failure
function Election:leader()
  local nodes, reason = lease.list_queue(self.line.cli, self.line.dir)
  if not nodes then return nil, reason end
  local first = nodes[1]
  if not first then return nil, nil end
  for _, node in ipairs(nodes) do
    if node.createdIndex < first.createdIndex then first = node end
  end
  local ok, value = pcall(cjson.decode, first.value)
  if not ok then value = nil end
  return value, first.createdIndex
end

--- Waits at a barrier until `count` participants have arrived. Those that arrive after that pass
--- through immediately.
---
--- Each thread is one participant, and it counts once however often it retries. A thread that
--- replaces a terminated one, or runs after its node has restarted, doesn't count again either.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.barrier(cli, "/start", 1)  --> true
--- ```
---
--- Errors: `nil, "timeout"`, or `nil, "reason"` if the server doesn't respond.
---@async
---@param cli splay.etcd.Client
---@param dir string
---@param count integer number of participants to wait for
---@param timeout number? maximum time to wait, in seconds
---@return true? open nil on failure
---@return string? reason
function M.barrier(cli, dir, count, timeout)
  return require("splay.etcd.barrier").wait(cli, dir, count, timeout)
end

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local counter = patterns.counter(cli, "/count")
--- ```
---@class splay.etcd.Counter
local Counter = {}
Counter.__index = Counter

local UNCERTAIN = "an etcd counter's `add` failed but may have taken effect; retrying it can count "
  .. "twice"

--- Creates a shared counter that multiple clients can update.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.counter(cli, "/visits"):add()  --> 1
--- ```
---@param cli splay.etcd.Client
---@param key string
---@return splay.etcd.Counter
function M.counter(cli, key) return setmetatable({ cli = cli, key = key }, Counter) end

--- Reads the counter's value, which starts at 0.
---
--- `counter:get()  --> 0, nil`
---
--- Errors: `nil, "reason"` if the server doesn't respond or rejects the request;
--- `nil, "not a number"` if the key holds a non-numeric value.
---@async
---@return number? value nil on failure
---@return integer|string|nil index index of the last update, nil if there hasn't been one, or the
--- error message on failure
function Counter:get()
  local answer, reason = self.cli:get(self.key, true)
  if answer and answer.status == 404 then return 0, nil end
  if not answer or answer.status ~= 200 then return nil, reason_of(answer, reason) end
  local node = answer.body.node
  if type(node.value) ~= "number" then return nil, "not a number" end
  return node.value, node.modifiedIndex
end

--- Adds to the counter atomically, so concurrent updates from other clients aren't lost.
---
--- `counter:add(2)  --> 2`
--- `counter:add()   --> 3`
---
--- Errors: the same as for `get`. If the update was sent but not acknowledged, it may still have
--- taken effect, so retrying could add the amount twice. In that case, the third result is true and
--- SPLAY prints a warning.
---@async
---@param amount number? amount to add; defaults to 1
---@return number? value the new value, or nil on failure
---@return string? reason
---@return true? uncertain true if the call failed but may have changed the counter
function Counter:add(amount)
  while true do
    local value, index = self:get()
    if not value then return nil, index end
    value = value + (amount or 1)
    local answer, reason
    if index then
      answer, reason = self.cli:setx(self.key, value, -1, index)
    else
      answer, reason = self.cli:setnx(self.key, value, -1)
    end
    local status = answer and answer.status
    if status == 200 or status == 201 then return value end
    if not status or status == 408 or status >= 500 then
      require("splay.layer_core").warn(UNCERTAIN)
      return nil, reason_of(answer, reason), true
    end
    if status ~= 412 and status ~= 404 then return nil, reason_of(answer, reason) end
  end
end

--- Creates a membership registry, in which each member chooses its own name.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.registry(cli, "/members", { ttl = 2 }):members()  --> {}
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts { ttl: integer? }? a member is removed if it doesn't renew its entry for `ttl`
--- seconds (5 by default)
---@return splay.etcd.Registry
function M.registry(cli, dir, opts) return require("splay.etcd.registry").new(cli, dir, opts) end

return M
