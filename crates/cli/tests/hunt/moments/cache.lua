-- Node 1 changes its value only when all read leases have expired, with a margin for wrong
-- clocks. The bug: a cache looks at its lease 1 ms before it begins to serve a read.
require "splay.base"
local rpc, journal = require "splay.urpc", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local LEASE, MARGIN = 1, 11
local disk, records = assert(journal.open("value"))
local value, lends, history = records[#records], true, check.history("value", "register")

function lease() return lends, value end

local function change()
  events.sleep(3)
  lends = false
  events.sleep(LEASE + MARGIN)
  value, lends = math.random(1e9), true
  local operation = history:invoke("write", value)
  assert(disk:append(value))
  operation:ok()
end

local function read()
  events.sleep(0.5 + math.random())
  local expires = misc.time() + LEASE
  local granted, cached = rpc.call(job.nodes[1], "lease", LEASE)
  local valid = granted and misc.time() < expires
  events.sleep(0.001)
  if valid and (p.bug or misc.time() < expires) then history:invoke("read"):ok(cached) end
end

events.run(function()
  assert(rpc.server(job.me))
  while true do (job.position == 1 and change or read)() end
end)
