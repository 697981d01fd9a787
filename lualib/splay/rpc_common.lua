--- Implements the common part of splay.rpc, splay.urpc and splay.rpcq over their native modules.

local error, setmetatable = error, setmetatable

local is_node = require("splay.base_core").is_node

---@class splay.rpc.settings
---@field max? integer highest number of calls at the same time, nil for no limit
---@field default_timeout number seconds for calls without a timeout of their own, default 60
--- (urpc: 40)

-- Turns the result of `try` into that of ecall. An error has the position of the caller.
local function results(level, ok, ...)
  if not ok then error((...), level) end
  return ...
end

--- Builds a module over a native one.
---
--- `local M, core = require "splay.rpc_common" ("rpc", { default_timeout = 60 })`
---@param mode "rpc"|"urpc"|"rpcq"
---@param settings splay.rpc.settings
---@return table module
---@return table core the native module
return function(mode, settings)
  local core = require("splay." .. mode .. "_core")
  core.settings(settings)
  local try, ping = core.try, core.ping

  local M = {
    --- Name of the kind of remote call: "rpc", "urpc" or "rpcq".
    ---
    --- `type(rpc.mode)  --> "string"`
    ---
    --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
    ---@type "rpc"|"urpc"|"rpcq"
    mode = mode,
    --- Settings that each call reads: `max` calls at the same time, and `default_timeout` in
    --- seconds.
    ---
    --- `rpc.settings.default_timeout = 30`
    --- `rpc.settings.max = 100`
    ---
    --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
    ---@type splay.rpc.settings
    settings = settings,
  }

  --- Calls a function of another node, or reads a variable there. The name is a path of names and
  --- keys (`"ring.next"`, `"t[1]"`), but never code. An address and a port can replace the node.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.acall(node, { "add", 1, 2 })  --> true, { 3 }
  --- rpc.acall(node, { "gone", 1 })    --> false, "calling a variable with parameters: gone"
  --- ```
  ---
  --- Errors: `false, "reason"` with "timeout", "connection refused" and others, or with the error
  --- of the called function. See [errors](../errors.md).
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@async
  ---@overload fun(ip: string, port: integer, call: any, timeout?: number): boolean, any
  ---@param node splay.Node|string node, or an address followed by a port
  ---@param call string|any[] name, or an array of the name and the arguments
  ---@param timeout number? seconds, default `settings.default_timeout`
  ---@return boolean ok whether the node answered
  ---@return any[]|string results array of the results, or the reason
  M.acall = core.acall

  M.a_call = M.acall

  --- Makes a call like `acall`, but returns the results themselves. The caller cannot tell a failed
  --- call from a function that returns nil and a string.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.call(node, { "add", 1, 2 })  --> 3
  --- ```
  ---
  --- Errors: `nil, "reason"` with "timeout", "connection refused" and others, or with the error of
  --- the called function. See [errors](../errors.md).
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@async
  ---@overload fun(ip: string, port: integer, call: string|any[], timeout?: number): any
  ---@param node splay.Node|string node, or an address followed by a port
  ---@param call string|any[] name, or an array of the name and the arguments
  ---@param timeout number? seconds, default `settings.default_timeout`
  ---@return any ... results of the function, or nil and the reason
  M.call = core.call

  --- Measures the round-trip time to another node.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.ping(node)  --> such as 0.0002
  --- ```
  ---
  --- Errors: `nil, "reason"` with "timeout", "connection refused" and others.
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@async
  ---@overload fun(ip: string, port: integer, timeout?: number): number?, string?
  ---@param node splay.Node|string node, or an address followed by a port
  ---@param timeout number? seconds, default `settings.default_timeout`
  ---@return number? seconds nil if the node does not answer
  ---@return string? reason
  M.ping = ping

  --- Serves the calls of other nodes until `stop_server`. The calls run in threads of their own.
  ---
  --- `rpc.server(20101)  --> true`
  --- `rpc.server(20101)  --> nil, "address already in use"`
  ---
  --- Errors: `nil, "reason"` with "address already in use" and others of the network.
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@param port integer|string|splay.Node port, or a node with this port
  ---@param max integer? highest number of connections at the same time, default no limit (TCP only)
  ---@param backlog integer? number of connections that can wait to be accepted (TCP only)
  ---@return true? ok nil if the port cannot be bound
  ---@return string? reason
  M.server = core.server

  --- Stops a server. The function ignores a port without a server.
  ---
  --- `rpc.server(20102)`
  --- `rpc.stop_server(20102)`
  ---
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@param port integer|string|splay.Node port, or a node with this port
  M.stop_server = core.stop_server

  --- Makes a call like `acall`, but returns the results themselves and raises an error if the call
  --- fails.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.ecall(node, { "add", 1, 2 })  --> 3
  --- rpc.ecall(node, { "error", "no" })  --> error no
  --- ```
  ---
  --- Errors: raises the reason that `acall` returns.
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@async
  ---@overload fun(ip: string, port: integer, call: string|any[], timeout?: number): any
  ---@param node splay.Node|string node, or an address followed by a port
  ---@param call string|any[] name, or an array of the name and the arguments
  ---@param timeout number? seconds, default `settings.default_timeout`
  ---@return any ... the results
  function M.ecall(...)
    return results(2, try(...))
  end

  --- Creates an object whose methods call functions of another node. The methods return the results
  --- or raise an error. The program can set the field `timeout`, in seconds.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.proxy(node):add(1, 2)  --> 3
  --- ```
  ---
  --- Errors: none. The methods of the object raise the errors of `ecall`.
  --- Manual: 'splay.rpc, splay.urpc and splay.rpcq'
  ---@param node splay.Node|string node, or an address followed by a port
  ---@param port? integer
  ---@return table proxy
  function M.proxy(node, port)
    local ip = node
    if is_node(node) then ip, port = node.ip, node.port end
    local proxy = { ip = ip, port = port, timeout = nil }
    function proxy.ping(self, timeout)
      return ping(self.ip, self.port, timeout or self.timeout)
    end
    return setmetatable(proxy, {
      __index = function(_, name)
        if name == "timeout" then return nil end
        return function(self, ...)
          return results(2, try(self.ip, self.port, { name, ... }, self.timeout))
        end
      end,
    })
  end

  -- The module creates its log object at the first use.
  setmetatable(M, {
    __index = function(t, key)
      if key ~= "l_o" then return nil end
      local l_o = require("splay.log").new(3, "[splay." .. mode .. "]")
      rawset(t, key, l_o)
      return l_o
    end,
  })
  return M, core
end
