-- Two seconds into the run, each node appends its position to a journal and prints the outcome. If
-- it restarts after that, it prints what it has recovered.
require "splay.base"
local journal = require "splay.journal"

local log, records = assert(journal.open("log"))

events.run(function()
  local now = misc.time() - job.started
  if now > 2 then
    print("recovered " .. (records[1] or "nothing"))
    return
  end
  events.sleep(2 - now)
  local is_written, reason = log:append(job.position)
  if not is_written then print((reason:gsub(".*: ", ""))) end
  events.sleep(3600)
end)
