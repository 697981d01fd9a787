--- Implements the remote calls of a layer over `splay.urpc`. Their names have the form
--- `layer:function`, which the runtime looks up in the instance's table `served`.

local base, core = require "splay.base_core", require "splay.layer_core"
local now, urpc = require("splay.misc_core").now, require "splay.urpc"
local acall, call, ping, maxn = urpc.acall, urpc.call, urpc.ping, table.maxn

local START_SECONDS, ASKED_NODES, ANSWER_SECONDS = 1, 8, 1

-- Returns the table that keeps a layer's functions, and the prefix of their names.
---@param name string
---@param plain boolean|string
---@return table, string
local function namespace(name, plain)
  if not plain then return {}, name .. ":" end
  if plain == true then return _G, "" end
  _G[plain] = _G[plain] or {}
  return _G[plain], plain .. "."
end

-- The caller may use its table again.
local function with_prefix(prefix, request)
  if prefix == "" then return request end
  if type(request) ~= "table" then return prefix .. request end
  return { prefix .. request[1], unpack(request, 2, maxn(request)) }
end

--- Makes the result of `Layer:rpc`, which does not answer yet.
---@param layer splay.layer.Layer
---@param plain boolean|string the setting of the layer
---@param default_timeout number? seconds
---@return splay.layer.Calls
return function(layer, plain, default_timeout)
  core.count_calls(layer.name)
  local own, serve, prefix = base.own(), namespace(layer.name, plain)
  local rpc = { serve = serve, timeout = default_timeout }
  own.served = own.served or {}

  function rpc.open()
    core.serve()
    own.served[layer.name] = not plain and serve
  end

  function rpc.close()
    own.served[layer.name] = nil
    if next(own.served) == nil then core.stop_serving() end
  end

  function rpc.acall(node, request, timeout)
    return acall(node, with_prefix(prefix, request), timeout or rpc.timeout)
  end

  function rpc.call(node, request, timeout)
    return call(node, with_prefix(prefix, request), timeout or rpc.timeout)
  end

  -- A node whose layer has stopped must not count as alive.
  function rpc.ping(node, timeout)
    if plain then return ping(node, timeout or rpc.timeout) end
    local start = now()
    local ok, reason = rpc.acall(node, "_ping", timeout)
    if not ok then return nil, reason end
    return now() - start
  end

  -- After the stop, the list of suspects drains without a ping.
  function rpc.suspects(period, recovered)
    local pings = { ping = function(...) return layer.is_stopped or rpc.ping(...) end }
    return require("splay.suspects").watch(pings, period, function(node)
      if not layer.is_stopped then recovered(node) end
    end)
  end

  -- At the start of a job, no other node can have joined before this one.
  function rpc.find_member(request)
    local time = require("splay.misc").time()
    if time - (job.started or time) < START_SECONDS then return nil end
    local others = require("splay.nodes").random(ASKED_NODES)
    local answers = require("splay.parallel").ask(rpc, others, request, ANSWER_SECONDS)
    for i, node in ipairs(others) do
      if answers[i] then return node end
    end
  end

  layer:on_stop(rpc.close)
  return rpc
end
