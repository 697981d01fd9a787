--- A layer's life: becoming ready, running timers and threads, and stopping them all. The array
--- part of a layer holds the functions to call when it stops.
---@methods-of splay.layer

local base, core = require "splay.base_core", require "splay.layer_core"
local messages = require "splay.messages_core"
local getmetatable, ipairs, pairs, type = getmetatable, ipairs, pairs, type
local remove, sort = table.remove, table.sort

local WARNING_SECONDS = 60 -- of a wait for a layer that is not ready

local ignore = base.common("default of callbacks", function() return { function(...) end } end)[1]

---@param name string
---@return splay.layer.Layer?
local function find(name)
  for _, layer in ipairs(base.own().layers or {}) do
    if layer.name == name then return layer end
  end
  return nil
end

local Layer = {} ---@class splay.layer.Layer

--- Registers a function to call when the layer stops.
---
--- ```lua
--- flood:on_stop(function() print "bye" end)
--- flood:stop()  --> prints bye
--- ```
---@param f function
function Layer:on_stop(f) self[#self + 1] = f end

local on_stop = Layer.on_stop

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
  on_stop(self, stop)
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

local after, every, start_thread = Layer.after, Layer.every, Layer.thread

--- Calls one or more functions periodically, until the layer stops. Unlike `every`, it skips a call
--- if the previous one is still running. The first call comes after a random time between half a
--- period and one and a half, so that nodes don't run in lockstep.
---
--- `flood:periodic(1, function() events.sleep(0.5) end)`
---@param period number seconds between calls
---@param f function|function[]
---@param force boolean? if true, calls are never skipped
---@return function stop cancels the calls without stopping the layer
function Layer:periodic(period, f, force)
  local events = require "splay.events"
  local running, functions = {}, type(f) == "table" and f or { f } ---@type table, table
  local function call_all()
    for i, one in ipairs(functions) do
      local is_due = force or not running[i] or events.dead(running[i])
      if is_due then running[i] = start_thread(self, one) end
    end
  end
  return every(self, period, call_all, period * (0.5 + base.globals().math.random()))
end

local function warn_later(layer)
  return after(layer, WARNING_SECONDS, function()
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

return { methods = Layer, ignore = ignore, find = find, set_handler = set_handler }
