--- Turns a protocol into a reusable building block. Each layer has its own message kinds, remote
--- calls, parameters and view, so several protocols can run side by side on one node. See
--- [Layers](../layers.md).
---
--- ```lua
--- local echo = layer.new("echo", { text = "hello" }, { text = "" })
--- function echo.on.say(_, text) events.fire("heard", text) end
--- echo.send(job.me, "say", echo.p.text)
--- events.wait("heard", 1)  --> true, "hello"
--- ```

-- This file creates layers, and their methods are in the `layer_` files that it requires below. The
-- instances of a simulation share all of those functions, so none of them keeps state.
--
-- A layer is the protocol's own table, where any name may already have another meaning. So the
-- library never calls its own code through a layer. For the same reason, new helpers are functions
-- of this module: one more method would change what `if not self.its_name` does in existing code.
local base, core = require "splay.base_core", require "splay.layer_core"
local messages = require "splay.messages_core"
local error, ipairs, pairs, setmetatable = error, ipairs, pairs, setmetatable
local getmetatable, rawget, tostring, type = getmetatable, rawget, tostring, type

-- Only the first instance needs to run the rest of the file.
local loaded_once = base.common("metatable of splay.layer", function() return {} end)
if loaded_once[1] then return setmetatable({}, loaded_once[1]) end

local lifetime, parameters = require "splay.layer.lifetime", require "splay.layer.settings"
local find, set_handler, stop = lifetime.find, lifetime.set_handler, lifetime.methods.stop
local check_setting, configure = parameters.check, parameters.methods.configure

local M = {}

--- Does nothing. Use it as the default value for a callback.
---
--- `layer.new("flood", {}, { deliver = layer.ignore }).p.deliver("news")`
---@param ... any
function M.ignore(...) end

M.ignore = lifetime.ignore -- the other files recognize an unset callback by this very function

--- Returns the running layer with the given name.
---
--- `layer.new("flood") == layer.find("flood")  --> true`
---@param name string
---@return splay.layer.Layer? layer nil if no layer with this name is running
function M.find(name) return find(name) end

