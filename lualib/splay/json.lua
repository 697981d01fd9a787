--- Sends and receives JSON over a stream, one value per line.

local cjson = require "cjson"
local encode = require("splay.cjson_core").exact(cjson.encode)

---@class splay.json
local M = {}

--- Encodes a value as a single line of JSON. Unlike `cjson`, it writes integers exactly.
---
--- `json.encode({ 1, 2 })  --> "[1,2]"`
---
--- Errors: raises "Cannot serialise ..." if JSON can't represent the value.
---@param data any
---@return string text
M.encode = encode

--- Decodes a JSON string. JSON null becomes `cjson.null`.
---
--- `json.decode('{"a":1}')  --> { a = 1 }`
---
--- Errors: raises "Expected ... but found ... at character N" if the text isn't valid JSON.
---@param text string
---@return any data
M.decode = cjson.decode

--- Sends a value as one line of JSON.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- json.send(c, { type = "ping" })
--- json.receive(s)  --> { type = "ping" }
--- ```
---
--- Errors: `nil, "reason"` if the socket fails. Raises the same errors as `encode`.
---@async
---@param socket table any object with a `send` method
---@param data any
---@return integer|nil sent
---@return string? err
function M.send(socket, data)
  return socket:send(encode(data) .. "\n")
end

--- Receives a line and decodes it.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- json.send(c, { 1, 2 })
--- json.receive(s)  --> { 1, 2 }
--- ```
---
--- Errors: `nil, "reason"`, where the reason is a socket error or "corrupted".
---@async
---@param socket table any object with a `receive` method
---@return any data
---@return string? err a socket error, or "corrupted"
function M.receive(socket)
  local line, err = socket:receive("*l")
  if not line then return nil, err end
  local ok, value = pcall(cjson.decode, line)
  if not ok then return nil, "corrupted" end
  return value
end

local wrap = require("splay.socket.wrapped").class("#JSON", {
  send = function(self, data) return M.send(self.super, data) end,
  receive = function(self) return M.receive(self.super) end,
})

--- Wraps a socket so that its `send` and `receive` methods work with Lua values. All other methods
--- are forwarded to the underlying socket, which is available in the `super` field.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- json.wrap(c):send({ 1, 2 })
--- json.wrap(s):receive()  --> { 1, 2 }
--- ```
---@param socket table
---@return table wrapped the wrapper, or `socket` itself if it is already wrapped
function M.wrap(socket)
  return wrap(socket)
end

return M
