--- Encodes and decodes plain Lua data in the extended bencode format that remote calls use. Plain
--- data means numbers, strings, booleans, nil, and tables of these. The format is compatible with
--- BitTorrent's.

local core = require "splay.benc_core"
local own = require("splay.base_core").own
local pcall, ipairs = pcall, ipairs

---@class splay.benc
local M = {}

--- Encodes a value.
---
--- `benc.encode({ 1, "two", { three = 3 } })  --> "li1e3:twod5:threei3eee"`
---
--- Errors: raises an error for functions, threads and most userdata, and for tables that are cyclic
--- or nested more than 128 levels deep.
---@param data any
---@return string bytes
M.encode = core.encode

--- Decodes the value at the start of a string.
---
--- Decoding and re-encoding a value doesn't always reproduce the original bytes, because Lua has
--- only one table type and one number type. An empty dictionary decodes to the same table as an
--- empty list, and integers beyond 2^53 lose precision. If you need a value's exact bytes, for
--- example to compute a torrent's info-hash, slice them out of the string using the length that
--- this function returns.
---
--- `benc.decode("li1e3:twoe")  --> { 1, "two" }, 10`
---
--- Errors: raises errors such as "truncated data"; see [errors](../errors.md).
---@param bytes string
---@return any data
---@return integer length length of the encoded value in bytes; anything after it is ignored
M.decode = core.decode

--- Sends a value as a length-prefixed block (see `splay.llenc`).
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- benc.send(c, { type = "ping" })
--- benc.receive(s)  --> { type = "ping" }
--- ```
---
--- Errors: `nil, "reason"` if the socket fails. Raises the same errors as `encode`.
---@async
---@param socket table
---@param data any
---@return integer|nil sent
---@return string? err
function M.send(socket, data)
  return require("splay.llenc").send(socket, core.encode(data))
end

local function received(ok, value)
  if not ok then return nil, "corrupted" end
  return value
end

--- Receives a length-prefixed block and decodes the value it contains.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- benc.send(c, { 1, 2 })
--- benc.receive(s, 1024)  --> { 1, 2 }
--- ```
---
--- Errors: `nil, "reason"`, where the reason is a socket error, "corrupted" or
--- "Too much data (max: N)".
---@async
---@param socket table
---@param max_length? integer maximum block size to accept, in bytes
---@return any data
---@return string? err a socket error, "corrupted" or "Too much data (max: N)"
function M.receive(socket, max_length)
  local bytes, err = require("splay.llenc").receive(socket, max_length)
  if not bytes then return nil, err end
  return received(pcall(core.decode, bytes))
end

-- The wrapped object already sends and receives blocks.
local function class()
  local wrap, is_wrapped = require("splay.socket.wrapped").class("#BENC", {
    send = function(self, data) return self.super:send(core.encode(data)) end,
    receive = function(self, max_length)
      local bytes, err = self.super:receive(max_length)
      if not bytes then return nil, err end
      return received(pcall(core.decode, bytes))
    end,
    receive_array = function(self, number, max_length)
      local blocks, err, partial = self.super:receive_array(number, max_length)
      local values = {}
      for i, bytes in ipairs(blocks or partial) do
        local ok, value = pcall(core.decode, bytes)
        if not ok then return nil, "corrupted", values end
        values[i] = value
      end
      if not blocks then return nil, err, values end
      return values
    end,
  })
  return { wrap = wrap, is_wrapped = is_wrapped }
end

--- Wraps a socket so that its `send` and `receive` methods work with Lua values.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- benc.wrap(c):send({ 1, 2 })
--- benc.wrap(s):receive()  --> { 1, 2 }
--- ```
---@param socket table a plain socket, or one wrapped by `splay.llenc`
---@return table wrapped the wrapper, or `socket` itself if it is already wrapped
function M.wrap(socket)
  local own = own()
  own.benc = own.benc or class()
  if own.benc.is_wrapped(socket) then return socket end
  return own.benc.wrap(require("splay.llenc").wrap(socket))
end

return M
