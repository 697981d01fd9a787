-- Node 1 lends a lease for 5 s, and a client writes if its clock says that it has the lease. The
-- bug: the storage does not refuse old tokens.
require "splay.base"
local rpc, journal = require "splay.urpc", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local LEASE = 5
local disk, records = assert(journal.open("tokens"))
local token, taken, newest, written = #records, #records > 0, 0, {}

local function expire()
  events.sleep(LEASE)
  taken = false
end

function acquire()
  if taken then return false end
  taken, token = true, token + 1
  assert(disk:append(token))
  events.thread(expire)
  return token
end

function write(mine)
  if written[mine] or mine < token and not p.bug then return false end
  if mine < newest then check.unreachable("writes follow the leases", mine) end
  newest, written[mine] = mine, true
  return true
end

events.run(function()
  assert(rpc.server(job.me))
  if taken then expire() end
  while job.position > 1 do
    events.sleep(0.5 + math.random())
    local expires = misc.time() + LEASE
    local mine = rpc.call(job.nodes[1], "acquire", 1)
    if mine and misc.time() < expires then rpc.call(job.nodes[1], { "write", mine }, 1) end
  end
end)
