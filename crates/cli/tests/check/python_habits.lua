-- One example of each mistake that runs without an error. ../help/hints/silent.txt has many more.
require "splay.base"
local names, voted, state = { "ann", "bob" }, { ann = true }, { term = 1 }

local function vote(name)
  winner = name
  events.wait(1)
end

events.run(function()
  if #names then print(state.term) end
  if names == {} then print(names[0], #voted) end
  print(voted[1], state.trem)
  for i = #names, 1 do events.thread(vote, names[i]) end
  names = table.sort(names)
  finish()
end)

local winner
function finish() print(winner) end
