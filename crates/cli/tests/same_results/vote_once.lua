-- A handler tests, verifies and sets, so three proposals get one vote.
require "splay.base"
local messages, signatures = require "splay.messages", require "splay.signatures"

local votes, heard = 0, 0

function messages.on.propose(_, signature)
  if votes == 0 and signatures.verify(job.position, "value", signature) then votes = votes + 1 end
  heard = heard + 1
  if heard == 3 then
    print(votes)
    events.exit()
  end
end

events.run(function()
  local signature = signatures.sign "value"
  for _ = 1, 3 do messages.send(job.me, "propose", signature) end
end)
