-- Node 1 grants 0.2 s leases with increasing fencing tokens, which clients attach to their writes.
-- It also hosts the protected resource, which rejects stale tokens unless you pass fenced=0.
require "splay.base"
local rpc, check, cli = require "splay.urpc", require "splay.check", require "splay.cli"
local p = cli.parameters { fenced = 1 }

local expires, token = 0, 0
function acquire()
  if misc.time() < expires then return false end
  expires, token = misc.time() + 0.2, token + 1
  return token
end

local newest = 0
function write(mine)
  if p.fenced == 1 and mine < newest then return false end
  if mine < newest then
    check.unreachable("writes follow the tokens", mine .. " after " .. newest)
  end
  newest = mine
end

local mine
check.expose(function() return { token = token, newest = newest, mine = mine } end)

events.run(function()
  assert(rpc.server(job.me))
  if job.position == 1 then return end
  events.sleep(0.1 * job.position)
  mine = rpc.call(job.nodes[1], { "acquire" })
  if mine then rpc.call(job.nodes[1], { "write", mine }) end
end)
