--- Connects to NBD servers. This file is part of `splay.nbd`.
---@methods-of splay.nbd

local events = require "splay.events"
local socket = require "splay.socket"
local socket_core = require "splay.socket_core"

local floor, char, byte = math.floor, string.char, string.byte
local setmetatable, ipairs, type = setmetatable, ipairs, type

local is_node = require("splay.base_core").is_node

local M = {}

-- Numbers of the protocol -----------------------------------------------------------------------

local function u16(n) return char(floor(n / 256) % 256, n % 256) end
local function u32(n)
  return char(floor(n / 16777216) % 256, floor(n / 65536) % 256, floor(n / 256) % 256, n % 256)
end
local function u64(n) return u32(floor(n / 4294967296)) .. u32(n % 4294967296) end

local function read16(s, at) return byte(s, at) * 256 + byte(s, at + 1) end
local function read32(s, at) return read16(s, at) * 65536 + read16(s, at + 2) end
local function read64(s, at) return read32(s, at) * 4294967296 + read32(s, at + 4) end

local OPTION, OPTION_REPLY = "IHAVEOPT", "\0\3\232\137\4\85\101\169"
local REQUEST, SIMPLE, CHUNK = 0x25609513, 0x67446698, 0x668e33ef
local EXPORT_NAME, GO, STRUCTURED, SET_META = 1, 7, 8, 10
local READ, WRITE, DISCONNECT, FLUSH, TRIM, ZERO, STATUS = 0, 1, 2, 3, 4, 6, 7
local FUA, NO_HOLE = 1, 2

-- Largest payload that a server accepts if it has not announced another one.
local MAX_PAYLOAD = 32 * 1024 * 1024
-- Largest range of a request without payload: its length has 32 bits.
local MAX_RANGE = 2 * 1024 * 1024 * 1024

local ERRORS = {
  [1] = "EPERM", [5] = "EIO", [12] = "ENOMEM", [22] = "EINVAL", [28] = "ENOSPC",
  [75] = "EOVERFLOW", [95] = "ENOTSUP", [108] = "ESHUTDOWN",
}
local REFUSALS = {
  [1] = "not supported", [2] = "forbidden", [3] = "invalid option", [5] = "TLS required",
  [6] = "unknown export", [7] = "shutting down", [9] = "too big",
}

