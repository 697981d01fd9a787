-- Builds a view by asking each node to pick a random peer.
require "splay.base"
local rpc = require "splay.rpc"

local view = {}

function pick() return misc.random_pick(job.nodes) end

local function ask(node)
  -- This is safe as long as only one thread calls `ask` at a time.
  view[#view + 1] = rpc.call(node, { "pick" }) -- splay: allow(torn-update)
end

events.run(function()
  assert(rpc.server(job.me))
  for _, node in ipairs(job.nodes) do ask(node) end
  print(#view .. " picked")
  events.exit()
end)
