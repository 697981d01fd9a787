--- Provides coordination primitives built on etcd keys: queues, locks, leader elections, barriers,
--- counters and registries. They take a `splay.etcd` client, which can point at any server.
---
--- Lock holders, leaders and registry members renew their keys periodically. A key expires if the
--- server doesn't hear from its holder for `ttl` seconds. The holder also tracks the deadline on
--- its own clock, and treats the key as lost before the server expires it.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local lock = patterns.lock(cli, "/locks/a")
--- lock:acquire()  --> e.g. 4
--- lock:release()  --> true
--- ```
---
--- Since: 0.1
local events = require "splay.events"
local cjson = require "cjson"
local core = require "splay.misc_core"
local lease = require "splay.etcd.lease"

local ipairs, pcall, type = ipairs, pcall, type

local M = {}

local TTL, RETRY = lease.TTL, lease.RETRY
local keep, index_of, reason_of = lease.keep, lease.index_of, lease.reason_of

-- Whole seconds until a time, as the server needs them, or nil if the time is over.
local function left(deadline)
  if not deadline then return 0 end
  local seconds = deadline - core.now()
  if seconds > 0 then return math.ceil(seconds) end
end

---@class splay.etcd.LineOptions
---@field ttl integer? seconds until an entry expires unless it is renewed; defaults to 5
---@field value any? value to store in the entry for other clients to read
---@field lost fun()? called when the holder loses its entry

--- A queue of waiting clients, used to build locks and elections. The client at the front is the
--- lock holder or leader. Each client watches only its predecessor, so a change doesn't wake the
--- whole queue.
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
  local line = { cli = cli, dir = dir, ttl = opts.ttl or TTL, value = opts.value, lost = opts.lost }
  if line.value == nil then line.value = true end
  return setmetatable(line, Line)
end

function Line:_lose()
  self.key, self.index, self.first = nil, nil, nil
  if self.lost then self.lost() end
  events.fire(self)
end

-- Returns the places without an order. A queue can be long, and no function needs all of it sorted.
local function places(self)
  local answer, reason = self.cli:readdir(self.dir)
  if answer and answer.status == 404 then return {}, answer end
  if not answer or answer.status ~= 200 then return nil, reason_of(answer, reason) end
  return answer.body.node.nodes or {}, answer
end

local function name_of(node) return node.key:match("[^/]+$") end

-- Returns the place before the client's own, and whether the client's own exists.
local function place_before(nodes, own, index)
  local before, found
  for _, node in ipairs(nodes) do
    local created = node.createdIndex
    if created == index and name_of(node) == own then found = true end
    if created < index and (not before or created > before.createdIndex) then before = node end
  end
  return before, found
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
  local deadline = timeout and core.now() + timeout
  if not self.key then
    local asked = core.now()
    local answer, reason = self.cli:push(self.dir, self.value, self.ttl)
    if not answer or answer.status ~= 201 then return nil, reason_of(answer, reason) end
    self.index = answer.body.node.createdIndex
    -- The name of the key for the client, without its prefix.
    keep(self, self.cli, self.dir .. "/" .. answer.body.node.key:match("[^/]+$"), self.ttl)
    self.valid_until = lease.until_when(asked, self.ttl)
  end
  local own, index = self.key:match("[^/]+$"), self.index
  while self.key do
    local nodes, answer = places(self)
    local before, found = place_before(nodes or {}, own, index)
    if nodes and not found then
      if self.key then self:_lose() end
      break
    end
    if nodes and not before then
      self.first = true
      return self.index
    end
    local seconds = left(deadline)
    if not seconds then
      self:leave()
      return nil, "timeout"
    end
    if nodes then
      -- Checks periodically, because the server may have restarted without its data.
      local most = self.ttl * 2
      if seconds == 0 or seconds > most then seconds = most end
      self.cli:wait(self.dir .. "/" .. name_of(before), index_of(answer) + 1, seconds)
    else
      events.sleep(RETRY)
    end
  end
  return nil, "lost"
end

--- Returns whether this client is at the front of the queue. It checks the entry's expiry time
--- against the local clock, without contacting the server.
---
--- `line:held()  --> false`
---@return boolean
function Line:held() return self.first == true and core.now() < self.valid_until end

--- Leaves the queue, deleting this client's entry.
---
--- `line:leave()  --> false`
---@async
---@return boolean left false if the client had no entry or the server didn't respond
function Line:leave()
  local key = self.key
  if not key then return false end
  self.key, self.index, self.first = nil, nil, nil
  local answer = self.cli:delete(key)
  return answer ~= nil and answer.status == 200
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

--- Creates a leader election. Only one candidate is the leader at a time.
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
  return setmetatable({ line = M.line(cli, dir, opts) }, Election)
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
function Election:campaign(timeout) return self.line:enter(timeout) end

--- Returns whether this client is the leader, based on the local clock and the key's TTL.
---
--- `election:leads()  --> false`
---@return boolean
function Election:leads() return self.line:held() end

--- Waits until this client is no longer the leader.
---
--- `election:campaign()`
--- `events.thread(function() events.sleep(1) election:resign() end)`
--- `election:wait_end()`
---@async
function Election:wait_end()
  while self:leads() do
    events.wait(self.line, self.line.valid_until - core.now())
  end
end

--- Withdraws from the election, stepping down if this client is the leader.
---
--- `election:resign()  --> false`
---@async
---@return boolean resigned false if the client wasn't a candidate or the server didn't respond
function Election:resign()
  local left_line = self.line:leave()
  events.fire(self.line)
  return left_line
end

--- Returns the current leader's value and term.
---
--- `election:leader()  --> nil, nil`
---
--- Errors: `nil, "reason"` if the server doesn't respond or rejects the request.
---@async
---@return any value the leader's value, or nil if there is no leader or the request fails
---@return integer|string|nil term the leader's term, or the error message on failure
function Election:leader()
  local nodes, reason = places(self.line)
  if not nodes then return nil, reason end
  local first = nodes[1]
  if not first then return nil, nil end
  for _, node in ipairs(nodes) do
    if node.createdIndex < first.createdIndex then first = node end
  end
  local ok, value = pcall(cjson.decode, first.value)
  return ok and value or nil, first.createdIndex
end

--- Waits at a barrier until `count` clients have arrived. Clients that arrive after that pass
--- through immediately.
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
---@param count integer number of clients to wait for
---@param timeout number? maximum time to wait, in seconds
---@return true? open nil on failure
---@return string? reason
function M.barrier(cli, dir, count, timeout)
  local deadline = timeout and core.now() + timeout
  local open = dir .. "/_open"
  local answer, reason = cli:push(dir .. "/arrived", true)
  if not answer or answer.status ~= 201 then return nil, reason_of(answer, reason) end
  answer, reason = cli:readdir(dir .. "/arrived")
  if not answer or answer.status ~= 200 then return nil, reason_of(answer, reason) end
  if #(answer.body.node.nodes or {}) >= count then
    answer, reason = cli:set(open, true)
    if not answer or answer.status > 201 then return nil, reason_of(answer, reason) end
    return true
  end
  while true do
    answer, reason = cli:get(open)
    if not answer then return nil, reason_of(answer, reason) end
    if answer.status == 200 then return true end
    local seconds = left(deadline)
    if not seconds then return nil, "timeout" end
    if answer.status ~= 404 then return nil, reason_of(answer) end
    answer = cli:wait(open, index_of(answer) + 1, seconds)
    if not answer then events.sleep(RETRY) end
  end
end

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local counter = patterns.counter(cli, "/count")
--- ```
---@class splay.etcd.Counter
local Counter = {}
Counter.__index = Counter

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
  local answer, reason = self.cli:get(self.key)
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
--- Errors: the same as for `get`.
---@async
---@param amount number? amount to add; defaults to 1
---@return number? value the new value, or nil on failure
---@return string? reason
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
