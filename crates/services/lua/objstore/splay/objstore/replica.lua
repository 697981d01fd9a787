--- Keeps copies of objects on several nodes. This file is part of `splay.objstore`.
---@methods-of splay.objstore
local parallel = require "splay.parallel"

local M = {}

--- Holds this node's object replicas and sends changes to other nodes. Each object has one primary
--- at a time, and each primary has a higher *term* than all its predecessors. The program chooses
--- the primary and decides how many replicas must have a change before it is safe. A replica
--- follows the highest term it has seen and never skips a change within that term.
---
--- `local copies = objstore.replica(objstore.open())`
---@class splay.objstore.Replica
---@field store splay.objstore.Store
---@field promised table<string, integer> highest term this node has seen for each object
---@field made table<string, integer> term of each object's local replica
local Replica = {}
Replica.__index = Replica

--- Promises to ignore primaries with a lower term. A new primary also calls this on its own node.
---
--- `copies:promise("o", 7)  --> true, 0, 0`
--- `copies:promise("o", 6)  --> false, 7`
---@param oid string
---@param term integer
---@return boolean promised false if the node has already promised this term or a higher one
---@return integer made the local replica's term, or 0 if there is no replica; if `promised` is
--- false, the term already promised
---@return integer? version the local replica's version
function Replica:promise(oid, term)
  local before = self.promised[oid] or 0
  if term <= before then return false, before end
  self.promised[oid] = term
  return true, self.made[oid] or 0, self.emptied[oid] and 0 or self.store:version(oid)
end

-- Applies data from a primary: changes to the copy that it sent before, or the whole object.
-- Numbers grow within a term, so that a delayed message cannot restore an old state.
local function accept(self, oid, term, number, changes, whole, version)
  local store = self.store
  if term < (self.promised[oid] or 0) then return "no" end
  if term == self.made[oid] and number <= (self.heard[oid] or 0) then return "late" end
  self.promised[oid] = term
  if whole and not changes then
    store:remove(oid) -- the object does not exist
  elseif not whole and (self.made[oid] ~= term or self.emptied[oid]) then
    return "gap"
  elseif not changes and version and version ~= store:version(oid) then
    return "gap"
  elseif changes and store:apply(changes, whole) ~= "done" then
    return whole and "no" or "gap"
  end
  self.made[oid], self.heard[oid] = term, number
  -- The primary never had the object, so it does not know the version of this removal.
  self.emptied[oid] = whole and not changes and store:version(oid) > 0 or nil
  return "yes"
end

--- Calls a replication function on another node. `name` is either "promise", to request a promise,
--- or "whole", to fetch the entire object.
---
--- ```lua
--- rpc.server(20114)
--- copies:ask({ ip = "127.0.0.1", port = 20114 }, "promise", "asked", 7)  --> { true, 0, 0 }
--- ```
---
--- Errors: `nil, "reason"` if the remote call fails.
---@async
---@param peer splay.objstore.Peer
---@param name string
---@param ... any
---@return any[]? results nil on error
---@return string? reason
function Replica:ask(peer, name, ...)
  local call = { (peer.name or self.name) .. "." .. name, ... }
  local ok, results = self.rpc.acall(peer, call, self.timeout)
  if ok then return results end
  return nil, results
end

--- Sends the changes returned by `exec` to replicas on other nodes. A replica that has missed
--- changes receives the whole object, as does every replica at the start of a term. Calls for the
--- same object must not overlap, so the program must hold a lock.
---
--- ```lua
--- copies:promise("shipped", 1)
--- copies:ship({}, "shipped", 1)  --> {}
--- ```
---@async
---@param peers splay.objstore.Peer[]
---@param oid string
---@param term integer the term that this node passed to its own `promise`
---@param changes string|false|nil pass nil to send the whole object, or false to send nothing and
--- just check that the replicas still follow this term
---@return table<integer, true>? have the peers whose replicas match the local one, as a set of
--- indices into `peers`; nil if this node has seen a higher term
---@return true? refused true if a peer rejected the request, for example because it has seen a
--- higher term
function Replica:ship(peers, oid, term, changes)
  if self.promised[oid] ~= term then return nil end
  local whole = changes == nil or self.made[oid] ~= term
  self.made[oid], self.emptied[oid] = term, nil
  local function send(peer, all)
    -- Another primary may have replaced the copy here in the meantime.
    if self.promised[oid] ~= term then return nil end
    self.sent = self.sent + 1
    local what = changes
    if all then what = self.store:whole(oid) end
    local answer = self:ask(peer, "accept", oid, term, self.sent, what or false, all,
      self.store:version(oid))
    return answer and answer[1]
  end
  local refused = false
  local have = parallel.each(peers, function(peer)
    local answer = send(peer, whole)
    if answer == "gap" then answer = send(peer, true) end
    refused = refused or answer == "no"
    return answer == "yes" or nil
  end)
  if self.promised[oid] ~= term then return nil end
  if refused then return have, true end
  return have
end

--- See `objstore.replica`.
---@param store splay.objstore.Store
---@param settings splay.objstore.Copies?
---@return splay.objstore.Replica
function M.new(store, settings)
  settings = settings or {}
  local self = setmetatable({
    store = store, rpc = settings.rpc or require "splay.rpc", timeout = settings.timeout or 2,
    name = settings.name or "object_copies", promised = {}, made = {}, heard = {}, sent = 0,
    emptied = {},
  }, Replica)
  _G[self.name] = setmetatable({
    promise = function(...) return self:promise(...) end,
    accept = function(...) return accept(self, ...) end,
    whole = function(oid) return store:whole(oid) end,
  }, { __served = true })
  return self
end

return M
