--- Coordinates programs through keys in etcd, with queues, locks, elections, barriers, counters and
--- registries. They use a client of `splay.etcd`, which can talk to any server.
---
--- The holder of a lock renews its key periodically, and so does a leader or a member. It loses the
--- key if the server does not hear from it for `ttl` seconds. By its own clock, the holder
--- considers the key lost earlier than the server does.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local lock = patterns.lock(cli, "/locks/a")
--- lock:acquire()  --> such as 4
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
---@field ttl integer? lifetime of an entry in seconds without a renewal, default 5
---@field value any? value of the entry, which other clients can read
---@field lost fun()? called when the holder loses its entry

--- A queue of clients, on which locks and elections are built. The first client in it holds the
--- lock or leads. Each client waits only for the one before it, so that a change does not wake them
--- all.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local line = patterns.line(cli, "/line", { value = "me" })
--- ```
---@class splay.etcd.Line
---@field key string? key of the client's entry, nil without an entry
---@field index integer? index at which the client took its entry; it grows from holder to holder
local Line = {}
Line.__index = Line

--- Creates a queue of clients in a directory.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.line(cli, "/places"):enter()  --> such as 4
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

--- Joins the end of the queue and waits until this client is the first.
---
--- `line:enter()  --> such as 4`
--- `line:held()   --> true`
--- `line:leave()  --> true`
---
--- Errors: `nil, "timeout"`; `nil, "lost"` if the server has lost the entry; or `nil` and the
--- reason why the server does not answer. After an error the client has no entry.
---@async
---@param timeout number? seconds
---@return integer? index index of the entry, which grows from holder to holder; nil after an error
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

--- Tells whether this client is the first in the queue. The function asks no server, but compares
--- the local clock with the lifetime of the entry.
---
--- `line:held()  --> false`
---@return boolean
function Line:held() return self.first == true and core.now() < self.valid_until end

--- Gives up the entry.
---
--- `line:leave()  --> false`
---@async
---@return boolean left false if there was no entry, or if the server did not answer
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

--- Creates a lock. It has one holder at a time. Clients get it in the order of their requests.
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

--- Waits for the lock. The returned token grows from holder to holder. A protected resource can
--- therefore refuse a slow holder that has lost the lock.
---
--- `lock:acquire(10)  --> such as 4`
--- `lock:release()    --> true`
---
--- Errors: `nil, "timeout"`, `nil, "lost"`, or `nil` and the reason why the server does not answer.
---@async
---@param timeout number? seconds
---@return integer? token nil after an error
---@return string? reason
function Lock:acquire(timeout) return self.line:enter(timeout) end

--- Tells whether this client holds the lock, according to the local clock and the lifetime of the
--- key.
---
--- `lock:held()  --> false`
---@return boolean
function Lock:held() return self.line:held() end

--- Releases the lock for the next client.
---
--- `lock:release()  --> false`
---@async
---@return boolean released false if the client did not hold the lock, or if the server did not
--- answer
function Lock:release() return self.line:leave() end

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local election = patterns.election(cli, "/leader", { value = "node 1" })
--- ```
---@class splay.etcd.Election
local Election = {}
Election.__index = Election

--- Creates an election. One of its candidates leads at a time.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.election(cli, "/leaders", { value = job.me }):leads()  --> false
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts splay.etcd.LineOptions? its `value` describes the leader to other clients
---@return splay.etcd.Election
function M.election(cli, dir, opts)
  return setmetatable({ line = M.line(cli, dir, opts) }, Election)
end

--- Becomes a candidate and waits until this client leads.
---
--- `election:campaign()  --> such as 4`
--- `election:resign()    --> true`
---
--- Errors: `nil, "timeout"`, `nil, "lost"`, or `nil` and the reason why the server does not answer.
---@async
---@param timeout number? seconds
---@return integer? term term, which grows from leader to leader; nil after an error
---@return string? reason
function Election:campaign(timeout) return self.line:enter(timeout) end

--- Tells whether this client leads, according to the local clock and the lifetime of the key.
---
--- `election:leads()  --> false`
---@return boolean
function Election:leads() return self.line:held() end

--- Waits until this client stops leading.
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

--- Gives up the lead and the candidacy.
---
--- `election:resign()  --> false`
---@async
---@return boolean resigned false if the client was no candidate, or if the server did not answer
function Election:resign()
  local left_line = self.line:leave()
  events.fire(self.line)
  return left_line
end

--- Returns the value and the term of the leader.
---
--- `election:leader()  --> nil, nil`
---
--- Errors: `nil, "reason"` if the server does not answer or refuses.
---@async
---@return any value value of the leader; nil without a leader and after an error
---@return integer|string|nil term term of the leader, or the reason of an error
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

--- Waits at a barrier until a given number of clients have arrived. Later clients pass at once.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.barrier(cli, "/start", 1)  --> true
--- ```
---
--- Errors: `nil, "timeout"`, or `nil` and the reason why the server does not answer.
---@async
---@param cli splay.etcd.Client
---@param dir string
---@param count integer number of clients to wait for
---@param timeout number? seconds
---@return true? open nil after an error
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

--- Creates a counter that several clients can change.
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

--- Gets the value of the counter. It is 0 before the first change.
---
--- `counter:get()  --> 0, nil`
---
--- Errors: `nil, "reason"` if the server does not answer or refuses; `nil, "not a number"` if the
--- key has another value.
---@async
---@return number? value nil after an error
---@return integer|string|nil index index of the last change, nil before the first; or the reason of
--- an error
function Counter:get()
  local answer, reason = self.cli:get(self.key)
  if answer and answer.status == 404 then return 0, nil end
  if not answer or answer.status ~= 200 then return nil, reason_of(answer, reason) end
  local node = answer.body.node
  if type(node.value) ~= "number" then return nil, "not a number" end
  return node.value, node.modifiedIndex
end

--- Adds to the counter. Changes by other clients at the same time are not lost.
---
--- `counter:add(2)  --> 2`
--- `counter:add()   --> 3`
---
--- Errors: like `get`.
---@async
---@param amount number? number to add, default 1
---@return number? value new value; nil after an error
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

--- Creates a registry of members under names of their choice.
---
--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- patterns.registry(cli, "/members", { ttl = 2 }):members()  --> {}
--- ```
---@param cli splay.etcd.Client
---@param dir string
---@param opts { ttl: integer? }? `ttl`: seconds without a renewal after which a member is removed,
--- default 5
---@return splay.etcd.Registry
function M.registry(cli, dir, opts) return require("splay.etcd.registry").new(cli, dir, opts) end

return M
