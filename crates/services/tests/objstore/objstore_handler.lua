-- Runs the body of a handler on an object, for the tests of `splay.objstore`.
local objstore = require "splay.objstore"

local M = { store = objstore.open() }
local fresh = 0

-- Returns the name of a new object.
function M.new()
  fresh = fresh + 1
  return "object " .. fresh
end

-- Runs the body of a handler on an object and returns its result, output and log.
function M.run(oid, body, input)
  local script = "function handler(input, output) " .. body .. "\nend\ncls.register(handler)"
  return M.store:exec(oid, script, "handler", input)
end

-- Returns only the result of the handler.
function M.ret(oid, body, input) return (M.run(oid, body, input)) end

-- Functions for the bodies: `bl` makes a bufferlist from a string, `say` outputs values.
M.helpers = [[
  local function bl(text) local b = bufferlist.new() b:append(text) return b end
  local function say(...)
    for i = 1, select("#", ...) do
      local v = select(i, ...)
      output:append((i > 1 and "|" or "") .. (type(v) == "userdata" and v:str() or tostring(v)))
    end
  end
]]

-- Returns the output of a body that uses these functions.
function M.told(oid, body, input)
  local _, output = M.run(oid, M.helpers .. body, input)
  return output
end

return M
