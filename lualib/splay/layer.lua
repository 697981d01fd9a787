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
---
--- Since: 0.4

-- The instances of a simulation share all functions of this file, so none of them keeps state.
local base, core = require "splay.base_core", require "splay.layer_core"
local messages = require "splay.messages_core"
local error, ipairs, pairs, setmetatable = error, ipairs, pairs, setmetatable
local getmetatable, tostring, type = getmetatable, tostring, type
local concat, remove, sort = table.concat, table.remove, table.sort

-- Only the first instance needs to run the rest of the file.
local loaded_once = base.common("metatable of splay.layer", function() return {} end)
if loaded_once[1] then return setmetatable({}, loaded_once[1]) end

local M = {}

local WARNING_SECONDS = 60 -- of a wait for a layer that is not ready
local LATE_REPLIES = 4 -- in a row, which no single pause or partition causes

--- Does nothing. Use it as the default value for a callback.
---
--- `layer.new("flood", {}, { deliver = layer.ignore }).p.deliver("news")`
---@param ... any
function M.ignore(...) end

local ignore = base.common("default of callbacks", function() return { M.ignore } end)[1]

--- Returns the running layer with the given name.
---
--- `layer.new("flood") == layer.find("flood")  --> true`
---@param name string
---@return splay.layer.Layer? layer nil if no layer with this name is running
function M.find(name)
  for _, layer in ipairs(base.own().layers or {}) do
    if layer.name == name then return layer end
  end
  return nil
end

local find = M.find

