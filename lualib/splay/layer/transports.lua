--- The ways to reach other nodes besides datagrams: reliable links and remote calls.
---@methods-of splay.layer

local base, lifetime = require "splay.base_core", require "splay.layer.lifetime"
local ignore, on_stop = lifetime.ignore, lifetime.methods.on_stop
local getmetatable = getmetatable

--- A layer's remote call interface.
---
--- ```lua
--- local rpc = layer.new("ring"):rpc(2)
--- rpc.serve.size = 7
--- rpc.call(job.me, "size")  --> 7
--- ```
---@class splay.layer.Calls
---@field serve table<string, any> the functions and variables that other nodes can access
---@field timeout number? the fixed timeout, in seconds, for calls that don't specify one
---@field call function works like `call` in `splay.urpc`, but for arguments and results of up to
--- 16 MiB
---@field acall function works like `acall` in `splay.urpc`, with the same larger limit
---@field ping function works like `ping` in `splay.urpc`, but also fails if the layer isn't
--- answering calls on the remote node
---@field probe fun(node: any): number? pings a suspect, and waits at least 3 s for the answer
---@field open function starts answering calls
---@field close function stops answering calls
---@field suspects fun(period: number, recovered: function): function works like `suspects.watch`,
--- until the layer stops
---@field find_member fun(call: string|table): splay.Node? sends the call to eight random members,
--- and returns one that responds with true within a second. During the job's first second, it
--- returns nil without contacting any nodes
---@field find_contact fun(call: string|table): splay.messages.Node? finds a member to join through,
--- and returns the first one that responds to the call with true. It returns nil if this node
--- should start the overlay itself. Older members stop searching sooner, so usually only one node
--- starts an overlay

local Layer = {} ---@class splay.layer.Layer

--- Returns reliable links for the layer's message kinds, like `messages.reliable`. All layers share
--- the same connections, but each has its own `broken` callback.
---
--- `flood:links().on == flood.on  --> true`
---
--- Errors: raises an error if the TCP port is already in use.
---@return splay.messages.Links
function Layer:links()
  if self._links then return self._links end
  local all, prefix = require("splay.messages").reliable(), getmetatable(self).prefix
  local links = { on = getmetatable(self).__index.on, close = all.close, withdraw = all.withdraw }
  local of_layers = base.own().links.of_layers
  links.send = function(node, kind, ...) return all.send(node, prefix .. kind, ...) end
  links.broadcast = function(nodes, kind, ...) return all.broadcast(nodes, prefix .. kind, ...) end
  links.offer = function(nodes, kind, ...) return all.offer(nodes, prefix .. kind, ...) end
  local attack = getmetatable(self).attack
  if attack then require("splay.layer.attack").wrap_links(links, attack) end
  self._links, of_layers[#of_layers + 1] = links, links
  on_stop(self, function() links.broken = ignore end)
  return links
end

--- Returns an interface for remote calls to the layer with the same name on other nodes. It
--- provides `call`, `acall` and `ping`, as in `splay.urpc`, and a `serve` table for the functions
--- that other nodes may call.
---
--- ```lua
--- local rpc = flood:rpc(2)
--- function rpc.serve.add(a, b) return a + b end
--- rpc.call(job.me, { "add", 1, 2 })  --> 3
--- ```
---
--- Errors: raises an error if the UDP port is already in use.
---@param timeout? number|splay.layer.Timeouts the timeout for calls that don't specify one,
--- either in seconds or as the result of `layer.timeouts`
---@param is_closed boolean? if true, the node doesn't answer calls until you call `open`, for
--- example once it has joined
---@return splay.layer.Calls calls the interface; repeated calls return the same table
function Layer:rpc(timeout, is_closed)
  if not self._rpc then
    self._rpc = require "splay.layer.calls"(self, timeout)
    local attack = getmetatable(self).attack
    if attack then require("splay.layer.attack").wrap_calls(self._rpc, attack, timeout) end
    on_stop(self, self._rpc.close)
  end
  if not is_closed then self._rpc.open() end
  return self._rpc
end

return { methods = Layer }
