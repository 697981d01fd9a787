-- Turns two functions on whole sectors into the callbacks of a 1 PiB disk.
local EMPTY = ("\0"):rep(512)

return function(get, put)
  local function read_sectors(count, offset)
    local parts = {}
    for sector = offset >> 9, (offset + count - 1) >> 9 do
      parts[#parts + 1] = get(sector << 9) or EMPTY
    end
    return table.concat(parts), offset & 511
  end

  local function pread(_, count, offset)
    local data, skipped = read_sectors(count, offset)
    return data:sub(skipped + 1, skipped + count)
  end

  local function pwrite(_, new, offset)
    local old, skipped = read_sectors(#new, offset)
    local data = old:sub(1, skipped) .. new .. old:sub(skipped + #new + 1)
    for at = 0, #data - 1, 512 do put(offset - skipped + at, data:sub(at + 1, at + 512)) end
  end

  return function() return {} end, function() return 1 << 50 end, pread, pwrite
end
