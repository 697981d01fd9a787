--- The methods that tell a layer about other nodes: who its members are, and which peers have
--- failed. Most protocols only use a few, so their implementations are loaded on first use.
---@methods-of splay.layer

local base = require "splay.base_core"
local start_thread = require("splay.layer.lifetime").methods.thread

--- The settings of `Layer:suspects`.
---@class splay.layer.SuspectSettings
---@field period number the shortest pause between two probes, in seconds
---@field probe fun(node: any): any contacts a suspect. It either waits and returns a true value if
--- the node responds, or sends a message whose reply makes the protocol call `remove`
---@field recovered function? called with the node, in a new thread, if `probe` returns a true value
---@field avoid number? the number of seconds for which `is_avoided` is true after `add`
---@field key function? returns a node's identity; the default is its address

--- The peers that a layer has dropped as unresponsive.
---
--- ```lua
--- local tree = layer.new "tree"
--- local suspects = tree:suspects { period = 1, probe = layer.ignore, avoid = 60 }
--- suspects.add(job.me)
--- suspects.is_avoided(job.me)  --> true
--- ```
---@class splay.layer.Suspects
---@field add fun(node: any) records that a node didn't respond
---@field remove fun(node: any): boolean records a sign of life, and returns whether the node was a
--- suspect
---@field is_avoided fun(node: any): boolean returns whether the node failed so recently that other
--- nodes' references to it should be ignored

--- The settings of `Layer:monitor`.
---@class splay.layer.MonitorSettings
---@field period number the length of a round, in seconds
---@field probe_after number a peer that has been quiet for more rounds than this is probed
---@field give_up_after number|fun(): number after more rounds than this, it's reported as silent
---@field silent fun(node: splay.messages.Node) receives those reports
---@field answered function? called with each node that answers a probe
---@field timeouts splay.layer.Timeouts? records the round trips of the probes
---@field keepalive boolean? if true, each peer gets a datagram every 25 s, which keeps NATs open

--- A failure detector for a layer's peers.
---
--- ```lua
--- local settings = { period = 1, probe_after = 1, give_up_after = 3, silent = print }
--- layer.new("mesh"):monitor(settings).heard(require("splay.messages").me())
--- ```
---@class splay.layer.Monitor
---@field check fun(peers: splay.messages.Node[]) call this once per round with the current peers
---@field heard fun(node: splay.messages.Node) records a sign of life
---@field probe fun(node: splay.messages.Node) sends one probe, for example to measure a round trip

local Layer = {} ---@class splay.layer.Layer

--- Returns a new array of all the layer's members, including any that are down.
---
--- `#flood:members()  --> 3`
---@return splay.messages.Node[]
function Layer:members() return require("splay.layer.members").list(self._splay_members) end

--- Returns whether a node is one of the layer's members.
---
--- `flood:is_member(job.me)  --> true`
---@param node splay.messages.Node|splay.Node|integer a node or its position
---@return boolean
function Layer:is_member(node)
  return require("splay.layer.members").has(self._splay_members, node)
end

--- Returns the number of live members and this node's rank among them. The oldest member has rank
--- 1. Use this function instead of `job.total`, which counts every node that ever joins when the
--- job has churn. As in a node list, a node that crashed because of an injected fault still counts
--- as live. Members behind NAT rank after all the others.
---
--- `flood:population() >= 1  --> true`
---
--- Errors: raises an error if this node isn't a member.
---@return integer count
---@return integer rank
---@return integer public the number of live members that aren't behind NAT
function Layer:population() return require("splay.layer.members").population(self) end

--- Returns a random sample of the other live members, whether or not they are in the local node
--- list. Like a real system's bootstrap list, the result never includes a node behind NAT.
---
--- `#flood:contacts(2) <= 2  --> true`
---
--- Errors: raises an error if this node isn't a member.
---@param count integer the maximum number of nodes to return
---@param among integer? restricts the choice to this many of the oldest members
---@return splay.messages.Node[]
function Layer:contacts(count, among)
  return require("splay.layer.members").draw(self, count, among)
end

--- Returns the initial view for a membership protocol. The nodes are drawn at random from the node
--- list, or from the layer's members if `members` is set.
---
--- `#flood:first_view(2) <= 2  --> true`
---
--- Errors: raises an error if this node isn't a member.
---@param count integer the maximum number of nodes to return
---@return splay.messages.Node[]
function Layer:first_view(count)
  if self._splay_members then return require("splay.layer.members").draw(self, count) end
  return base.globals().require("splay.messages").nodes(count)
end

--- Returns whether this node's group is behind NAT.
---
--- `flood:is_behind_nat()  --> false`
---@return boolean
function Layer:is_behind_nat() return require("splay.layer.members").is_hidden() end

--- Returns a list for unresponsive peers. The layer probes them in turn, so that the overlay merges
--- again after a partition. While the list doesn't change, the pause between probes grows to 64
--- periods. Only 32 nodes are kept.
---
--- ```lua
--- local suspects = flood:suspects { period = 1, probe = layer.ignore }
--- suspects.add(job.me)
--- suspects.remove(job.me)  --> true
--- ```
---@param settings splay.layer.SuspectSettings
---@return splay.layer.Suspects
function Layer:suspects(settings)
  return require "splay.layer.suspects"(settings, function(f) start_thread(self, f) end)
end

--- Returns a failure detector, which notices peers that fall silent without closing their links. It
--- uses the message kinds `probe`, `alive` and `keepalive`.
---
--- ```lua
--- local monitor = flood:monitor { period = 1, probe_after = 1, give_up_after = 3, silent = print }
--- flood:every(1, function() monitor.check(flood:members()) end)
--- ```
---@param settings splay.layer.MonitorSettings
---@return splay.layer.Monitor
function Layer:monitor(settings) return require "splay.layer.monitor"(self, settings) end

return { methods = Layer }
