--- Keeps copies of objects on several nodes. This file is part of `splay.objstore`.
local parallel = require "splay.parallel"

local M = {}

--- The copies of objects on this node, and the functions that send changes to other nodes. Each
--- object has one primary at a time. The *term* of a primary is higher than the terms of all
--- primaries before it. The program chooses the primary and the number of copies that make a change
--- safe. A copy follows the highest term that it knows, and misses no change within this term.
---
--- `local copies = objstore.replica(objstore.open())`
---@class splay.objstore.Replica
---@field store splay.objstore.Store
---@field promised table<string, integer> by object: the highest term that this node knows
---@field made table<string, integer> by object: the term of the copy on this node
local Replica = {}
Replica.__index = Replica

--- Promises to ignore primaries with a lower term. A new primary also calls this on its own copies.
---
--- `copies:promise("o", 7)  --> true, 0, 0`
--- `copies:promise("o", 6)  --> false, 7`
---@param oid string
---@param term integer
---@return boolean promised false if the node has promised the same or a higher term
---@return integer made term of the copy here, 0 without one; or, after false, the promised term
---@return integer? version version of the copy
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

--- Calls a function of the copies on another node: "promise", or "whole", which returns the whole
--- object.
---
--- ```lua
--- rpc.server(20114)
--- copies:ask({ ip = "127.0.0.1", port = 20114 }, "promise", "asked", 7)  --> { true, 0, 0 }
--- ```
---
--- Errors: `nil, "reason"` of the remote call.
---@async
---@param peer splay.objstore.Peer
---@param name string
---@param ... any
---@return any[]? results nil after an error
---@return string? reason
function Replica:ask(peer, name, ...)
  local call = { (peer.name or self.name) .. "." .. name, ... }
  local ok, results = self.rpc.acall(peer, call, self.timeout)
  if ok then return results end
  return nil, results
end

--- Sends changes from `exec` to the copies on other nodes. A copy that missed changes gets the
--- whole object. At the beginning of a term, all copies get it. Only one call for an object can run
--- at a time, so the program must hold a lock.
---
--- ```lua
--- copies:promise("shipped", 1)
--- copies:ship({}, "shipped", 1)  --> {}
--- ```
---@async
---@param peers splay.objstore.Peer[]
---@param oid string
---@param term integer the term that this node has promised itself
---@param changes string|false|nil nil: send the whole object; false: send nothing, but check
--- whether the copies still follow this term
---@return table<integer, true>? have true for the index of each peer whose copy equals the one
--- here; nil if this node knows a higher term
---@return true? refused if a peer has refused, for example because it knows a higher term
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
