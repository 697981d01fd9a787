-- Node 1 gossips a long state to each node in turn. They wrongly keep the larger count of a fruit.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"

local stock, turn = { pears = 9 }, 0
function messages.on.gossip(_, _, other)
  for fruit, count in pairs(other) do
    if count > (stock[fruit] or 0) then stock[fruit] = count end
  end
end

check.expose(function() return stock end)
local function is_equal(nodes) return nodes[#nodes].state.pears == nodes[1].state.pears end
check.converges("all have one stock", 3, arg[1] == "condition" and is_equal or nil)
events.run(function()
  if job.position > 1 then return end
  local history = {}
  for day = 1, 30 do history[day] = "day " .. day end
  messages.every(0.1, function()
    turn = turn % #job.nodes + 1
    if turn > 1 and arg[1] ~= "silent" then
      messages.send(job.nodes[turn], "gossip", history, stock)
    end
  end)
  events.sleep(1)
  stock.pears = 4
end)
