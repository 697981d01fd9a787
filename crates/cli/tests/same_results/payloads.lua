-- A vector and a block go round the ring once. Each node adds to the vector, and passes both on.
require "splay.base"
local messages, vector = require "splay.messages", require "splay.vector"

local links, next_node = messages.reliable(), job.nodes[job.position % job.total + 1]
local step = vector.float32 { 1, 0.5 }

function links.on.token(_, sum, block)
  local hops = (job.position - 2) % job.total + 1
  print(("%g %d %s"):format(sum:dot(step) / hops, #block, block:value()))
  if job.position > 1 then links.send(next_node, "token", sum:add(step), block) end
  events.exit()
end

if job.position == 1 then links.send(next_node, "token", step, messages.sized(9000, "block")) end
events.run()
