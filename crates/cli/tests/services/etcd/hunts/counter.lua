-- Threads share a counter. An addition counts once if it succeeds, and not at all if it fails
-- without being reported as uncertain.
local stage, patterns = require "stage", require "splay.etcd.patterns"
local check = require "splay.check"

local TIMEOUT = 1 -- short, so that many responses come too late
local updates = check.counter("every addition counts once", 20, "total")

stage.run(function(client)
  local counter, total = patterns.counter(client, "/count"), 0
  check.expose(function() return { total = total } end)
  for _ = 1, 2 do
    events.thread(function()
      for _ = 1, 20 do
        events.sleep(math.random() * 2)
        local update = updates:add(1)
        local value, _, uncertain = counter:add()
        if value then update:ok() elseif not uncertain then update:fail() end
      end
    end)
  end
  while true do
    total = counter:get() or total
    events.sleep(2)
  end
end, TIMEOUT)
