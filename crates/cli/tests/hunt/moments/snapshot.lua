-- A counter on node 1 with a log, which a snapshot replaces after ten records. The bug: the
-- snapshot gets its name, the log is emptied, and the snapshot is synced last.
require "splay.base"
local rpc, journal = require "splay.urpc", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local disk, records = assert(journal.open("log"))
local stored = io.open("snapshot")
local count = records[#records] or stored and tonumber(stored:read("*a"):match("(%d+)\n")) or 0
if stored then stored:close() end

local function compact()
  local file = assert(io.open("snapshot.new", "w"))
  assert(file:write(count, "\n"))
  file:close()
  if not p.bug then assert(io.sync("snapshot.new")) end
  assert(os.rename("snapshot.new", "snapshot"))
  assert(disk:replace {})
  assert(io.sync("snapshot"))
end

function increment()
  count = count + 1
  assert(disk:append(count))
  if count % 10 == 0 then compact() end
  return count
end

events.run(function()
  assert(rpc.server(job.me))
  local last = 0
  while job.position > 1 do
    events.sleep(0.5 + math.random())
    local number = rpc.call(job.nodes[1], "increment", 1)
    if number and number <= last then check.unreachable("the counter grows", number) end
    last = number or last
  end
end)
