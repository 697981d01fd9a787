-- Node 2 should discard share 8, but its ban has been lifted by then.
require "splay.base"
local check, messages = require "splay.check", require "splay.messages"
local total = check.counter("only members count", 1)
local shares, banned = {}, {}
if job.position == 2 then
  check.expose(function() return (shares[7] or 0) + (shares[8] or 0) end)
end

function messages.on.ban(_, ids) banned = ids end
function messages.on.share(_, id, amount)
  if not banned[id] then shares[id] = math.max(amount, shares[id] or 0) end
end

local function send(...)
  events.sleep(0.1)
  messages.send(job.nodes[2], ...)
end

events.run(function()
  if job.position > 1 or job.total < 2 then return end
  total:add(1):ok()
  for round, ids in ipairs { { [8] = true }, {}, {} } do
    send("ban", ids, round)
    send("share", 7, 1)
  end
  send("share", 8, 5)
  send("share", 7, 1)
end)
