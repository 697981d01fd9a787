--- Runs Lua scripts next to an object, with the interface of cls-lua-client over `rados`.
---
--- ```lua
--- local cluster = require("rados").create()
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("data")
--- local script = "function hello(input, output) output:append('hello ' .. input:str()) end "
---   .. "cls.register(hello)"
--- clslua.exec(ioctx, "greeter", script, "hello", "you")  --> 0, "hello you", {}
--- ```
---
--- Since: 0.1
local objstore = require "splay.objstore"

local M = {}

--- Runs a handler of a script on an object.
---
--- ```lua
--- local cluster = require("rados").create()
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("things")
--- clslua.exec(ioctx, "o", "cls.create(true)", "", "")  --> 0, "", {}
--- clslua.exec(ioctx, "o", "cls.create(true)", "", "")  --> nil, "Input/output error", -5, ...
--- ```
---
--- Errors: `nil, "reason", number, log` with the negative result of the handler; `nil, "reason"` if
--- the store does not answer. Raises an error if an argument is no string.
---@param ioctx rados.Ioctx
---@param oid string
---@param script string
---@param handler string
---@param input string
---@return integer? ret 0 or the result of the handler; nil after an error
---@return string output or the reason of an error
---@return string[]|integer|nil log the lines that the handler logged, in order; or the number of an
--- error
---@return string[]? log after an error
function M.exec(ioctx, oid, script, handler, input)
  for at, value in ipairs { oid or false, script or false, handler or false, input or false } do
    if type(value) ~= "string" then
      local text = "bad argument #%d to 'exec' (string expected, got %s)"
      error(text:format(at + 1, value and type(value) or "nil"), 2)
    end
  end
  local request = objstore.encode_bufferlist(script, handler, input)
  return ioctx:exec(oid, "lua", "eval_bufferlist", request, #request)
end

return M
