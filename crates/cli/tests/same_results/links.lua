-- Each node writes to the next at its start. Then a token goes round: it passes that on, and ends.
require "splay.base"
local links = require("splay.messages").reliable()

local next_node, heard = job.nodes[job.position % job.total + 1], {}

function links.on.number(_, number)
  heard[#heard + 1] = number
  if number < 3 then return end
  print(table.concat(heard, " "))
  if job.position > 1 then links.send(next_node, "number", 3) end
  events.exit()
end

for number = 1, job.position == 1 and 3 or 2 do links.send(next_node, "number", number) end
events.run()
