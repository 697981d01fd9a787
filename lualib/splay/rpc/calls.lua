--- Implements the common part of splay.rpc, splay.urpc and splay.rpcq over their native modules.
---@functions-of splay.rpc splay.urpc splay.rpcq

local error, setmetatable = error, setmetatable

local is_node = require("splay.base_core").is_node

---@class splay.rpc.settings
---@field max? integer maximum number of concurrent calls, or nil for no limit
---@field default_timeout number timeout in seconds for calls that don't specify one; default 60 (40
--- for urpc)

-- Turns the result of `try` into that of ecall. An error has the position of the caller.
local function results(level, ok, ...)
  if not ok then error((...), level) end
  return ...
end

--- Builds a module over a native one.
---
--- `local M, core = require "splay.rpc.calls" ("rpc", { default_timeout = 60 })`
---@param mode "rpc"|"urpc"|"rpcq"
---@param settings splay.rpc.settings
---@return table module
---@return table core the native module
return function(mode, settings)
  local core = require("splay." .. mode .. "_core")
  core.settings(settings)
  local try, ping = core.try, core.ping

  local M = {
    --- The name of this RPC transport: "rpc", "urpc" or "rpcq".
    ---
    --- `type(rpc.mode)  --> "string"`
    ---@type "rpc"|"urpc"|"rpcq"
    mode = mode,
    --- The module's settings, which are read on every call. `max` limits the number of concurrent
    --- calls, and `default_timeout` is the default timeout in seconds.
    ---
    --- `rpc.settings.default_timeout = 30`
    --- `rpc.settings.max = 100`
    ---@type splay.rpc.settings
    settings = settings,
  }

  --- Calls a function or reads a variable on another node. The name is a path of identifiers and
  --- keys, such as `"ring.next"` or `"t[1]"`, and is never executed as code. You can pass an
  --- address and a port in place of the node.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.acall(node, { "add", 1, 2 })  --> true, { 3 }
  --- rpc.acall(node, { "gone", 1 })    --> false, "calling a variable with parameters: gone"
  --- ```
  ---
  --- Errors: `false, "reason"`, where the reason is "timeout", "connection refused" or similar, or
  --- the error raised by the remote function. See [errors](../errors.md).
  ---@async
  ---@overload fun(ip: string, port: integer, call: any, timeout?: number): boolean, any
  ---@param node splay.Node|string a node, or an address followed by a port
  ---@param call string|any[] a name, or an array containing the name followed by the arguments
  ---@param timeout number? timeout in seconds; defaults to `settings.default_timeout`
  ---@return boolean ok whether the call succeeded
  ---@return any[]|string results an array of results, or the reason for the failure
  M.acall = core.acall

  M.a_call = M.acall

  --- Makes a call like `acall`, but returns the results directly. This means you can't distinguish
  --- a failed call from a function that returned nil and a string.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.call(node, { "add", 1, 2 })  --> 3
  --- ```
  ---
  --- Errors: `nil, "reason"`, where the reason is "timeout", "connection refused" or similar, or
  --- the error raised by the remote function. See [errors](../errors.md).
  ---@async
  ---@overload fun(ip: string, port: integer, call: string|any[], timeout?: number): any
  ---@param node splay.Node|string a node, or an address followed by a port
  ---@param call string|any[] a name, or an array containing the name followed by the arguments
  ---@param timeout number? timeout in seconds; defaults to `settings.default_timeout`
  ---@return any ... the function's results, or nil and the reason for the failure
  M.call = core.call

  --- Measures the round-trip time to another node.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.ping(node)  --> e.g. 0.0002
  --- ```
  ---
  --- Errors: `nil, "reason"`, where the reason is "timeout", "connection refused" or similar.
  ---@async
  ---@overload fun(ip: string, port: integer, timeout?: number): number?, string?
  ---@param node splay.Node|string a node, or an address followed by a port
  ---@param timeout number? timeout in seconds; defaults to `settings.default_timeout`
  ---@return number? seconds nil if the node doesn't respond
  ---@return string? reason
  M.ping = ping

  --- Starts a server that handles calls from other nodes until you call `stop_server`. Each call
  --- runs in its own thread.
  ---
  --- `rpc.server(20101)  --> true`
  --- `rpc.server(20101)  --> nil, "address already in use"`
  ---
  --- Errors: `nil, "reason"`, where the reason is "address already in use" or another network
  --- error.
  ---@param port integer|string|splay.Node a port, or a node whose port is used
  ---@param max integer? maximum number of concurrent connections; unlimited by default (TCP only)
  ---@param backlog integer? maximum number of connections waiting to be accepted (TCP only)
  ---@return true? ok nil if the port cannot be bound
  ---@return string? reason
  M.server = core.server

  --- Stops a server. Does nothing if no server is running on that port.
  ---
  --- `rpc.server(20102)`
  --- `rpc.stop_server(20102)`
  ---@param port integer|string|splay.Node a port, or a node whose port is used
  M.stop_server = core.stop_server

  --- Makes a call like `acall`, but returns the results directly and raises an error if the call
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
  --- Errors: raises an error with the reason that `acall` would return.
  ---@async
  ---@overload fun(ip: string, port: integer, call: string|any[], timeout?: number): any
  ---@param node splay.Node|string a node, or an address followed by a port
  ---@param call string|any[] a name, or an array containing the name followed by the arguments
  ---@param timeout number? timeout in seconds; defaults to `settings.default_timeout`
  ---@return any ... the function's results
  function M.ecall(...)
    return results(2, try(...))
  end

  --- Creates a proxy object whose methods call functions on another node. Each method returns the
  --- remote function's results or raises an error. To change the timeout, set the proxy's `timeout`
  --- field, in seconds.
  ---
  --- ```lua
  --- function add(a, b) return a + b end
  --- rpc.server(20100)
  --- local node = { ip = "127.0.0.1", port = 20100 }
  --- rpc.proxy(node):add(1, 2)  --> 3
  --- ```
  ---
  --- Errors: none. The proxy's methods raise the same errors as `ecall`.
  ---@param node splay.Node|string a node, or an address followed by a port
  ---@param port? integer needed only if `node` is an address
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
