-- Two threads on each node share a lock object, and release it even when they don't hold it.
local stage, patterns = require "stage", require "splay.etcd.patterns"

local act = stage.exclusive_resource()

stage.run(function(client)
  local lock = patterns.lock(client, "/lock", { ttl = 3 })
  for thread = 1, 2 do
    events.thread(function()
      while true do
        events.sleep(math.random())
        local token = lock:acquire(thread == 2 and 4 or nil)
        for _ = 1, math.random(8) do
          if lock:held() then act(token or 0, thread) end
          events.sleep(0.25)
        end
        lock:release()
      end
    end)
  end
end)
