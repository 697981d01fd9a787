--- Encodes and decodes plain Lua data in an extended bencode, as remote calls do. Plain data are
--- numbers, strings, booleans, nil and tables of them. The format is compatible with BitTorrent.
---
--- Since: 0.1
--- Manual: 'splay.benc'

local core = require "splay.benc_core"
local own = require("splay.base_core").own
local pcall, ipairs = pcall, ipairs

---@class splay.benc
local M = {}

--- Encodes a value.
---
--- `benc.encode({ 1, "two", { three = 3 } })  --> "li1e3:twod5:threei3eee"`
---
--- Errors: raises an error for functions, userdata and threads. It also raises one for tables that
--- contain themselves or are nested deeper than 128 levels.
--- Manual: 'splay.benc'
---@param data any
---@return string bytes
M.encode = core.encode

--- Decodes the value at the beginning of a string.
---
--- Lua has one kind of table and of number. So an empty dictionary becomes the same table as an
--- empty list, and integers beyond 2^53 lose digits: encoded again, they differ. To keep the bytes
--- of a value, for example for the info-hash of a torrent, cut them out of the string with the
--- length that this function returns.
---
--- `benc.decode("li1e3:twoe")  --> { 1, "two" }, 10`
---
--- Errors: raises "truncated data" and others; see [errors](../errors.md).
--- Manual: 'splay.benc'
---@param bytes string
---@return any data
---@return integer length length of the encoded value in bytes; the function ignores the bytes after
--- it
M.decode = core.decode

--- Sends a value as a block (see `splay.llenc`).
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
--- Errors: `nil, "reason"` of the socket. Raises the errors of `encode`.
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

--- Receives a value that was sent as a block.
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
--- Errors: `nil, "reason"` with the reason of the socket, "corrupted" or "Too much data (max: N)".
---@async
---@param socket table
---@param max_length? integer longest block to accept, in bytes
---@return any data
---@return string? err the socket's reason, "corrupted" or "Too much data (max: N)"
function M.receive(socket, max_length)
  local bytes, err = require("splay.llenc").receive(socket, max_length)
  if not bytes then return nil, err end
  return received(pcall(core.decode, bytes))
end

-- The wrapped object already sends and receives blocks.
local function class()
  local wrap, is_wrapped = require("splay.wrapped").class("#BENC", {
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

--- Wraps a socket, so that its `send` and `receive` take and return values.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 0))
--- local _, port = server:getsockname()
--- local c = socket.connect("127.0.0.1", port)
--- local s = server:accept()
--- benc.wrap(c):send({ 1, 2 })
--- benc.wrap(s):receive()  --> { 1, 2 }
--- ```
---
--- Manual: 'splay.benc'
---@param socket table a socket, or a socket wrapped by `splay.llenc`
---@return table wrapped the argument itself if it is wrapped already
function M.wrap(socket)
  local own = own()
  own.benc = own.benc or class()
  if own.benc.is_wrapped(socket) then return socket end
  return own.benc.wrap(require("splay.llenc").wrap(socket))
end

return M
