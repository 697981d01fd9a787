-- Executes the global OPERATIONS as writer.c does, and waits to be killed. After its restart it
-- prints the size and a hash of each file.
require "splay.base"

local function describe(text)
  local hash = 0
  for i = 1, #text do hash = (hash * 31 + text:byte(i)) % 1000003 end
  return #text .. " " .. hash
end

local files, file = {}, nil
local operations = {
  open = function(mode, number)
    file = assert(io.open("file" .. number, mode))
    files[number] = file
  end,
  setvbuf = function(mode, size) file:setvbuf(mode, size) end,
  write = function(letter, length, newline)
    file:write((letter:rep(newline) .. "\n" .. letter:rep(length)):sub(1, length))
  end,
  seek = function(whence, offset) file:seek(whence, offset) end,
  read = function(_, length) file:read(length) end,
  flush = function() file:flush() end,
  close = function() file:close() end,
}

events.run(function()
  if job.position > 1 then return end
  if io.open("file0") then
    for number = 0, FILES - 1 do
      local written = assert(io.open("file" .. number))
      print(describe(written:read("*a")))
      written:close()
    end
    return
  end
  for name, word, first, second in OPERATIONS:gmatch("(%S+) (%S+) (%d+) (%d+)") do
    operations[name](word, tonumber(first), tonumber(second))
  end
  events.sleep(600)
end)
