--- Implements the membership registry for `splay.etcd.patterns`.
---
--- Each member leases a key with its own name, and sets it again if the lease is lost. Joining and
--- leaving reuse that key, so a mutex keeps them in order, and a deletion names the key's index in
--- case the network delays it until after the next join.
---@methods-of splay.etcd.patterns
local events = require "splay.events"
local cjson = require "cjson"
local core = require "splay.misc_core"
local lease = require "splay.etcd.lease"
local transport = require "splay.etcd.transport"

local ipairs, pairs, pcall, type = ipairs, pairs, pcall, type

local M = {}

local RETRY = lease.RETRY
local keep, index_of, reason_of = lease.keep, lease.index_of, lease.reason_of

--- ```lua
--- etcd.serve(2379)
--- local cli = etcd.new { host = "http://127.0.0.1:2379", failover = false }
--- local registry = patterns.registry(cli, "/nodes")
--- ```
---@class splay.etcd.Registry
---@field key string? key of this client's entry, or nil if it has none
local Registry = {}
Registry.__index = Registry

-- The caller holds the mutex.
local function register(self, cli, name, value)
  local key, sent = self.dir .. "/" .. name, core.now()
  local answer, reason = cli:set(key, value, self.ttl)
  if not answer or answer.status > 201 then return nil, reason_of(answer, reason) end
  self.name, self.value, self.since = name, value, answer.body.node.modifiedIndex
  keep(self, self.cli, key, self.ttl, sent, answer.body.node)
  return true
end

function Registry:_lose()
  -- Other clients consider this member gone. It joins again by itself.
  self.key = nil
  local cli = lease.with_timeout(self.cli, self.ttl)
  while true do
    self.mutex:lock()
    local done = self.key or not self.name or register(self, cli, self.name, self.value)
    self.mutex:unlock()
    if done then return end
    events.sleep(RETRY)
  end
end

--- Registers this client as `name`. The entry lasts until the client leaves or stops renewing it.
---
--- `registry:join("c", { port = 1 })  --> true`
--- `registry:leave()  --> true`
---
--- Errors: `nil, "reason"` if the name is invalid, or if the server doesn't respond or rejects the
--- request.
---@async
---@param name string the member's name, which must not contain slashes or start with `_`
---@param value any? value for other clients to read; defaults to true
---@return true? joined nil on failure
---@return string? reason
function Registry:join(name, value)
  if value == nil then value = true end
  -- A listing omits keys that start with `_` and those in subdirectories, and garbles binary names.
  local text = tostring(name)
  if not (text:find("^[^_/][^/]*$") and transport.is_utf8(text)) then return nil, "invalid name" end
  self.mutex:lock()
  local joined, reason = register(self, self.cli, name, value)
  self.mutex:unlock()
  if not joined then return nil, reason end
  return true
end

--- Checks whether this member is still visible to other clients, based on the local clock and the
--- entry's TTL. If so, returns an index that changes only when the member rejoins or calls `join`.
--- You can use the index as a lease on work that other members take over when this one disappears.
---
--- `registry:here()  --> nil`
---@return integer? since index at which the member joined, or nil if it has left or its entry may
--- have expired
function Registry:here()
  if self.key and core.now() < self.valid_until then return self.since end
end

--- Removes this client from the registry.
---
--- `registry:leave()  --> false`
---@async
---@return boolean left false if the client wasn't registered or the server didn't respond
function Registry:leave()
  self.mutex:lock()
  local key, answer = self.key, nil
  local index = key and self.lease.index
  self.key, self.name = nil, nil
  while index do
    answer = self.cli:delete(key, nil, index)
    index = lease.conflicting_index(answer)
  end
  self.mutex:unlock()
  return answer ~= nil and answer.status == 200
end

-- Returns the values by name, and the answer of the server.
local function read(self)
  local nodes, answer = lease.list(self.cli, self.dir)
  if not nodes then return nil, answer end
  local members = {}
  for _, node in ipairs(nodes) do
    local ok, value = pcall(cjson.decode, node.value)
    if ok then members[node.key:match("[^/]+$")] = value end
  end
  return members, answer
end

--- Returns a table that maps each member's name to its value.
---
--- `registry:join("a", 1)`
--- `registry:members()  --> { a = 1 }`
--- `registry:leave()  --> true`
---
--- Errors: the same as for `join`.
---@async
---@return table<string, any>? members nil on failure
---@return string? reason
function Registry:members()
  local members, reason = read(self)
  if not members then return nil, reason end
  return members
end

--- Watches the registry, calling `came` when a member joins and `gone` when one leaves. It starts
--- by reporting all existing members. Changes that happen while the server isn't responding are
--- reported later.
---
--- ```lua
--- registry:watch(function(name) print(name .. " came") end)
--- registry:join("b")
--- events.sleep(1)  --> prints b came
--- registry:leave()
--- ```
---@param came fun(name: string, value: any)? called for each member that joins
---@param gone fun(name: string, value: any)? called for each member that leaves
---@return string thread the watcher thread; kill it to stop watching
function Registry:watch(came, gone)
  local known, path = {}, transport.normalise(self.cli.prefix .. transport.normalise(self.dir))
  local function set(name, value)
    local old = known[name]
    known[name] = value
    if value ~= nil and old == nil and came then came(name, value) end
    if value == nil and old ~= nil and gone then gone(name, old) end
  end
  local function look()
    local members, answer = read(self)
    if not members then return end
    local left = {}
    for name in pairs(known) do if members[name] == nil then left[#left + 1] = name end end
    for _, name in ipairs(left) do set(name, nil) end
    for name, value in pairs(members) do set(name, value) end
    return index_of(answer)
  end
  return events.thread(function()
    local index
    while true do
      index = index or look()
      -- Asks again periodically, because the server may have restarted.
      local answer = index and self.cli:waitdir(self.dir, index + 1, self.ttl * 4)
      local event = answer and answer.status == 200 and answer.body
      local node = type(event) == "table" and event.node
      if node and not node.dir and event.action ~= "get" then
        index = node.modifiedIndex
        local name, value = node.key:match("[^/]+$"), nil
        if node.value then
          local ok, decoded = pcall(cjson.decode, node.value)
          value = not ok or decoded
        end
        -- The watch also reports the members of nested registries.
        if transport.normalise(node.key .. "/..") == path then set(name, value) end
      else
        index = nil
        if not answer then events.sleep(RETRY) end
      end
    end
  end)
end

--- Creates a registry; see `splay.etcd.patterns`.
---@param cli splay.etcd.Client
---@param dir string
---@param opts { ttl: integer? }?
---@return splay.etcd.Registry
function M.new(cli, dir, opts)
  local ttl = opts and opts.ttl or lease.TTL
  return setmetatable({ cli = cli, dir = dir, ttl = ttl, mutex = events.lock(2) }, Registry)
end

return M