--- Stops all of this node's layers, newest first. To other nodes, this looks like a crash.
---
--- ```lua
--- local flood = layer.new("flood")
--- layer.stop_all()
--- flood.is_stopped  --> true
--- ```
---
--- Since: 0.5
function M.stop_all()
  local layers = base.own().layers or {}
  while layers[1] do layers[#layers]:stop() end
end

--- A layer's remote call interface.
---
--- ```lua
--- local rpc = layer.new("ring"):rpc(2)
--- rpc.serve.size = 7
--- rpc.call(job.me, "size")  --> 7
--- ```
---@class splay.layer.Calls
---@field serve table<string, any> the functions and variables that other nodes can access
---@field timeout number? the timeout, in seconds, for calls that don't specify one
---@field call function works like `call` in `splay.urpc`, but for arguments and results of up to
--- 16 MiB
---@field acall function works like `acall` in `splay.urpc`, with the same larger limit
---@field ping function works like `ping` in `splay.urpc`, but also fails if the layer isn't
--- answering calls on the remote node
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
---@field give_up_after number after more rounds than this, it's reported as silent
---@field silent fun(node: splay.messages.Node) receives those reports
---@field answered function? called with each node that answers a probe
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

--- Registers a function to call when the layer stops.
---
--- ```lua
--- flood:on_stop(function() print "bye" end)
--- flood:stop()  --> prints bye
--- ```
---@param f function
function Layer:on_stop(f) self[#self + 1] = f end

--- Calls a function periodically, like `messages.every`, until the layer stops.
---
--- `local stop = flood:every(1, function() end)`
---
--- Errors: raises an error if the period is shorter than a microsecond.
---@param period number seconds between calls
---@param f function
---@param delay number? seconds until the first call; defaults to a random fraction of the period
---@return function stop cancels the calls without stopping the layer
function Layer:every(period, f, delay)
  if self.is_stopped then return ignore end
  local stop = messages.every(period, f, delay)
  self:on_stop(stop)
  return stop
end

--- Calls a function once after a delay, unless the layer has stopped by then.
---
--- ```lua
--- flood:after(2, function() events.fire "timeout" end)
--- events.wait("timeout", 3)  --> true
--- ```
---
--- Errors: raises an error if the delay is negative.
---@param seconds number
---@param f function
---@return function cancel
function Layer:after(seconds, f)
  local cancel
  cancel = messages.every(1, function()
    cancel()
    if not self.is_stopped then return f() end
  end, seconds)
  return cancel
end

--- Runs a function in a new thread, which is killed when the layer stops.
---
--- `flood:thread(function() events.sleep(1) end)`
---@param f function
---@return splay.thread? thread nil if the layer has stopped
function Layer:thread(f)
  if self.is_stopped then return nil end
  local threads = self._threads or {}
  local thread
  thread = require("splay.events_core").thread(function()
    f()
    threads[thread] = nil
  end)
  self._threads, threads[thread] = threads, true
  return thread
end

--- Calls one or more functions periodically, like `events.periodic`, until the layer stops. Unlike
--- `every`, it skips a call if the previous one is still running.
---
--- `flood:periodic(1, function() events.sleep(0.5) end)`
---@param period number seconds between calls
---@param f function|function[]
---@param force boolean? if true, calls are never skipped
---@return function stop cancels the calls without stopping the layer
function Layer:periodic(period, f, force)
  if self.is_stopped then return ignore end
  local events = require "splay.events"
  local running, functions = {}, type(f) == "table" and f or { f } ---@type table, table
  local function call_quietly()
    for i, one in ipairs(functions) do
      if force or not running[i] or events.dead(running[i]) then running[i] = self:thread(one) end
    end
  end
  -- Warnings of skipped calls are of no use to the users of a layer.
  local ticker = events.periodic(period, getmetatable(self).plain and f or call_quietly, force)
  local function stop() events.kill(ticker) end
  self:on_stop(stop)
  return stop
end

local function warn_later(layer)
  return layer:after(WARNING_SECONDS, function()
    local text = "[splay.layer] W: %s is not ready after %d s; do its other members run it?\n"
    base.write(2, text:format(layer.name, WARNING_SECONDS))
  end)
end

local function end_waits(layer)
  if not layer._awaited then return end
  layer._awaited.cancel_warning()
  require("splay.events").fire(layer._awaited)
end

--- Marks the layer as ready to use, for example once the node has joined.
---
--- ```lua
--- flood:set_ready()
--- flood.is_ready  --> true
--- ```
function Layer:set_ready()
  if self.is_ready or self.is_stopped then return end
  self.is_ready = true
  local settings = { members = self._splay_members }
  for name, value in pairs(self.p) do
    settings[name] = name == "over" and type(value) == "table" and value.name or value
  end
  core.record(self.name, getmetatable(self).protocol, settings)
  end_waits(self)
end

--- Returns a new array of all the layer's members, including any that are down.
---
--- `#flood:members()  --> 3`
---
--- Since: 0.5
---@return splay.messages.Node[]
function Layer:members() return require("splay.layer_members").list(self._splay_members) end

--- Returns whether a node is one of the layer's members.
---
--- `flood:is_member(job.me)  --> true`
---
--- Since: 0.5
---@param node splay.messages.Node|splay.Node|integer a node or its position
---@return boolean
function Layer:is_member(node)
  return require("splay.layer_members").has(self._splay_members, node)
end

--- Returns the number of live members and this node's rank among them. The oldest member has rank
--- 1. Use this function instead of `job.total`, which counts every node that ever joins when the
--- job has churn. As in a node list, a node that crashed because of an injected fault still counts
--- as live. Members behind NAT rank after all the others.
---
--- `flood:population() >= 1  --> true`
---
--- Errors: raises an error if this node isn't a member.
--- Since: 0.5
---@return integer count
---@return integer rank
---@return integer public the number of live members that aren't behind NAT
function Layer:population() return require("splay.layer_members").population(self) end

--- Returns a random sample of the other live members, whether or not they are in the local node
--- list. Like a real system's bootstrap list, the result never includes a node behind NAT.
---
--- `#flood:contacts(2) <= 2  --> true`
---
--- Errors: raises an error if this node isn't a member.
--- Since: 0.5
---@param count integer the maximum number of nodes to return
---@param among integer? restricts the choice to this many of the oldest members
---@return splay.messages.Node[]
function Layer:contacts(count, among)
  return require("splay.layer_members").draw(self, count, among)
end

--- Returns the initial view for a membership protocol. The nodes are drawn at random from the node
--- list, or from the layer's members if `members` is set.
---
--- `#flood:first_view(2) <= 2  --> true`
---
--- Errors: raises an error if this node isn't a member.
--- Since: 0.5
---@param count integer the maximum number of nodes to return
---@return splay.messages.Node[]
function Layer:first_view(count)
  if self._splay_members then return require("splay.layer_members").draw(self, count) end
  return base.globals().require("splay.messages").nodes(count)
end

--- Warns the user that the layer can't work properly. Each distinct warning is printed once and
--- listed in the run's summary.
---
--- `if flood.p.over == "slow" then flood:warn "the queue overflows; raise flood.queue" end`
---
--- Since: 0.5
---@param text string the warning, which should name the setting that would fix the problem
function Layer:warn(text) core.warn(self.name .. ": " .. text) end

local function find_hidden_groups() return require("splay.layer_members").hidden_groups() end

--- Declares that the protocol has to reach each of its members directly. If one of them is behind
--- NAT, the run prints a warning, unless the layer above has set this layer's `tolerates_nat`.
---
--- `flood:assume_no_nat()`
---
--- Since: 0.6
---@param positions integer[]? the nodes that must be reachable; defaults to the members
function Layer:assume_no_nat(positions)
  if not base.common("groups behind NAT", find_hidden_groups)[1] then return end
  self:after(0, function() require("splay.layer_members").warn_of_nat(self, positions) end)
end

--- Returns whether this node's group is behind NAT.
---
--- `flood:is_behind_nat()  --> false`
---
--- Since: 0.6
---@return boolean
function Layer:is_behind_nat() return require("splay.layer_members").is_hidden() end

--- Returns a list for unresponsive peers. The layer probes them in turn, so that the overlay merges
--- again after a partition. While the list doesn't change, the pause between probes grows to 64
--- periods. Only 32 nodes are kept.
---
--- ```lua
--- local suspects = flood:suspects { period = 1, probe = layer.ignore }
--- suspects.add(job.me)
--- suspects.remove(job.me)  --> true
--- ```
---
--- Since: 0.6
---@param settings splay.layer.SuspectSettings
---@return splay.layer.Suspects
function Layer:suspects(settings)
  return require "splay.layer_suspects"(settings, function(f) self:thread(f) end)
end

--- Returns a failure detector, which notices peers that fall silent without closing their links. It
--- uses the message kinds `probe`, `alive` and `keepalive`.
---
--- ```lua
--- local monitor = flood:monitor { period = 1, probe_after = 1, give_up_after = 3, silent = print }
--- flood:every(1, function() monitor.check(flood:members()) end)
--- ```
---
--- Since: 0.6
---@param settings splay.layer.MonitorSettings
---@return splay.layer.Monitor
function Layer:monitor(settings) return require "splay.layer_monitor"(self, settings) end

--- Records whether a reply arrived after the layer's `timeout`. After four late replies in a row,
--- SPLAY warns that the timeout is too short for the network. Remote calls are monitored
--- automatically.
---
--- `flood:note_reply(false)`
---
--- Since: 0.5
---@param is_late any truthy if the reply was late
---@param session table? a table that holds a separate count of late replies; use it when several
--- requests can be outstanding at once
---@param warning string? replaces the usual warning
function Layer:note_reply(is_late, session, warning)
  local holder = session or self
  if not (is_late or holder._late) then return end
  holder._late = is_late and (holder._late or 0) + 1 or nil
  if holder._late ~= LATE_REPLIES then return end
  if warning then return self:warn(warning) end
  if not require("splay.layer_members").has_nat() then
    return core.warn_of_timeout(getmetatable(self).timeout_setting)
  end
  self:warn "some nodes only answer after a timeout: they are behind NAT, or `timeout` is too short"
end

--- Waits until the layer is ready.
---
--- `flood:wait_ready(1)  --> false, "timeout"`
---
--- Errors: returns `false, "timeout"` if the timeout expires, or `false, "stopped"` if the layer
--- has stopped.
---@async
---@param timeout number? how long to wait, in seconds; by default there is no limit
---@return boolean is_ready
---@return string? reason
function Layer:wait_ready(timeout)
  if not (self.is_ready or self.is_stopped) then
    self._awaited = self._awaited or { cancel_warning = warn_later(self) }
    require("splay.events").wait(self._awaited, timeout)
  end
  if self.is_ready then return true end
  return false, self.is_stopped and "stopped" or "timeout"
end

--- Registers an additional handler for one of a running layer's callbacks. The new handler runs
--- after any that are already registered.
---
--- ```lua
--- flood:watch("up", print)
--- flood.p.up("a node")  --> prints a node
--- ```
---
--- Errors: raises an error if the layer has no such callback.
---@param callback string the callback's name, such as "up"
---@param f function
function Layer:watch(callback, f)
  local earlier = self.p[callback]
  if type(earlier) ~= "function" then
    error(self.name .. " has no callback `" .. tostring(callback) .. "`", 2)
  elseif type(f) ~= "function" then
    error("bad argument #2 to 'watch' (function expected, got " .. type(f) .. ")", 2)
  end
  if (callback == "up" or callback == "down") and self.neighbours then
    self._reported = self._reported or self:neighbours()
  end
  self.p[callback] = earlier == ignore and f or function(...)
    earlier(...)
    return f(...)
  end
end

local function each_missing(nodes, others, callback)
  local is_there = {}
  for _, node in ipairs(others) do is_there[node] = true end
  for _, node in ipairs(nodes) do
    if not is_there[node] then callback(node) end
  end
end

--- Calls the `down` and `up` callbacks for every change in `neighbours()` since the last report. A
--- membership protocol should call this function whenever its view may have changed.
---
--- ```lua
--- flood:watch("up", print)
--- function flood:neighbours() return { "a node" } end
--- flood:report_neighbours()  --> prints a node
--- ```
function Layer:report_neighbours()
  local p = self.p
  if p.up == ignore and p.down == ignore or self.is_stopped then return end
  local before, now = self._reported or {}, self:neighbours()
  self._reported = now
  each_missing(before, now, p.down)
  each_missing(now, before, p.up)
end

-- Copies of the protocols of release 0.5.0 read `_members`, but a user's layer may own that field.
---@param layer table
---@param members splay.layer.members
local function set_members(layer, members)
  layer._splay_members = members
  if layer._members == nil then layer._members = members end
end

--- Returns the underlying layer selected by the `over` parameter. `over` can be a layer, the name
--- of a running layer, or the name of a module, in which case the module is started. The two layers
--- have the same `members`.
---
--- ```lua
--- layer.new("upper", { over = flood }, { over = "cyclon" }):below() == flood  --> true
--- ```
---
--- Errors: raises an error if the module doesn't exist, or if the underlying layer lacks a required
--- function or has different members.
---@param ... string the names of the functions that this protocol needs from the underlying layer
---@return splay.layer.Layer
function Layer:below(...)
  local over = self.p.over
  local below = type(over) == "table" and over or find(over)
  if not below then
    local module = base.globals().require(over)
    if type(module) ~= "table" or type(module.start) ~= "function" then
      error(self.name .. " cannot run over " .. over .. ", which has no function `start`", 0)
    end
    below = module.start { members = self._splay_members }
  end
  for _, needed in ipairs { ... } do
    if type(below[needed]) ~= "function" then
      local text = "%s cannot run over %s, which has no function `%s`"
      error(text:format(self.name, below.name or "this table", needed), 0)
    end
  end
  local members = self._splay_members
  if members and not require("splay.layer_members").are_same(members, below._splay_members) then
    local text = "%s cannot run over %s, which has other `members`; start a second %s with "
      .. "another `name` on every member, and pass it as `over`"
    error(text:format(self.name, below.name, below.name), 0)
  end
  self.p.over = below
  set_members(self, below._splay_members)
  return below
end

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
  local links = { on = self.on, close = all.close, withdraw = all.withdraw }
  local of_layers = base.own().links.of_layers
  links.send = function(node, kind, ...) return all.send(node, prefix .. kind, ...) end
  links.broadcast = function(nodes, kind, ...) return all.broadcast(nodes, prefix .. kind, ...) end
  links.offer = function(nodes, kind, ...) return all.offer(nodes, prefix .. kind, ...) end
  self._links, of_layers[#of_layers + 1] = links, links
  self:on_stop(function() links.broken = ignore end)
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
---@param timeout number? the timeout, in seconds, for calls that don't specify one
---@param is_closed boolean? if true, the node doesn't answer calls until you call `open`, for
--- example once it has joined
---@return splay.layer.Calls calls the interface; repeated calls return the same table
function Layer:rpc(timeout, is_closed)
  self._rpc = self._rpc or require "splay.layer_calls"(self, getmetatable(self).plain, timeout)
  if not is_closed then self._rpc.open() end
  return self._rpc
end

-- Setting a field that was nil tells the runtime that the handler is no accident.
local function set_handler(kind, handler)
  local handlers = messages.handlers()
  if handlers[kind] then handlers[kind] = nil end
  handlers[kind] = handler
end

-- Closes the sockets that only layers have used, so that the program can end.
local function close_sockets()
  for _, handler in pairs(messages.handlers()) do
    if handler ~= ignore then return end
  end
  require("splay.messages").close()
end

--- Stops the layer. Its timers are cancelled and its threads are killed, and from then on it
--- ignores messages and rejects calls. The underlying layer keeps running, and the name becomes
--- available for a new layer.
---
--- ```lua
--- flood:stop()
--- flood.is_stopped  --> true
--- ```
function Layer:stop()
  if self.is_stopped then return end
  self.is_stopped, self.is_ready = true, false
  for i = #self, 1, -1 do self[i]() end
  for kind in pairs(getmetatable(self).kinds) do
    if messages.handlers()[kind] then set_handler(kind, ignore) end
  end
  local events, layers = require "splay.events", base.own().layers
  for i = #layers, 1, -1 do
    if layers[i] == self then remove(layers, i) end
  end
  if not layers[1] then close_sockets() end
  end_waits(self)
  local threads = {}
  for thread in pairs(self._threads or {}) do threads[#threads + 1] = thread end
  sort(threads)
  -- The caller may be one of them.
  events.thread(function() events.kill(threads) end)
end

local function check_setting(protocol, name, value, defaults)
  local default = defaults[name]
  if default == nil then
    local known = { "name", defaults.members == nil and "members" or nil }
    for other in pairs(defaults) do known[#known + 1] = other end
    sort(known)
    local text = "%s has no setting `%s`; there are: %s"
    error(text:format(protocol, tostring(name), concat(known, ", ")), 4)
  elseif type(value) ~= type(default) and not (name == "over" and type(value) == "table") then
    local text = "setting `%s` of %s: %s expected, got %s"
    error(text:format(name, protocol, type(default), type(value)), 4)
  end
end

-- Returns the settings that the command line has, as in `cyclon.c=20`, and the other ones of `p`.
local function read_arguments(protocol, p, arguments)
  local current, read = { [protocol .. ".members"] = p.members == nil and "" or nil }, {}
  for name, value in pairs(p) do
    local is_text = type(value) ~= "table" and type(value) ~= "function"
    if is_text and type(value) ~= "userdata" then current[protocol .. "." .. name] = value end
  end
  for name, value in pairs(require("splay.cli").parameters(current, arguments)) do
    read[name:sub(#protocol + 2)] = value
  end
  return read
end

-- A protocol may have a setting `members` of its own, which then means whatever it likes.
local function apply(self, settings)
  for name, value in pairs(settings) do
    if name ~= "members" or self.p.members ~= nil then
      self.p[name] = value
    elseif value ~= "" then
      local members, problem = require("splay.layer_members").read(value)
      if problem then error(("setting `members` of %s: %s"):format(self.name, problem), 0) end
      set_members(self, members)
    end
  end
end

local function configure(self, settings)
  local protocol, plain = getmetatable(self).protocol, getmetatable(self).plain
  apply(self, settings)
  local arguments = core.arguments(protocol)
  if arguments and plain then
    error(("parameter `%s`: this program takes it without `%s.`"):format(arguments[1], protocol), 0)
  elseif arguments then
    apply(self, read_arguments(protocol, self.p, arguments))
  end
end

--- Changes the settings of a layer whose protocol hasn't started running yet. As with `layer.new`,
--- the program's arguments take precedence.
---
--- ```lua
--- flood:configure { over = "cyclon" }
--- flood.p.over  --> "cyclon"
--- ```
---
--- Since: 0.5
---@param settings table<string, any> the new values, by parameter name
function Layer:configure(settings) configure(self, settings) end

local shared = base.common("parts of layers", function()
  local function view(layers) return require "splay.layer_view"(layers) end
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
  return {
    __index = fields, prefix = prefix, kinds = kinds, plain = plain, protocol = protocol,
    timeout_setting = plain and "timeout" or protocol .. ".timeout",
  }
end

--- Creates a layer. Its parameters come from `defaults`, overridden by `settings`. A program
--- argument such as `flood.fanout=5` overrides both. A parameter whose default is a function is a
--- callback.
---
--- Every layer also accepts three standard settings. `members` is a group name, or an array of
--- nodes or positions, and defaults to all nodes. `name` lets you run a second layer of the same
--- protocol. Set `plain` when the protocol is the main program: its message kinds then have no
--- prefix, and its remote functions are globals, or fields of the global table named by `plain`.
---
--- ```lua
--- local second = layer.new("flood", { name = "second", fanout = 4 }, { fanout = 3 })
--- second.p.fanout  --> 4
--- ```
---
--- Errors: raises an error if a setting isn't listed in `defaults`, if its type differs from the
--- default's, or if the name is already in use.
---@param protocol string the name of the protocol's module
---@param settings table<string, any>? the table passed to the protocol's `start` function
---@param defaults table<string, any>? the protocol's parameters and their default values
---@return splay.layer.Layer
function M.new(protocol, settings, defaults)
  settings, defaults = settings or {}, defaults or {}
  if type(settings) ~= "table" then
    error(("the settings of %s are a table, not a %s"):format(protocol, type(settings)), 3)
  end
  local name, plain, p = settings.name or protocol, settings.plain or false, {}
  if not core.is_name(name) then
    error("a layer's name has at most 20 letters, digits and `_`, not " .. tostring(name), 3)
  elseif find(name) then
    error("a layer `" .. name .. "` is already running; give this one another `name`", 3)
  end
  for key, value in pairs(defaults) do p[key] = value end
  local given = {}
  for key, value in pairs(settings) do
    if key == "members" and defaults.members == nil then
      given.members = value
    elseif key ~= "name" and key ~= "plain" then
      check_setting(protocol, key, value, defaults)
      given[key] = value
    end
  end
  local key, own = protocol .. " " .. name .. " " .. tostring(plain), base.own()
  shared.metatables[key] = shared.metatables[key] or new_metatable(protocol, name, plain)
  local self = setmetatable({ p = p }, shared.metatables[key])
  configure(self, given)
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