--- Stops all of this node's layers, newest first. To other nodes, this looks like a crash.
---
--- ```lua
--- local flood = layer.new("flood")
--- layer.stop_all()
--- flood.is_stopped  --> true
--- ```
function M.stop_all()
  local layers = base.own().layers or {}
  while layers[1] do
    local layer = layers[#layers]
    -- A protocol may have wrapped `stop` to do more, or may use the name for something else.
    if type(rawget(layer, "stop")) == "function" then layer:stop() end
    stop(layer)
  end
end

--- Decides how long a protocol waits for its peers.
---
--- ```lua
--- local timeouts = layer.timeouts { timeout = 0 }
--- timeouts:record(0.5)
--- timeouts:get()  --> 3
--- ```
---@class splay.layer.Timeouts
---@field get fun(self: splay.layer.Timeouts, factor: number?): number returns the timeout, in
--- seconds. `factor` only multiplies a timeout that isn't fixed
---@field is_fixed fun(self: splay.layer.Timeouts): boolean returns whether the `timeout` setting
--- decides
---@field is_known fun(self: splay.layer.Timeouts): boolean returns whether the timeout is fixed or
--- has been measured
---@field round_trip fun(self: splay.layer.Timeouts): number returns the smoothed round trip plus
--- its mean deviation
---@field record fun(self: splay.layer.Timeouts, seconds: number) records how long an answer took,
--- even a late one
---@field sent fun(self: splay.layer.Timeouts, node: splay.messages.Node, is_repeated: boolean?)
--- starts timing a request that is a message, or notes another copy of it
---@field answered fun(self: splay.layer.Timeouts, node: splay.messages.Node) records the answer to
--- that request
---@field calls fun(self: splay.layer.Timeouts, rpc: table): splay.layer.TimedCalls applies the
--- timeout to the calls of a library such as `splay.rpc`. For a layer's own calls, pass the
--- timeouts to `Layer:rpc` instead
---@field floor number? set this to replace the floor of 1 s

--- Remote calls that measure their round trips, and that ping a peer in the background after a
--- timeout, to learn whether it's only slow.
---
--- ```lua
--- local calls = layer.timeouts({ timeout = 0 }):calls(require "splay.urpc")
--- calls:timeout(job.me)  --> 1
--- ```
---@class splay.layer.TimedCalls
---@field acall fun(self: any, node: any, call: string|table, factor: number?): boolean, any
--- waits for up to 40 s while the peer answers pings. `factor` only multiplies a fixed timeout, for
--- a handler that makes calls itself
---@field acall_within fun(self: any, node: any, call: string|table, timeout: number): boolean, any
---@field ping fun(self: splay.layer.TimedCalls, node: any, timeout: number?): number?, string?
---@field timeout fun(self: splay.layer.TimedCalls, node: any): number returns the timeout for one
--- peer
---@field round_trip fun(self: splay.layer.TimedCalls, node: any): number returns the round trip
--- that it's based on
---@field stop fun(self: splay.layer.TimedCalls) ends the calls and pings that are under way

--- Returns the [timeouts](../layers.md#timeouts) of a protocol. If its `timeout` setting is 0, they
--- start at 1 s and follow the measured round trips. Any other value fixes them.
---
--- ```lua
--- local ring = layer.new("ring", {}, { timeout = 0 })
--- ring.timeouts = layer.timeouts(ring.p)
--- ring:rpc(ring.timeouts).ping(job.me) ~= nil  --> true
--- ```
---@param p { timeout: number } the protocol's parameters
---@param below splay.layer.Timeouts? the underlying layer's timeouts, whose round trips count too
---@return splay.layer.Timeouts
function M.timeouts(p, below) return require "splay.layer.timeouts"(p, below) end

--- Returns the roster from which a DHT fills its tables for a
--- [converged start](../setup.md#converged-starts). The result is nil if the node has to join,
--- because the layer's setting `converged` is off or the node hasn't started with the job.
---
--- `layer.roster(layer.new("table", {}, { converged = true }), 40).size  --> 3`
---@param self splay.layer.Layer
---@param bits integer as for `setup.roster`
---@param salt string|number?
---@return splay.setup.Roster? roster the layer's members that start at time 0
function M.roster(self, bits, salt)
  if not self.p.converged then return nil end
  return require("splay.layer.converged").roster(self, bits, salt)
end

--- Returns the view with which a gossip protocol starts converged, or nil whenever `layer.roster`
--- would. A set-up stage gives every member a random view, and then plays 2 × `size` + 4 rounds
--- with the configured latencies.
---
--- `gossip` begins a node's round, and follows the rules of a set-up function. To send a request,
--- it returns the partner and a function that runs on arrival. That one can return a function for
--- the arrival of the reply. A node skips its rounds meanwhile.
---
--- ```lua
--- local function gossip(node, views)
---   local partner = views[node]:oldest()
---   return partner, function() views[partner]:add(node) end
--- end
--- #layer.converged_view(layer.new("push", {}, { converged = true }), 2, 2, 1, gossip)  --> 2
--- ```
---@param self splay.layer.Layer
---@param size integer the number of entries that a view starts with
---@param capacity integer the number of slots in a view
---@param period number seconds between a node's rounds
---@param gossip fun(node: splay.messages.Node, views: table): splay.messages.Node?, function? gets
--- all views, indexed by node
---@return splay.partial_view.View?
function M.converged_view(self, size, capacity, period, gossip)
  if not self.p.converged then return nil end
  return require("splay.layer.converged").view(self, size, capacity, period, gossip)
end

--- A running copy of a protocol. It's an ordinary table, and the protocol adds its public functions
--- to it.
---
--- ```lua
--- local flood = layer.new("flood", {}, { over = "", up = layer.ignore, down = layer.ignore })
--- ```
---@class splay.layer.Layer
---@field name string
---@field p table<string, any> the layer's parameters and callbacks
---@field on table<string, fun(from: splay.messages.Node, ...: any)> works like `messages.on`
---@field send fun(node: splay.messages.Node|splay.Node, kind: string, ...: any) works
--- like `messages.send`, but for [messages of up to 16 MiB](../layers.md#large-messages-and-calls)
---@field multicast fun(nodes: (splay.messages.Node|splay.Node)[], kind: string, ...: any) works
--- like `messages.broadcast`
---@field is_ready boolean
---@field is_stopped boolean
---@field view table? set by the protocol to describe how the layer appears in overlay plots, in the
--- same format as the global `view`
---@field [any] any
local Layer = {}

local parts = {
  lifetime, parameters, require "splay.layer.peers", require "splay.layer.transports",
  require "splay.layer.warnings",
}
for _, part in ipairs(parts) do
  for name, method in pairs(part.methods) do Layer[name] = method end
end

local shared = base.common("parts of layers", function()
  local function view(layers) return require "splay.layer.view"(layers) end
  return { methods = Layer, metatables = {}, of_array = { __call = view } }
end)

-- All that is the same for the layers of a name is in their metatable.
local function new_metatable(protocol, name, plain)
  local prefix, kinds = plain and "" or name .. ".", {}
  local fields = { name = name, is_ready = false, is_stopped = false }
  for key, method in pairs(shared.methods) do fields[key] = method end
  fields.send, fields.multicast = core.senders(prefix)
  fields.on = setmetatable({}, {
    __index = function(_, kind) return messages.handlers()[prefix .. kind] end,
    __newindex = function(_, kind, handler)
      set_handler(prefix .. kind, handler)
      kinds[prefix .. kind] = true
    end,
  })
  return { __index = fields, prefix = prefix, kinds = kinds, plain = plain, protocol = protocol }
end

-- An attacker's layer has a metatable of its own.
local function metatable_of_attacker(protocol, name, plain, setting)
  local attacks = require "splay.layer.attack"
  local attack, problem = attacks.read(setting)
  if plain then attack, problem = nil, "the main program's own protocol has no hooks" end
  if not attack then error(("setting `attack` of %s: %s"):format(name, problem), 4) end
  local metatable = new_metatable(protocol, name, plain)
  attacks.wrap_messages(metatable.__index, attack)
  metatable.attack = attack
  return metatable
end

--- Creates a layer. Its parameters come from `defaults`, overridden by `settings`. A program
--- argument such as `flood.fanout=5` overrides both. A parameter whose default is a function is a
--- callback.
---
--- Every layer also accepts four standard settings. `members` is a group name, or an array of nodes
--- or positions, and defaults to all nodes. `name` lets you run a second layer of the same
--- protocol. `attack` has the hooks of an [attacker](../setup.md#attackers).
--- Set `plain` when the protocol is the main program: its message kinds then have no
--- prefix, and its remote functions are globals, or fields of the global table named by `plain`.
---
--- ```lua
--- local second = layer.new("flood", { name = "second", fanout = 4 }, { fanout = 3 })
--- second.p.fanout  --> 4
--- ```
---
--- Errors: raises an error if a setting isn't listed in `defaults`, if its type differs from the
--- default's, if the name is already in use, or if an argument such as `flod.fanout=5` names no
--- protocol.
---@param protocol string the name of the protocol's module
---@param settings table<string, any>? the table passed to the protocol's `start` function
---@param defaults table<string, any>? the protocol's parameters and their default values
---@return splay.layer.Layer
function M.new(protocol, settings, defaults)
  settings, defaults = settings or {}, defaults or {}
  if type(settings) ~= "table" then
    error(("the settings of %s are a table, not a %s"):format(protocol, type(settings)), 3)
  end
  -- The settings may come from `cli.parameters`, which rejects names that weren't declared.
  local name, plain = rawget(settings, "name") or protocol, rawget(settings, "plain") or false
  local p = {}
  if not core.is_name(name) then
    error("a layer's name has at most 20 letters, digits and `_`, not " .. tostring(name), 3)
  elseif find(name) then
    error("a layer `" .. name .. "` is already running; give this one another `name`", 3)
  end
  for key, value in pairs(defaults) do p[key] = value end
  local given, attack = {}, nil
  for key, value in pairs(settings) do
    if key == "members" and defaults.members == nil then
      given.members = value
    elseif key == "attack" and defaults.attack == nil then
      attack = value
    elseif key ~= "name" and key ~= "plain" then
      check_setting(protocol, key, value, defaults)
      given[key] = value
    end
  end
  local key, own = protocol .. " " .. name .. " " .. tostring(plain), base.own()
  shared.metatables[key] = shared.metatables[key] or new_metatable(protocol, name, plain)
  local metatable = attack and metatable_of_attacker(protocol, name, plain, attack)
  local self = setmetatable({ p = p }, metatable or shared.metatables[key])
  configure(self, given)
  local stray, stray_name = core.find_stray_argument()
  if stray then
    error(("argument `%s`: there is no protocol `%s`; correct the name, or declare the argument "
      .. "with `cli.parameters` before starting a layer"):format(stray, stray_name), 0)
  end
  if metatable then require("splay.layer.attack").check_kinds(self, metatable.attack) end
  own.layers = own.layers or setmetatable({}, shared.of_array)
  own.layers[#own.layers + 1] = self
  return self
end

--- Returns whether the calling file is being loaded by `require`. If it isn't, the file is the main
--- program and can run a demo.
---
--- `layer.is_required("period=2")  --> false`
---@param name any the value of `...` at the top level of the file
---@return boolean
function M.is_required(name)
  local loaded = base.mode == "sandboxed" and base.globals().package.loaded or base.own().loaded
  return type(name) == "string" and loaded[name] ~= nil
end

-- The instances of a simulation have one module.
local common = base.common("splay.layer", function()
  local function refuse() error("cannot change the module splay.layer", 2) end
  return setmetatable({}, { __index = M, __newindex = refuse })
end)
loaded_once[1] = getmetatable(common)
return setmetatable({}, loaded_once[1])
