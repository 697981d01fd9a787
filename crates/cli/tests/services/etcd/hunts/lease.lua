-- The client at the front of a line never asks whether it's still there. It relies on `lost`.
local stage, patterns = require "stage", require "splay.etcd.patterns"

require("splay.check").assume_no("pause", "a paused node can't run its callback in time")
local act = stage.exclusive_resource()

stage.run(function(client)
  local token
  local line = patterns.line(client, "/line", { ttl = 3, lost = function() token = nil end })
  while true do
    token = line:enter()
    for _ = 1, 24 do
      events.sleep(0.25)
      if not token then break end
      act(token, 1)
    end
    line:leave()
  end
end)
