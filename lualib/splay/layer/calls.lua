--- Implements the remote calls of a layer over `splay.urpc`. Their names have the form
--- `layer:function`, which the runtime looks up in the instance's table `served`.
---
--- Most layers only use a few of the functions in `splay.layer.Calls`, and most nodes of a large
--- run are idle. So each function takes the layer's state as its first argument, and is bound to
--- that state at its first use.

-- The instances of a simulation share all functions of this file, so only the first one runs it.
local base = require "splay.base_core"
local loaded_once = base.common("splay.layer (calls)", function() return {} end)
if loaded_once[1] then return loaded_once[1] end

local core, calls = require "splay.layer_core", require "splay.layer_calls_core"
local now, lifetime = require("splay.misc_core").now, require "splay.layer.lifetime"
local on_stop, start_thread = lifetime.methods.on_stop, lifetime.methods.thread
local acall, call, ping, patient_acall = calls.acall, calls.call, calls.ping, calls.patient_acall
local getmetatable, ipairs, next, setmetatable = getmetatable, ipairs, next, setmetatable
local tonumber, type, unpack, maxn = tonumber, type, unpack, table.maxn
local abs, ceil, log, max, min = math.abs, math.ceil, math.log, math.max, math.min

local START_SECONDS, ASKED_NODES, ANSWER_SECONDS, PROBE_SECONDS = 1, 8, 1, 3
-- A newcomer hasn't measured the network yet, and starts a second overlay if it gives up too early.
local JOIN_TIMEOUTS = 3
local RETRANSMISSION_SECONDS = 0.25 -- the earliest one of `splay.urpc`

---@class splay.layer.CallState
---@field layer splay.layer.Layer
---@field prefix string of the names of the layer's functions
---@field rpc splay.layer.Calls
---@field serve table|false the functions that only the layer's prefix reaches
---@field timeouts splay.layer.Timeouts?
---@field timed splay.layer.TimedCalls? made by the first call that needs it

-- Returns the metatable of tables that have a state as their first element.
---@param functions table<string, function>
---@return table
local function binding(functions)
  return { __index = function(bound, name)
    local f, state = functions[name], bound[1]
    if not f then return nil end
    bound[name] = function(node, request, timeout) return f(state, node, request, timeout) end
    return bound[name]
  end }
end

-- The caller may use its table again.
local function with_prefix(prefix, request)
  if prefix == "" then return request end
  if type(request) ~= "table" then return prefix .. request end
  return { prefix .. request[1], unpack(request, 2, maxn(request)) }
end

-- At the start of a job, no other node can have joined before this one.
local function is_start_of_job()
  local time = require("splay.misc").time()
  return abs(time - (base.globals().job.started or time)) < START_SECONDS
end

local Direct = {} -- the calls whose timeout is a number

function Direct.acall(state, node, request, timeout)
  return acall(node, with_prefix(state.prefix, request), timeout or state.rpc.timeout)
end

-- A node whose layer has stopped must not count as alive.
function Direct.ping(state, node, timeout)
  if not state.serve then return ping(node, timeout or state.rpc.timeout) end
  local start = now()
  local ok, reason = Direct.acall(state, node, "_ping", timeout)
  if not ok then return nil, reason end
  return now() - start
end

function Direct.patient_acall(state, node, request, timeout)
  return patient_acall(node, with_prefix(state.prefix, request), timeout)
end

local of_direct_calls = binding(Direct)

---@param state splay.layer.CallState
---@return splay.layer.TimedCalls
local function timed_calls(state)
  if state.timed then return state.timed end
  local timed = state.timeouts:calls(setmetatable({ state }, of_direct_calls))
  state.timed = timed
  if state.layer.is_stopped then timed:stop() end
  on_stop(state.layer, function() timed:stop() end)
  return timed
end

local Calls = { patient_acall = Direct.patient_acall }

function Calls.open(state)
  core.serve()
  base.own().served[state.layer.name] = state.serve
end

function Calls.close(state)
  local served = base.own().served
  served[state.layer.name] = nil
  if next(served) == nil then core.stop_serving() end
end

function Calls.acall(state, node, request, timeout)
  if timeout or not state.timeouts then return Direct.acall(state, node, request, timeout) end
  return timed_calls(state):acall(node, request)
