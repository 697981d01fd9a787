--- Implements the setting `attack` of `splay.layer`, whose hooks stand between a protocol and the
--- network.
---
--- A protocol keeps its layer's functions in locals, so they are wrapped as the layer creates them.
--- An honest layer is left as it is, and pays nothing. The protocol still reads its own handlers
--- from `on` and `rpc.serve`, so the hooks only see what crosses the network.

local core, events = require "splay.layer_core", require "splay.events"
local after = require("splay.layer.lifetime").methods.after
local maxn = table.maxn

local DEFAULT_TIMEOUT_SECONDS = 1

local M = {}

---@alias splay.layer.Hooks table<string, fun(honest: function, ...: any): ...>

---@class splay.layer.Attack
---@field send splay.layer.Hooks
---@field receive splay.layer.Hooks
---@field kinds table<string, boolean> the messages and calls that the protocol has declared

---@param given any
---@return splay.layer.Attack? attack
---@return string? problem
function M.read(given)
  if type(given) ~= "table" then return nil, "table expected, got " .. type(given) end
  local attack = { send = {}, receive = {}, kinds = { ["*"] = true } }
  for direction, hooks in pairs(given) do
    if direction ~= "send" and direction ~= "receive" or type(hooks) ~= "table" then
      return nil, ("it has the tables `send` and `receive`, not `%s`"):format(tostring(direction))
    end
    for kind, hook in pairs(hooks) do
      if type(kind) ~= "string" or type(hook) ~= "function" then
        return nil, ("`%s` has a function for each kind of message"):format(direction)
      end
      local own = direction == "send" and attack.send or attack.receive
      own[kind] = hook
    end
  end
  return attack
end

---@param hooks splay.layer.Hooks
---@param kind string
---@return function?
local function hook_for(hooks, kind) return hooks[kind] or hooks["*"] end

--- Fails once the protocol has started if a hook's kind is misspelt, since it would never run.
---@param layer splay.layer.Layer
---@param attack splay.layer.Attack
function M.check_kinds(layer, attack)
  after(layer, 0, function()
    for _, hooks in ipairs { attack.send, attack.receive } do
      for kind in pairs(hooks) do
        if not attack.kinds[kind] then
          error(("setting `attack`: %s has no message or call `%s`"):format(layer.name, kind), 0)
        end
      end
    end
  end)
end

-- Messages ----------------------------------------------------------------------------------------

-- A hook gets copies, so it can change or keep them without disturbing the protocol's own state.
local function hooked_send(attack, send)
  return function(node, kind, ...)
    local hook = hook_for(attack.send, kind)
    if not hook then return send(node, kind, ...) end
    hook(function(to, ...) send(to, kind, ...) end, core.copy(node, ...))
  end
end

-- The call without receivers checks the message, and returns the ticket of an offer.
local function hooked_broadcast(attack, broadcast, send)
  return function(nodes, kind, ...)
    if not hook_for(attack.send, kind) then return broadcast(nodes, kind, ...) end
    for _, node in ipairs(nodes) do send(node, kind, ...) end
    return broadcast({}, kind, ...)
  end
end

--- Wraps `send`, `multicast` and `on`.
---@param fields table those that the layer gets from its metatable
---@param attack splay.layer.Attack
function M.wrap_messages(fields, attack)
  local on, honest = fields.on, {}
  fields.send = hooked_send(attack, fields.send)
  fields.multicast = hooked_broadcast(attack, fields.multicast, fields.send)
  local function set_handler(_, kind, handler)
    local hook = handler and hook_for(attack.receive, kind)
    attack.kinds[kind], honest[kind] = true, handler
    on[kind] = hook and function(...) return hook(handler, ...) end or handler
  end
  fields.on = setmetatable({}, { __index = honest, __newindex = set_handler })
end

---@param links table
---@param attack splay.layer.Attack
function M.wrap_links(links, attack)
  links.send = hooked_send(attack, links.send)
  links.broadcast = hooked_broadcast(attack, links.broadcast, links.send)
  links.offer = hooked_broadcast(attack, links.offer, links.send)
end

-- Remote calls ------------------------------------------------------------------------------------

local function pack(...) return { count = select("#", ...), ... } end

-- The runtime tells a caller for up to 40 s that its handler is still working, so a handler that
-- just never returned would be a stronger attack than silence. It says nothing once it's killed.
---@async
---@param hook function
---@param value any the function or variable that the protocol serves
local function answer(hook, value, ...)
  local is_answered = false
  local function honest(...)
    is_answered = true
    if type(value) == "function" then return value(...) end
    if value ~= nil then return value end
  end
  local results = pack(hook(honest, ...))
  if is_answered or results.count > 0 then return unpack(results, 1, results.count) end
  events.kill(tostring(coroutine.running()))
end

-- The runtime reads the original table `serve`. The protocol gets one that writes through to it.
local function wrap_served(rpc, attack)
  local served, honest = rpc.serve, {}
  local function serve(name, kind)
    local hook = hook_for(attack.receive, kind)
    attack.kinds[kind] = true
    served[name] = hook and function(...) return answer(hook, honest[name], ...) end or honest[name]
  end
  local function set(_, name, value)
    honest[name] = value
    serve(name, name)
  end
  serve("_ping", "ping")
  rpc.serve = setmetatable({}, { __index = honest, __newindex = set })
end

-- The protocol gets the outcome of the hook's last call, or a timeout if it makes none.
---@async
---@param hook function
---@param call function
---@param timeout number
---@return any ok, any result
local function call_through(hook, call, timeout, ...)
  local outcome
  local function honest(...) outcome = { call(...) } end
  hook(honest, core.copy(...))
  if outcome then return outcome[1], outcome[2] end
  events.sleep(timeout)
  return false, "timeout"
end

---@param rpc splay.layer.Calls
---@param attack splay.layer.Attack
---@param timeouts number|splay.layer.Timeouts|nil
function M.wrap_calls(rpc, attack, timeouts)
  local function default_timeout()
    return type(timeouts) == "table" and timeouts:get() or rpc.timeout or DEFAULT_TIMEOUT_SECONDS
  end
  wrap_served(rpc, attack)
  local acall, ping = rpc.acall, rpc.ping

  function rpc.acall(node, request, timeout)
    local list = type(request) == "table" and request or { request }
    local hook = hook_for(attack.send, list[1])
    if not hook then return acall(node, request, timeout) end
    local function call(to, ...) return acall(to, { list[1], ... }, timeout) end
    return call_through(hook, call, timeout or default_timeout(), node, unpack(list, 2, maxn(list)))
  end

  function rpc.call(node, request, timeout)
    local ok, results = rpc.acall(node, request, timeout)
    if not ok then return nil, results end
    return unpack(results, 1, maxn(results))
  end

  function rpc.ping(node, timeout)
    local hook = hook_for(attack.send, "ping")
    if not hook then return ping(node, timeout) end
    local function call(to) return ping(to, timeout) end
    local seconds, reason = call_through(hook, call, timeout or default_timeout(), node)
    return seconds or nil, reason
  end
end

return M
