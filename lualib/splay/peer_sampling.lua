--- Peer sampling: each instance keeps a small list of random other nodes and renews it
--- periodically.
---
--- The service implements M. Jelasity et al., "Gossip-based Peer Sampling", ACM Transactions on
--- Computer Systems 25(3), 2007. It follows the framework of figure 1, with its parameters of peer
--- selection, view propagation, healing (H) and swapping (S). The queue of peers that avoids
--- repeated samples is left out. The paper chooses a live partner and leaves dead entries to H.
--- This service removes a silent partner at once, so it forgets dead nodes faster, even with H = 0.
---
--- Without the setting `rpc`, nodes exchange [one-way messages](../messages.md), and the program
--- needs no global function. With `rpc`, an exchange is a remote call:
---
--- ```lua
--- local sampling = peer_sampling.new { me = job.me, rpc = rpc }
--- function exchange_views(received) return sampling:answer(received) end
--- sampling:start(job.nodes)
--- sampling:peer()  --> such as { ip = "127.0.0.1", port = 20003, age = 0 }
--- sampling:stop()
--- ```
---
--- Since: 0.1
local misc, nodes = require "splay.misc", require "splay.nodes"

local M = {}

-- Pushes of one exchange, so that a lost datagram does not remove a live partner.
local MAX_PUSHES = 3

---@class splay.peer_sampling.settings
---@field me splay.Node this node; the entries that describe it to other nodes contain its other
--- fields too
---@field rpc table the module that makes the remote calls; leave it out for one-way messages
---@field call string? name of the global function that passes a call to `answer`, default
--- "exchange_views". Without `rpc`, the kind of the pushes; that of the replies adds "_reply"
---@field timeout number? without `rpc`: seconds after which a partner counts as silent, default 2
---@field c integer? size of the view in entries, default 8
---@field H integer? healing: number of the oldest entries to remove first, default 1
---@field S integer? swapping: number of entries to remove next, sent ones first; default c / 2 - H
---@field pull boolean? whether the partner returns entries, default true
---@field tail boolean? true: exchange with the oldest entry; false: with a random one; default true
---@field period number? seconds between two exchanges, default 1
---@field rejoin boolean? true: a partner that was dropped as silent returns to the view when it
--- answers again, so that views merge after a partition; default false. Without `rpc`, all nodes
--- must run a server of `splay.urpc`, which answers the pings

---@class splay.peer_sampling.entry: splay.Node
---@field age number rounds since the node sent this entry about itself

--- `local sampling = peer_sampling.new { me = job.me, rpc = rpc }`
--- `sampling:start(job.nodes)`
---@class splay.peer_sampling
---@field view splay.peer_sampling.entry[]
local Sampling = {}
Sampling.__index = Sampling

--- Creates a service. `start` starts it.
---
--- `local s = peer_sampling.new { me = job.me, rpc = rpc, c = 20, H = 1, S = 9 }`
---@param settings splay.peer_sampling.settings
---@return splay.peer_sampling
function M.new(settings)
  local s = setmetatable(misc.merge(settings, {
    call = "exchange_views", c = 8, H = 1, pull = true, tail = true, period = 1, view = {},
    timeout = 2,
  }), Sampling)
  s.S = s.S or math.max(0, math.floor(s.c / 2) - s.H)
  if s.rejoin then
    local rpc = s.rpc or require "splay.urpc"
    s.suspect = require("splay.suspects").watch(rpc, s.period, function(node)
      s:select({ misc.merge({ age = 0 }, node) }, {})
    end)
  end
  return s
end