end

function Calls.ping(state, node, timeout)
  if not state.timeouts then return Direct.ping(state, node, timeout) end
  return timed_calls(state):ping(node, timeout)
end

function Calls.call(state, node, request, timeout)
  if timeout or not state.timeouts then
    return call(node, with_prefix(state.prefix, request), timeout or state.rpc.timeout)
  end
  local ok, results = state.rpc.acall(node, request)
  if not ok then return nil, results end
  return unpack(results, 1, maxn(results))
end

function Calls.probe(state, node)
  local timeout = state.timeouts and state.timeouts:get() or state.rpc.timeout or 0
  return state.rpc.ping(node, max(PROBE_SECONDS, timeout))
end

function Calls.suspects(state, period, recovered)
  local function start(f) start_thread(state.layer, f) end
  return require "splay.suspects.list"(state.rpc.probe, period, recovered, start)
end

-- A node first asks one from the older half, which should have joined by now, so that the overlay
-- grows evenly. It gives up after one timeout for each time that the overlay could have doubled
-- before its turn. If the oldest members are dead, the next one thus starts well before the others.
---@async
---@param state splay.layer.CallState
---@param request string|table
---@return splay.messages.Node?
function Calls.find_contact(state, request)
  local layer, rpc, timeouts = state.layer, state.rpc, state.timeouts
  local events, members = require "splay.events", require "splay.layer.members"
  local count, rank = members.population(layer)
  if count == 1 or rank == 1 and is_start_of_job() then return nil end
  local timeout = timeouts and timeouts:get(JOIN_TIMEOUTS) or rpc.timeout or ANSWER_SECONDS
  local answer = {}
  local function ask(most, among)
    for _, node in ipairs(members.draw(layer, most, among)) do
      start_thread(layer, function()
        local start = now()
        if not rpc.call(node, request, 2 * timeout) then return end
        answer.node = answer.node or node
        -- A member may open its port during the call, and answer a retransmission.
        if timeouts and now() - start < RETRANSMISSION_SECONDS then
          timeouts:record(now() - start)
        elseif timeouts and not timeouts:is_fixed() then
          rpc.ping(node, 2 * timeout)
        end
        events.fire(answer)
      end)
    end
  end
  local left, pause = timeout * ceil(log(rank + 0.5) / log(2)), ANSWER_SECONDS
  if rank > 1 then ask(1, ceil(rank / 2)) else ask(ASKED_NODES) end
  while not events.wait(answer, min(pause, left)) and not answer.node and left > pause do
    left, pause = left - pause, min(2 * pause, timeout / 2)
    ask(2, 2)
    ask(ASKED_NODES)
  end
  return answer.node
end

function Calls.find_member(state, request)
  if is_start_of_job() then return nil end
  local layer = state.layer
  local others = layer._splay_members and require("splay.layer.members").draw(layer, ASKED_NODES)
    or require("splay.nodes").random(ASKED_NODES)
  local answers = require("splay.parallel").ask(state.rpc, others, request, ANSWER_SECONDS)
  for i, node in ipairs(others) do
    if answers[i] then return node end
  end
end

local of_calls = binding(Calls)

-- Returns the table that keeps a layer's functions, and the prefix of their names.
---@param name string
---@param plain boolean|string
---@return table, string
local function namespace(name, plain)
  if not plain then return {}, name .. ":" end
  local globals = base.globals()._G
  if plain == true then return globals, "" end
  globals[plain] = globals[plain] or {}
  return globals[plain], plain .. "."
end

-- Makes the result of `Layer:rpc`, which does not answer yet.
---@param layer splay.layer.Layer
---@param default_timeout number|splay.layer.Timeouts|nil
---@return splay.layer.Calls
local function new(layer, default_timeout)
  local plain, own = getmetatable(layer).plain, base.own()
  core.count_calls(layer.name)
  local serve, prefix = namespace(layer.name, plain)
  local state = {
    layer = layer, prefix = prefix, serve = not plain and serve,
    timeouts = type(default_timeout) == "table" and default_timeout or nil,
  }
  state.rpc = setmetatable({ state, serve = serve, timeout = tonumber(default_timeout) }, of_calls)
  own.served = own.served or {}
  return state.rpc
end

loaded_once[1] = new
return new
