--- Runs Lua scripts inside the object store, using the cls-lua-client API on top of `rados`.
---
--- ```lua
--- local cluster = require("rados").create()
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("data")
--- local script = "function hello(input, output) output:append('hello ' .. input:str()) end "
---   .. "cls.register(hello)"
--- clslua.exec(ioctx, "greeter", script, "hello", "you")  --> 0, "hello you", {}
--- ```
local objstore = require "splay.objstore"

local M = {}

--- Runs one of a script's handlers on an object.
---
--- ```lua
--- local cluster = require("rados").create()
--- cluster:connect()
--- local ioctx = cluster:open_ioctx("things")
--- clslua.exec(ioctx, "o", "cls.create(true)", "", "")  --> 0, "", {}
--- clslua.exec(ioctx, "o", "cls.create(true)", "", "")  --> nil, "Input/output error", -5, ...
--- ```
---
--- Errors: `nil, "reason", number, log`, where `number` is the handler's negative return value, or
--- `nil, "reason"` if the store does not respond. Raises an error if any argument after `ioctx` is
--- not a string.
---@param ioctx rados.Ioctx
---@param oid string
---@param script string
---@param handler string
---@param input string
---@return integer? ret 0 or the handler's return value; nil on error
---@return string output the handler's output, or the error message on failure
---@return string[]|integer|nil log the lines logged by the handler, in order, or the error code on
--- failure
---@return string[]? log the logged lines, on failure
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
