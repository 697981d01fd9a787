-- One example of each mistake that runs without an error. ../mistakes/silent.txt has many more.
require "splay.base"
local names, voted, state = { "ann", "bob" }, { ann = true }, { term = 1 }
local count = 0

local function vote(name)
  local count = count + 1
  started = misc.time()
  events.wait(1)
  print(name, count, started)
end

events.run(function()
  if #names then print(state) end
  if names == {} then print(names[0], #voted) end
  print(voted[1], state.trem)
  for name in ipairs(names) do vote(name, 1) end
  names = table.sort(names)
  finish()
  cuont = 0
end)

function finish() end
