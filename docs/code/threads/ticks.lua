-- Two threads that take turns: while one sleeps, the other runs.
require "splay.base"

local function tick(name, period)
  for i = 1, 3 do
    events.sleep(period)
    print(name, i)
  end
end

events.run(function()
  events.thread(function() tick("slow", 0.25) end)
  events.thread(function() tick("fast", 0.1) end)
  print("created both threads")
end)
print("all threads have finished")
