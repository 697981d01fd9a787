-- Stores 64-bit words, scrambled by multiplications that wrap around.
local unpack = table.unpack or unpack
local LAYOUT, stored = "<" .. ("i8"):rep(64), {}

local function get(offset) return stored[offset] and LAYOUT:pack(unpack(stored[offset])) end

local function put(offset, data)
  local words = { LAYOUT:unpack(data) }
  for i = 1, 64 do words[i] = words[i] * 0x100000001b3 ~ offset // i end
  stored[offset] = words
end

open, get_size, pread, pwrite = require "sectors"(get, put)
