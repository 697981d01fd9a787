-- Writes the alphabet in pieces, and only syncs the first. After a restart, it reports how much of
-- the file is left.
require "splay.base"
local file = assert(io.open("log", "a+"))
local left = #file:read "*a"
if left > 0 and left < 26 then require("splay.check").unreachable("intact", left) end

events.run(function()
  events.sleep(0.5)
  file:write "abc"
  file:sync()
  for piece in ("defghijklmnopqrstuvwxyz"):gmatch "..?.?" do
    file:write(piece)
    if arg[1] == "flush" then file:flush() end
  end
  events.sleep(9)
  file:close()
end)
