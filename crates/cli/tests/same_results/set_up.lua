-- A node's part and a converged overlay don't depend on which instance has run the set-up.
require "splay.base"
local part, shared = require("splay.setup").run("squares", function(nodes)
  local parts = {}
  for i = 1, #nodes do parts[i] = { square = i * i } end
  return parts, { count = #nodes }
end)
local overlay = require("cyclon").start { converged = true, c = 2, l = 2, period = 60 }
assert(part.square == job.position ^ 2 and overlay:neighbours()[1])
print(shared.count)
os.exit(0)
