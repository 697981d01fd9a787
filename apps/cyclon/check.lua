-- The check of cyclon/demo.lua. The first node asks all others for their views.
local parallel = require "splay.parallel"
local proof, rpc = require "splay.proof", require "splay.urpc"

local function property(c, crash)
  local alive, reason = proof.alive(rpc, crash, job.get_live_nodes())
  if not alive then return nil, reason end
  local limits = { entries = math.min(c, #alive - 1) - 1, indegree = 4 * c, is_directed = true }
  local views = parallel.ask(rpc, alive, "view.links")
  local degrees, fault = require "bench.membership_views"(alive, views, limits)
  if not degrees then return nil, fault end
  local text = "%d nodes, views of %d, in-degree %d to %d"
  return true, text:format(#alive, c, degrees.min, degrees.max), job.get_live_nodes()
end

return function(c, crash, stay)
  rpc.settings.default_timeout = 2
  proof.judge {
    what = "overlay", rpc = rpc, stay = stay, property = function() return property(c, crash) end,
  }
end
