-- Generates its contents with coroutines, floats, random numbers, utf8 and bit32.
local function describe(offset)
  math.randomseed(offset % 1000)
  for bit = 1, 16 do
    coroutine.yield(offset / bit .. utf8.char(math.random(0x7ff)) .. bit32.lrotate(offset, bit))
  end
  coroutine.yield(select(2, pcall(string.rep, "x", 0.5)))
end

local function get(offset)
  local text = ""
  for piece in coroutine.wrap(describe), offset do text = text .. piece end
  return text:rep(8):sub(1, 512)
end

open, get_size, pread, pwrite = require "sectors"(get, function() end)
