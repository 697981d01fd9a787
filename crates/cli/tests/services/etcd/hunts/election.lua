-- Two threads campaign for each node, while a third resigns at arbitrary points in their terms.
local stage, patterns = require "stage", require "splay.etcd.patterns"
local check = require "splay.check"

local act = stage.exclusive_resource()

stage.run(function(client)
  local election = patterns.election(client, "/leader", { ttl = 3, value = job.position })
  local term
  for _ = 1, 2 do
    events.thread(function()
      while true do
        term = election:campaign() or term
        election:wait_end()
        events.sleep(0.1)
      end
    end)
  end
  while true do
    events.sleep(0.25)
    if election:leads() then
      local before = term
      local leader, its_term = election:leader()
      if election:leads() and term == before then
        act(term, 1)
        if leader and (leader ~= job.position or its_term ~= term) then
          check.unreachable("the store names another leader", leader)
        end
      end
      if math.random(3) == 1 then election:resign() end
    end
  end
end)
