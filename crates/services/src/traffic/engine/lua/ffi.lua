-- Connects LuaJIT's `ffi` to `S`, for scripts that run outside the sandbox.
--
-- In ljsyscall, every buffer and structure is C data. Ours are Lua tables, because sandboxed hooks
-- use them too. This file converts in both directions: `ffi` accepts our tables, and the system
-- calls accept C data.
local S, native, buffer = ...

---@type table<string, any>
local ffi = require "ffi"
local cast, copy, fill, sizeof, to_string = ffi.cast, ffi.copy, ffi.fill, ffi.sizeof, ffi.string

--- Returns a pointer if the value is the message's buffer, and the value itself otherwise.
local function writable(value)
  if rawequal(value, buffer) then return cast("void *", native.buffer_address()) end
  return value
end

--- Like `writable`, but also accepts a control message's data.
local function readable(value)
  return type(value) == "table" and rawget(value, "bytes") or writable(value)
end

ffi.cast = function(ctype, value) return cast(ctype, readable(value)) end
ffi.copy = function(to, from, ...) return copy(writable(to), readable(from), ...) end
ffi.fill = function(to, ...) return fill(writable(to), ...) end
ffi.string = function(from, ...) return to_string(readable(from), ...) end

local SOCK_FPROG_BYTES = sizeof "struct { unsigned short len; void *filter; }"

ffi.sizeof = function(value, ...)
  local meta = type(value) == "table" and getmetatable(value)
  if not (meta and meta.__bytes) then return sizeof(value, ...) end
  return meta.__is_program and SOCK_FPROG_BYTES or #meta.__bytes(value)
end

for _, name in ipairs { "write", "send", "sendto" } do
  local send = S[name]
  S[name] = function(fd, data, count, ...)
    if type(data) == "cdata" then data = to_string(data, count or sizeof(data)) end
    return send(fd, data, count, ...)
  end
end

for _, name in ipairs { "read", "recv", "recvfrom" } do
  local receive = S[name]
  S[name] = function(fd, into, count, ...)
    if type(into) ~= "cdata" then return receive(fd, into, count, ...) end
    count = count or sizeof(into)
    local received, detail = receive(fd, buffer, count, ...)
    -- With MSG_TRUNC, the result can exceed the number of bytes that were stored.
    if received then copy(into, writable(buffer), math.min(received, count, (native.message()))) end
    return received, detail
  end
end

local setsockopt, getsockopt = S.setsockopt, S.getsockopt

function S.setsockopt(fd, level, option, value, length)
  if type(value) == "cdata" then value = to_string(value, length or sizeof(value)) end
  return setsockopt(fd, level, option, value, length)
end

function S.getsockopt(fd, level, option, into, length)
  if type(into) ~= "cdata" then return getsockopt(fd, level, option, into) end
  local bytes, err = getsockopt(fd, level, option, length or sizeof(into))
  if not bytes then return nil, err end
  copy(into, bytes, #bytes)
  return into[0]
end
