--- Locks and semaphores for threads. Programs reach them as `events.lock`, `events.semaphore` and
--- `events.synchronize`.
---@functions-of splay.events

local core = require "splay.events_core"
local identity_table = require("splay.base_core").identity_table
local pairs, pcall, setmetatable = pairs, pcall, setmetatable
local wait, unlocked = core.wait, core.unlocked

---@class splay.events.locks
local M = {}

-- Secure locks by the name of their holder, and then by their `id`.
local held

local function on_ended(name, how)
  local locks = held[name]
  held[name] = nil
  for _, lock in pairs(locks or {}) do
    if how == "error" or lock.secure == 2 then lock:unlock() end
  end
end

local function remember(lock)
  local name = core.running()
  if not name then return end
  if not held then
    held = {}
    core.on_ended(on_ended)
  end
  local locks = held[name]
  if not locks then
    locks = {}
    held[name] = locks
    core.holds_lock()
  end
  locks[lock.id] = lock
end

--- `local lock = events.lock()`
---@class splay.lock
---@field id integer
---@field inside integer number of threads currently holding the lock
---@field max integer maximum number of threads that can hold the lock at the same time
---@field secure 1|2|false when to release the lock automatically: 1 if its holder dies with an
--- error, 2 if its holder terminates for any reason, or false to disable automatic release
local Lock = {}
Lock.__index = Lock

--- Acquires the lock, waiting until it is available. Locks aren't reentrant, so a thread blocks if
--- it tries to acquire a lock that it already holds.
---
--- `lock:lock()  --> true`
--- `lock:lock(1)  --> false`
---
--- Errors: returns false if the timeout expires.
---@async
---@param timeout? number maximum time to wait, in seconds
---@return boolean taken false if the timeout expired
function Lock:lock(timeout)
  local limit
  while self.inside >= self.max do
    if timeout then
      local now = require("splay.misc_core").now()
      limit = limit or now + timeout
      if now > limit or not wait(self, limit - now) then return false end
    else
      wait(self)
    end
  end
  self.inside = self.inside + 1
  if self.secure then remember(self) end
  return true
end

--- Releases the lock, and wakes the thread that has waited longest. Any thread can release it, not
--- just the holder.
---
--- ```lua
--- lock:lock()
--- lock:unlock()
--- lock.inside  --> 0
--- ```
function Lock:unlock()
  self.inside = self.inside - 1
  local name = held and core.running()
  if name and held[name] then held[name][self.id] = nil end
  unlocked(self)
end

Lock.get, Lock.release = Lock.lock, Lock.unlock

local ids = 0

--- Creates a semaphore, which is a lock that up to `max` threads can hold at the same time.
---
--- `local s = events.semaphore(2)`
--- `s:lock(), s:lock(), s:lock(1)  --> true, true, false`
---@param max? integer maximum number of concurrent holders; defaults to 1
---@param secure? 1|2|false when to release the lock automatically (see the lock's `secure` field);
--- defaults to 1
---@return splay.lock
function M.semaphore(max, secure)
  ids = ids + 1
  if secure == nil or secure == true then secure = 1 end
  return setmetatable({ id = ids, inside = 0, max = max or 1, secure = secure }, Lock)
end

--- Creates a mutual exclusion lock.
---
--- `local l = events.lock()`
--- `l:lock()  --> true`
---@param secure? 1|2|false when to release the lock automatically (see the lock's `secure` field);
--- defaults to 1
---@return splay.lock
function M.lock(secure)
  return M.semaphore(1, secure)
end

M.new_lock, M.new_semaphore = M.lock, M.semaphore

local guards

local function release(guard, ok, ...)
  guard:unlock()
  if not ok then error((...), 0) end
  return true, ...
end

--- Calls a function under mutual exclusion. Calls to the same function through `synchronize` never
--- overlap.
---
--- `local n = 0`
--- `events.synchronize(function() n = n + 1 return n end, 2)  --> true, 1`
---
--- To make several different functions mutually exclusive, pass the same operation name as the
--- third argument.
---
--- `events.synchronize(function() return 5 end, nil, "account 7")  --> true, 5`
---
--- Errors: `false, "timeout"` if the other threads don't finish in time. Errors raised by the
--- function are propagated.
---@async
---@param f function
---@param timeout? number maximum time to wait for other threads' calls to finish, in seconds
---@param what? any name of the operation, which can be any value; defaults to the function itself
---@return boolean ok true followed by the function's results, or false and "timeout"
---@return any ...
function M.synchronize(f, timeout, what)
  guards = guards or setmetatable(identity_table(), { __mode = "k" })
  if what == nil then what = f end
  local guard = guards[what]
  if not guard then
    guard = M.semaphore(1, 2) -- released even if the thread is killed inside
    guards[what] = guard
  end
  if not guard:lock(timeout) then return false, "timeout" end
  return release(guard, pcall(f))
end

return M
