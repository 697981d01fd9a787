--- Provides a peer sampling service, in which each instance keeps a small, periodically refreshed
--- list of random peers.
---
--- The service implements the protocol described in M. Jelasity et al., "Gossip-based Peer
--- Sampling", ACM Transactions on Computer Systems 25(3), 2007. It follows the framework in figure
--- 1, including the parameters for peer selection, view propagation, healing (H) and swapping (S).
--- It omits the queue of peers that the paper uses to avoid repeated samples. The paper also picks
--- a live partner and relies on H to remove dead entries, whereas this service drops an
--- unresponsive partner immediately. It therefore forgets dead nodes faster, even with H = 0.
---
--- By default, nodes exchange [one-way messages](../messages.md), and the program doesn't need to
--- define a global function. If you set `rpc`, each exchange is a remote call instead, as in the
--- example below.
---
--- ```lua
--- local sampling = peer_sampling.new { me = job.me, rpc = rpc }
--- function exchange_views(received) return sampling:answer(received) end
--- sampling:start(job.nodes)
--- sampling:peer()  --> e.g. { ip = "127.0.0.1", port = 20003, age = 0 }
--- sampling:stop()
--- ```
local misc, nodes = require "splay.misc", require "splay.nodes"

local M = {}

-- Pushes of one exchange, so that a lost datagram does not remove a live partner.
local MAX_PUSHES = 3

---@class splay.peer_sampling.settings
---@field me splay.Node this node; any extra fields are included in the entries that advertise it to
--- other nodes
---@field rpc? table the RPC module to use; omit it to use one-way messages
---@field call string? name of the global function that forwards calls to `answer`; default
--- "exchange_views". Without `rpc`, this is the message kind for pushes, and replies use the same
--- kind with "_reply" appended
---@field timeout number? seconds before a partner is considered unresponsive; the default, 0,
--- [follows the round trips](../layers.md#timeouts). Used only without `rpc`
---@field c integer? maximum number of entries in the view; default 8
---@field H integer? healing parameter: how many of the oldest entries to evict first; default 1
---@field S integer? swapping parameter: how many entries to evict next, starting with those just
--- sent; default c / 2 - H
---@field pull boolean? whether the partner replies with its own entries; default true
---@field tail boolean? if true (the default), the partner is the oldest entry; if false, a random
--- one
---@field period number? seconds between exchanges; default 1
---@field rejoin boolean? if true, a partner that was dropped as unresponsive is added back once it
--- responds again, so that views merge after a partition; default false. Without `rpc`, every node
--- must run a `splay.urpc` server to answer the pings

---@class splay.peer_sampling.entry: splay.Node
---@field age number number of rounds since the node advertised itself with this entry

--- `local sampling = peer_sampling.new { me = job.me, rpc = rpc }`
--- `sampling:start(job.nodes)`
---@class splay.peer_sampling
---@field view splay.peer_sampling.entry[] the peers that this node currently knows
local Sampling = {}
Sampling.__index = Sampling

--- Creates a peer sampling service. Call `start` to run it.
---
--- `local s = peer_sampling.new { me = job.me, rpc = rpc, c = 20, H = 1, S = 9 }`
---@param settings splay.peer_sampling.settings
---@return splay.peer_sampling
function M.new(settings)
  local s = setmetatable(misc.merge(settings, {
    call = "exchange_views", c = 8, H = 1, pull = true, tail = true, period = 1, view = {},
    timeout = 0,
  }), Sampling)
  s.timeouts = require "splay.layer.timeouts"(s)
  s.S = s.S or math.max(0, math.floor(s.c / 2) - s.H)
  if s.rejoin then
    local rpc = s.rpc or require "splay.urpc"
    s.suspect = require("splay.suspects").watch(rpc, s.period, function(node)
      s:select({ misc.merge({ age = 0 }, node) }, {})
    end)
  end
  return s
end

--- Returns the entries to send, and the set of view entries they were copied from. This node comes
--- first, with age 0, followed by random entries from the view. The `H` oldest entries are included
--- only if there aren't enough others. The view itself is rearranged into the same order.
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

--- Merges the received entries into the view. Only the youngest entry for each node is kept, and
--- this node is excluded. If that leaves more than `c` entries, the view is trimmed to size by
--- evicting up to `H` of the oldest entries, then up to `S` more, and finally random ones. The `S`
--- entries are taken first from those that were sent, and then from the front of the view.
---
--- `sampling:select({ { ip = "127.0.0.1", port = 20009, age = 0 } }, {})`
--- `#sampling.view  --> 3`
---@param received splay.peer_sampling.entry[]
---@param sent table<splay.peer_sampling.entry, true> the set of sent entries returned by `buffer`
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
  messages.on[reply] = function(from, received)
    self.timeouts:answered(from)
    events.fire(self.call .. from, received)
  end
end

-- Sends a buffer. Returns false for a silent partner, or true and the entries of its reply.
local function push(self, partner, buffer)
  if self.rpc then
    local ok, results = self.rpc.acall(partner, { self.call, buffer })
    return ok, ok and self.pull and results[1]
  end
  local events, messages = require "splay.events", require "splay.messages"
  local node, timeouts = messages.node(partner), self.timeouts
  for copy = 1, MAX_PUSHES do
    messages.send(node, self.call, buffer)
    if not self.pull then
      if not self.rejoin then return true end
      self.pings = self.pings or timeouts:calls(require "splay.urpc")
      return self.pings:ping(node)
    end
    timeouts:sent(node, copy > 1)
    local ok, received = events.wait(self.call .. node, timeouts:get() / MAX_PUSHES)
    if ok then return true, received end
  end
  return false
end

--- Seeds the view with known nodes and starts exchanging entries once per period. Without `rpc`, it
--- also installs the message handlers, which keep the instance running until you call
--- `messages.close`.
---
--- `#sampling.view  --> 2`
---@param list splay.Node[] initial nodes, which may include this node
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

--- Stops initiating exchanges. The node still responds to exchanges that other nodes initiate.
---
--- `sampling:stop()`
function Sampling:stop() require("splay.events").kill(self.ticker) end

--- Performs one exchange, as the paper's active thread does. A partner that doesn't respond is
--- removed from the view. Without `rpc`, the push is sent up to three times within `timeout`. If
--- `pull` is also false, pushes get no reply, so an unresponsive partner is detected only by the
--- extra ping that is sent when `rejoin` is enabled.
---
--- `sampling:exchange() -- the partner doesn't respond, so it's removed from the view`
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

--- Responds to another node's exchange, as the paper's passive thread does. If you use `rpc`, the
--- global function named by `call` must call this method.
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

--- Returns a random node from the view, or an array of `n` distinct nodes.
---
--- `sampling:peer().ip  --> "127.0.0.1"`
--- `#sampling:peer(2)   --> 2`
---@param n integer? number of nodes, capped at the size of the view
---@return splay.peer_sampling.entry|splay.peer_sampling.entry[]|nil
function Sampling:peer(n) return misc.random_pick(self.view, n) end

--- Returns up to `count` distinct random nodes from the view, as `splay.messages` node values.
---
--- `#sampling:sample(5)  --> 2`
---@param count integer
---@return splay.messages.Node[]
function Sampling:sample(count)
  local chosen, value_of = misc.random_pick(self.view, count), require("splay.messages").node
  for i, entry in ipairs(chosen) do chosen[i] = value_of(entry) end
  return chosen
end

return M
