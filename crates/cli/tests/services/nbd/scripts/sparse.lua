-- Has zero bytes in its patterns, and large offsets in its keys.
local stored = {}

local function get(offset)
  local data = stored["at " .. offset]
  return data and (offset .. data:gsub("[^\0-\31a-z]", "\0") .. ("\0"):rep(512)):sub(1, 512)
end

local function put(offset, data)
  local is_empty = data:match "^\0*$"
  stored[("at %s"):format(offset)] = not is_empty and string.gsub(data, "%\0+", ".") or nil
end

open, get_size, pread, pwrite = require "sectors"(get, put)
