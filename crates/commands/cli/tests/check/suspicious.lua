require "splay.base"
local majority = job.total / 2 + 1
events.run(function()
  local start = os.clock()
  events.sleep(1)
  print(majority, os.clock() - start)
end)
print(tostring(job.position) > tostring(job.total))
