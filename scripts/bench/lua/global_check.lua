-- Each node counts to ten at random times. The first node checks the sum; with `all`, each does.
require "splay.base"
local check, cli = require "splay.check", require "splay.cli"

local p = cli.parameters { all = false }
local count = 0

check.expose(function() return { count = count } end)
if p.all or job.position == 1 then
  check.global("the sum is bounded", function(nodes)
    local sum = 0
    for _, node in ipairs(nodes) do sum = sum + node.state.count end
    return sum <= 10 * #nodes
  end)
end

events.run(function()
  for _ = 1, 10 do
    events.sleep(math.random())
    count = count + 1
  end
  events.sleep(job.position == 1 and 20 or 10)
end)
