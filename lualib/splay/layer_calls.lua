--- Implements the remote calls of a layer over `splay.urpc`. Their names have the form
--- `layer:function`, which the runtime looks up in the instance's table `served`.

local base, core = require "splay.base_core", require "splay.layer_core"
local now, urpc = require("splay.misc_core").now, require "splay.urpc"
local acall, call, ping, maxn = urpc.acall, urpc.call, urpc.ping, table.maxn

-- Returns the table that keeps a layer's functions, the prefix of their keys, and that of calls.
---@param name string
---@param plain boolean|string
---@return table, string, string
local function namespace(name, plain)
  if plain == true then return _G, "", "" end
  if plain then
    _G[plain] = _G[plain] or {}
    return _G[plain], "", plain .. "."
  end
  local own = base.own()
  own.served = own.served or {}
  return own.served, name .. ":", name .. ":"
end

-- The caller may use its table again.
local function with_prefix(prefix, request)
  if prefix == "" then return request end
  if type(request) ~= "table" then return { prefix .. request } end
  return { prefix .. request[1], unpack(request, 2, maxn(request)) }
end

local function answer_ping() end

--- Makes the result of `Layer:rpc`.
---@param layer splay.layer.Layer
---@param plain boolean|string the setting of the layer
---@param default_timeout number? seconds
---@return table
return function(layer, plain, default_timeout)
  core.serve(layer.name)
  local served, key_prefix, prefix = namespace(layer.name, plain)
  local rpc, functions = {}, {}

  rpc.serve = setmetatable({}, {
    __index = functions,
    __newindex = function(_, name, f) functions[name], served[key_prefix .. name] = f, f end,
  })

  function rpc.acall(node, request, timeout)
    return acall(node, with_prefix(prefix, request), timeout or default_timeout)
  end

  function rpc.call(node, request, timeout)
    return call(node, with_prefix(prefix, request), timeout or default_timeout)
  end

  -- A node whose layer has stopped must not count as alive.
  function rpc.ping(node, timeout)
    if plain then return ping(node, timeout or default_timeout) end
    local start = now()
    local ok, reason = rpc.acall(node, "_ping", timeout)
    if not ok then return nil, reason end
    return now() - start
  end

  if not plain then rpc.serve._ping = answer_ping end
  layer:on_stop(function()
    for name in pairs(functions) do served[key_prefix .. name] = nil end
  end)
  return rpc
end