--- Returns the entries to send, and the set of entries that they copy. This node comes first, with
--- age 0. Random entries of the view follow. The `H` oldest entries are used only if there are too
--- few others. The view gets the same order.
---
--- `sampling:buffer()[1].port  --> 20001`
---@return splay.peer_sampling.entry[] buffer
---@return table<splay.peer_sampling.entry, true> sent
function Sampling:buffer()
  local candidates = misc.shuffle(self.view)
  if self.H > 0 then
    local young, old = misc.sort_by(candidates, "age"), {}
    for i = 1, math.min(self.H, #young) do old[i] = table.remove(young) end
    candidates = misc.merge(misc.shuffle(young), old)
  end
  self.view = candidates
  local buffer, sent = { misc.merge({ age = 0 }, self.me) }, {}
  for i = 1, math.min(math.ceil(self.c / 2) - 1, #candidates) do
    local entry = candidates[i]
    buffer[i + 1], sent[entry] = misc.dup(entry), true
  end
  return buffer, sent
end

--- Makes the next view from the present view and the received entries. The view keeps the youngest
--- entry of each node and leaves this node out. While the view has more than `c` entries, it loses
--- the `H` oldest, then `S` entries, then random ones. These `S` are sent ones, then the first.
---
--- `sampling:select({ { ip = "127.0.0.1", port = 20009, age = 0 } }, {})`
--- `#sampling.view  --> 3`
---@param received splay.peer_sampling.entry[]
---@param sent table<splay.peer_sampling.entry, true>
function Sampling:select(received, sent)
  local view = misc.merge(self.view, {})
  for _, entry in ipairs(received) do
    local known = nodes.find(view, entry)
    if known and entry.age < view[known].age then
      table.remove(view, known)
      known = nil
    end
    if not known and not nodes.same(entry, self.me) then view[#view + 1] = entry end
  end
  local function surplus(at_most) return math.min(at_most, #view - self.c) end
  for _ = 1, surplus(self.H) do
    local oldest = 1
    for i = 2, #view do
      if view[i].age > view[oldest].age then oldest = i end
    end
    table.remove(view, oldest)
  end
  local swapped = surplus(self.S)
  for i = #view, 1, -1 do
    if swapped > 0 and sent[view[i]] then
      table.remove(view, i)
      swapped = swapped - 1
    end
  end
  for _ = 1, swapped do table.remove(view, 1) end
  for _ = 1, surplus(#view) do table.remove(view, math.random(#view)) end
  self.view = view
end

-- Sets the handlers of the pushes and of their replies.
local function listen(self)
  local events, messages = require "splay.events", require "splay.messages"
  local reply = self.call .. "_reply"
  messages.on[self.call] = function(from, received)
    local buffer = self:answer(received)
    if buffer then messages.send(from, reply, buffer) end
  end
  messages.on[reply] = function(from, received) events.fire(self.call .. from, received) end
end

-- Sends a buffer. Returns false for a silent partner, or true and the entries of its reply.
local function push(self, partner, buffer)
  if self.rpc then
    local ok, results = self.rpc.acall(partner, { self.call, buffer })
    return ok, ok and self.pull and results[1]
  end
  local events, messages = require "splay.events", require "splay.messages"
  for _ = 1, MAX_PUSHES do
    messages.send(partner, self.call, buffer)
    if not self.pull then
      return not self.rejoin or require("splay.urpc").ping(partner, self.timeout)
    end
    local ok, received = events.wait(self.call .. messages.node(partner), self.timeout / MAX_PUSHES)
    if ok then return true, received end
  end
  return false
end

--- Fills the view with known nodes, then exchanges entries in every period. Without `rpc`, it also
--- sets the handlers of the messages, so the instance runs until `messages.close`.
---
--- `#sampling.view  --> 2`
---@param list splay.Node[] with or without this node
function Sampling:start(list)
  local known = {}
  for i, node in ipairs(list) do known[i] = misc.merge(node, { age = 0 }) end
  self:select(known, {})
  if not self.rpc then listen(self) end
  local events = require "splay.events"
  self.ticker = events.thread(function()
    events.sleep(self.period * math.random()) -- spreads the exchanges of nodes that start together
    repeat self:exchange() until not events.sleep(self.period)
  end)
end

--- Stops the exchanges that this node begins. The node still answers those of other nodes.
---
--- `sampling:stop()`
function Sampling:stop() require("splay.events").kill(self.ticker) end

--- Makes one exchange: the active thread of the paper. The view loses a partner that does not
--- answer. Without `rpc`, the node sends its push up to three times within `timeout`. Without `rpc`
--- and `pull`, a push has no reply: only the ping that `rejoin` adds detects a silent partner.
---
--- `sampling:exchange() -- nobody answers: the node is forgotten`
--- `#sampling.view  --> 1`
---@async
function Sampling:exchange()
  local partner = self.view[1]
  if not partner then return end
  if self.tail then
    for _, entry in ipairs(self.view) do
      if entry.age > partner.age then partner = entry end
    end
  else
    partner = misc.random_pick_one(self.view)
  end
  local buffer, sent = self:buffer()
  local ok, received = push(self, partner, buffer)
  if not ok then
    nodes.remove(self.view, partner)
    if self.suspect then self.suspect(partner) end
  elseif self.pull then
    self:select(received, sent)
  end
  for _, entry in ipairs(self.view) do entry.age = entry.age + 1 end
end

--- Answers the exchange of another node: the passive thread of the paper. With `rpc`, the global
--- function named by `call` must call it.
---
--- ```lua
--- local node = { ip = "127.0.0.1", port = 20009, age = 0 }
--- #sampling:answer({ node })  --> 3
--- #sampling.view              --> 3
--- ```
---@param received splay.peer_sampling.entry[]
---@return splay.peer_sampling.entry[]? sent nil if `pull` is false
function Sampling:answer(received)
  local buffer, sent
  if self.pull then buffer, sent = self:buffer() end
  self:select(received, sent or {})
  for _, entry in ipairs(self.view) do entry.age = entry.age + 1 end
  return buffer
end

--- Returns one random node of the view, or an array of `n` different ones.
---
--- `sampling:peer().ip  --> "127.0.0.1"`
--- `#sampling:peer(2)   --> 2`
---@param n integer? number of nodes, limited by the size of the view
---@return splay.peer_sampling.entry|splay.peer_sampling.entry[]|nil
function Sampling:peer(n) return misc.random_pick(self.view, n) end

--- Returns up to `count` different random nodes of the view, as values of `splay.messages`.
---
--- `#sampling:sample(5)  --> 2`
---
--- Since: 0.4
---@param count integer
---@return splay.messages.Node[]
function Sampling:sample(count)
  local chosen, value_of = misc.random_pick(self.view, count), require("splay.messages").node
  for i, entry in ipairs(chosen) do chosen[i] = value_of(entry) end
  return chosen
end

return M