-- Sends an option and receives its replies: a list of { kind, data }, or nil and a reason.
local function negotiate(sock, option, data)
  local ok, reason = sock:send(OPTION .. u32(option) .. u32(#data) .. data)
  if not ok then return nil, reason end
  local replies = {}
  while true do
    local head, why = sock:receive(20)
    if not head then return nil, why end
    if head:sub(1, 8) ~= OPTION_REPLY or read32(head, 9) ~= option then
      return nil, "not an NBD server"
    end
    local kind, length = read32(head, 13), read32(head, 17)
    local content = ""
    if length > 0 then content, why = sock:receive(length) end
    if not content then return nil, why end
    if kind == 1 then return replies end
    if kind >= 2 ^ 31 then return nil, REFUSALS[kind - 2 ^ 31] or ("refused (%d)"):format(kind) end
    replies[#replies + 1] = { kind = kind, data = content }
  end
end

-- Opens an export of a server that does not know GO. It closes the connection to refuse.
local function open_by_name(sock, name, no_zeroes)
  local ok, reason = sock:send(OPTION .. u32(EXPORT_NAME) .. u32(#name) .. name)
  if not ok then return nil, reason end
  local info, why = sock:receive(no_zeroes and 10 or 134)
  if not info then return nil, why == "closed" and "unknown export" or why end
  return { size = read64(info, 1), flags = read16(info, 9), most = MAX_PAYLOAD }
end

-- Returns the size, the flags and the largest payload of an export, and whether it tells extents.
local function handshake(sock, name)
  local greeting, reason = sock:receive(18)
  if not greeting then return nil, reason end
  if greeting:sub(1, 16) ~= "NBDMAGICIHAVEOPT" then return nil, "not an NBD server" end
  local abilities = read16(greeting, 17) % 4
  local ok
  ok, reason = sock:send(u32(abilities))
  if not ok then return nil, reason end
  local extents, no_zeroes = false, abilities >= 2
  if abilities % 2 == 0 then return open_by_name(sock, name, no_zeroes) end
  if negotiate(sock, STRUCTURED, "") then
    local query = u32(#name) .. name .. u32(1) .. u32(15) .. "base:allocation"
    local contexts = negotiate(sock, SET_META, query)
    extents = contexts ~= nil and #contexts > 0
  end
  local replies
  replies, reason = negotiate(sock, GO, u32(#name) .. name .. u16(0))
  local export
  if not replies then
    if reason ~= REFUSALS[1] then return nil, reason end
    export, reason = open_by_name(sock, name, no_zeroes)
    if not export then return nil, reason end
    export.extents = extents
    return export
  end
  local most = MAX_PAYLOAD
  for _, reply in ipairs(replies) do
    local kind = reply.kind == 3 and read16(reply.data, 1)
    if kind == 0 then
      export = { size = read64(reply.data, 3), flags = read16(reply.data, 11), extents = extents }
    elseif kind == 3 then
      most = math.min(most, read32(reply.data, 11))
    end
  end
  if not export or most == 0 then return nil, "not an NBD server" end
  export.most = most
  return export
end

-- Clients ----------------------------------------------------------------------------------------

local function has(flags, bit) return floor(flags / 2 ^ bit) % 2 == 1 end

--- A client returned by `nbd.connect`. Multiple threads can use it concurrently.
---
--- ```lua
--- local server = nbd.serve(0, nbd.memory(8192))
--- local c = nbd.connect("127.0.0.1", server.port)
--- ```
---@class splay.nbd.Client
---@field size integer size of the disk in bytes
---@field readonly boolean
---@field flags integer NBD transmission flags
local Client = {}
Client.__index = Client

-- Receives one chunk or simple reply. Returns false and a reason if the connection fails.
local function take_reply(c)
  local sock = c.sock
  local magic, reason = sock:receive(4)
  if not magic then return false, reason end
  if read32(magic, 1) == SIMPLE then
    local head = sock:receive(12)
    if not head then return false, "closed" end
    local pending = c.pending[read64(head, 5)]
    if not pending then return false, "not an NBD server" end
    local code = read32(head, 1)
    if code ~= 0 then
      pending.errno = ERRORS[code] or "EIO"
    elseif pending.kind == READ then
      local data = sock:receive(pending.length)
      if not data then return false, "closed" end
      pending.parts[1] = { offset = pending.offset, data = data }
    end
    pending.over = true
    return true
  end
  if read32(magic, 1) ~= CHUNK then return false, "not an NBD server" end
  local head = sock:receive(16)
  if not head then return false, "closed" end
  local flags, kind, length = read16(head, 1), read16(head, 3), read32(head, 13)
  local pending = c.pending[read64(head, 5)]
  if not pending then return false, "not an NBD server" end
  local content = length == 0 and "" or sock:receive(length)
  if not content then return false, "closed" end
  if kind == 1 then
    pending.parts[#pending.parts + 1] = { offset = read64(content, 1), data = content:sub(9) }
  elseif kind == 2 then
    local count = read32(content, 9)
    if count > pending.length then return false, "not an NBD server" end
    pending.parts[#pending.parts + 1] = { offset = read64(content, 1), data = ("\0"):rep(count) }
  elseif kind == 5 then
    for at = 5, length - 7, 8 do
      local status = read32(content, at + 4)
      pending.extents[#pending.extents + 1] =
        { length = read32(content, at), hole = has(status, 0), zero = has(status, 1) }
    end
  elseif kind >= 0x8000 then
    pending.errno = ERRORS[read32(content, 1)] or "EIO"
  end
  pending.over = flags % 2 == 1
  return true
end

-- One waiting thread receives the replies for all of them.
local function await(c, pending)
  while not pending.over do
    if c.failed then return nil, c.failed end
    if c.taking then
      events.wait(c.arrived)
    else
      c.taking = true
      local ok, reason = take_reply(c)
      c.taking = false
      if not ok then c.failed = reason end
      events.fire(c.arrived)
    end
  end
  if pending.errno then return nil, pending.errno end
  return pending
end

local function send(c, kind, flags, offset, length, payload)
  local cookie = c.cookie
  c.cookie = cookie + 1
  c.sending:lock()
  local head = u32(REQUEST) .. u16(flags) .. u16(kind) .. u64(cookie) .. u64(offset)
  local ok, reason = c.sock:send(head .. u32(length) .. (payload or ""))
  c.sending:unlock()
  if not ok then return nil, reason end
  return cookie
end

local function request(c, kind, flags, offset, length, payload)
  if c.failed then return nil, c.failed end
  local pending = { kind = kind, offset = offset, length = length, parts = {}, extents = {} }
  c.pending[c.cookie] = pending
  local cookie, reason = send(c, kind, flags, offset, length, payload)
  if not cookie then
    c.failed = c.failed or reason
    return nil, reason
  end
  local reply, why = await(c, pending)
  c.pending[cookie] = nil
  return reply, why
end

-- Executes a request in parts of at most `most` bytes. `data` is the payload of a write.
local function request_parts(c, kind, flags, offset, count, most, data)
  local done = 0
  repeat
    local length = math.min(count - done, most)
    local payload = data and (length == #data and data or data:sub(done + 1, done + length))
    local reply, reason = request(c, kind, flags, offset + done, length, payload)
    if not reply then return nil, reason end
    done = done + length
  until done >= count
  return true
end

-- Joins the chunks of a read, which may come in any order. Returns nil if they leave gaps.
local function join(reply)
  local parts, data, at = reply.parts, {}, reply.offset
  table.sort(parts, function(x, y) return x.offset < y.offset end)
  for i, part in ipairs(parts) do
    if part.offset ~= at then return nil end
    data[i], at = part.data, at + #part.data
  end
  return at == reply.offset + reply.length and table.concat(data) or nil
end

--- Reads from the disk.
---
--- ```lua
--- c:pread(2, 100)  --> "\0\0"
--- server:close()
--- c:pread(2, 100)  --> nil, "closed"
--- ```
---
--- Errors: `nil, "reason"`, where the reason is an error name from the server (such as "EINVAL"),
--- "EIO" if the reply is incomplete, or a connection error.
---@async
---@param count integer number of bytes
---@param offset integer
---@return string? data nil if the request fails
---@return string? reason
function Client:pread(count, offset)
  local parts, done = {}, 0
  repeat
    local length = math.min(count - done, self.max_payload)
    local reply, reason = request(self, READ, 0, offset + done, length)
    if not reply then return nil, reason end
    local part = join(reply)
    if not part then return nil, "EIO" end
    parts[#parts + 1], done = part, done + length
  until done >= count
  return parts[2] and table.concat(parts) or parts[1]
end

--- Writes to the disk.
---
--- `c:pwrite("hello", 512, true)  --> true`
--- `c:pwrite("hello", 8190)  --> nil, "ENOSPC"`
---
--- Errors: `nil, "ENOSPC"` if the write extends past the end of the disk, `nil, "EPERM"` if the
--- disk is read-only, or any error that `pread` can return.
---@async
---@param data string
---@param offset integer
---@param fua boolean? if true, the server replies only once the data is durable
---@return true? done nil if the request fails
---@return string? reason
function Client:pwrite(data, offset, fua)
  return request_parts(self, WRITE, fua and FUA or 0, offset, #data, self.max_payload, data)
end

--- Makes all written data durable.
---
--- `c:flush()  --> true`
---
--- Errors: same as `pread`.
---@async
---@return true? done nil if the request fails
---@return string? reason
function Client:flush() return request_parts(self, FLUSH, 0, 0, 0, 0) end

--- Discards a range, so that the server can free its space.
---
--- `c:pwrite("hello", 0)`
--- `c:trim(4096, 0)  --> true`
--- `c:pread(5, 0)  --> "\0\0\0\0\0"`
---
--- Errors: `nil, "EPERM"` if the disk is read-only, or any error that `pread` can return.
---@async
---@param count integer number of bytes
---@param offset integer
---@return true? done nil if the request fails
---@return string? reason
function Client:trim(count, offset)
  return request_parts(self, TRIM, 0, offset, count, MAX_RANGE)
end

--- Fills a range with zeroes.
---
--- `c:pwrite("hello", 0)`
--- `c:zero(4, 1)  --> true`
--- `c:pread(5, 0)  --> "h\0\0\0\0"`
---
--- Errors: same as `pwrite`.
---@async
---@param count integer number of bytes
---@param offset integer
---@param no_hole boolean? if true, keep space allocated for the range
---@return true? done nil if the request fails
---@return string? reason
function Client:zero(count, offset, no_hole)
  return request_parts(self, ZERO, no_hole and NO_HOLE or 0, offset, count, MAX_RANGE)
end

--- Returns a list of extents showing which parts of a range are allocated. The list may not cover
--- the whole range; if it stops short, call again from where it ends.
---
--- ```lua
--- c:pwrite("hello", 4096)
--- c:extents(8192, 0)[1]  --> { length = 4096, hole = true, zero = true }
--- c:extents(8192, 0)[2]  --> { length = 4096, hole = false, zero = false }
--- ```
---
--- Errors: `nil, "not supported"` if the server cannot report extents, or any error that `pread`
--- can return.
---@async
---@param count integer number of bytes
---@param offset integer
---@return { length: integer, hole: boolean, zero: boolean }[]? extents nil if the request fails
---@return string? reason
function Client:extents(count, offset)
  if not self.knows_extents then return nil, "not supported" end
  local reply, reason = request(self, STATUS, 0, offset, math.min(count, MAX_RANGE))
  if not reply then return nil, reason end
  return reply.extents
end

--- Sends a disconnect request to the server and closes the connection.
---
--- `c:close()`
--- `c:flush()  --> nil, "closed"`
---@async
function Client:close()
  if self.failed then return end
  send(self, DISCONNECT, 0, 0, 0)
  self.failed = "closed"
  self.sock:close()
  events.fire(self.arrived)
end

--- See `nbd.connect`.
---@async
---@param host string|table
---@param port integer|string|nil
---@param name string?
---@return splay.nbd.Client? client nil if the connection fails
---@return string? reason
function M.connect(host, port, name)
  local sock, reason
  if is_node(host) then
    name, host, port = port, host.ip, host.port
  elseif host:find("/", 1, true) then
    name = port
    sock, reason = socket_core.unix_connect((host:gsub("^unix:", "")))
  end
  if not sock and not reason then
    sock, reason = socket.connect(host, port)
    if sock then sock:setoption("tcp-nodelay", true) end
  end
  if not sock then return nil, reason end
  local export, why = handshake(sock, name or "")
  if not export then
    sock:close()
    return nil, why
  end
  return setmetatable({
    sock = sock, size = export.size, flags = export.flags, readonly = has(export.flags, 1),
    knows_extents = export.extents, max_payload = export.most,
    pending = {}, cookie = 1, arrived = {}, sending = events.lock(),
  }, Client)
end

return M
