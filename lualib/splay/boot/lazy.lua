--- Loads modules at their first use. This saves memory where thousands of instances run, because
--- many of them never log or open a socket.

--- Makes a table that stands for a module. It reads and writes the fields of the module.
---
--- `return require "splay.boot.lazy" "splay.log.loggers"`
---@param name string name of the module
---@return table
return function(name)
  local function module(stub)
    local real = require(name)
    setmetatable(stub, { __index = real, __newindex = real })
    return real
  end
  return setmetatable({}, {
    __index = function(stub, key) return module(stub)[key] end,
    __newindex = function(stub, key, value) module(stub)[key] = value end,
  })
end
