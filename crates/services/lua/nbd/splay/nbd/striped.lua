--- Stores disks in extents of equal size. This file is part of `splay.nbd`.
local parallel = require "splay.parallel"

local floor, min, concat = math.floor, math.min, table.concat

local M = {}

--- See `nbd.striped`.
---@param size integer size in bytes
---@param extent_size integer size of an extent in bytes
---@param keeper splay.nbd.Keeper
---@return splay.nbd.Plugin
function M.new(size, extent_size, keeper)
  -- Calls `work(extent, first, last, offset)` for the part of each extent, and returns the results.
  local function cut(count, offset, work)
    local pieces, at = {}, 0
    while at < count do
      local from = (offset + at) % extent_size
      local length = min(count - at, extent_size - from)
      pieces[#pieces + 1] = { floor((offset + at) / extent_size), at + 1, at + length, from }
      at = at + length
    end
    if #pieces == 1 then return { work(unpack(pieces[1])) } end
    return parallel.each(pieces, function(piece) return work(unpack(piece)) end)
  end

  local plugin = {}
  function plugin.get_size() return size end

  function plugin.pread(_, count, offset)
    return concat(cut(count, offset, function(extent, first, last, from)
      return keeper.read(extent, last - first + 1, from)
    end))
  end

  function plugin.pwrite(_, data, offset)
    cut(#data, offset, function(extent, first, last, from)
      keeper.write(extent, data:sub(first, last), from)
    end)
  end

  return plugin
end

return M
