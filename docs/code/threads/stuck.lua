-- One thread loops without ever waiting, which starves the other.
require "splay.base"

events.run(function()
  events.thread(function()
    events.sleep(0.1)
    while true do end -- splay: allow(busy-loop)
  end)
  for i = 1, 3 do
    events.sleep(0.1)
    print("still here", i)
  end
end)
