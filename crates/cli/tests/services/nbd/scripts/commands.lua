-- Passes its writes through commands, some of which fail.
local stored = {}

local function put(offset, data)
  local command = "test " .. offset // 512 % 7 .. " != 3"
  if offset & 512 == 0 then
    assert(os.execute(command))
  else
    assert(io.popen(command):close())
  end
  stored[offset] = data
end

open, get_size, pread, pwrite = require "sectors"(function(offset) return stored[offset] end, put)
