-- The check of cyclon/demo.lua. The first node asks all others for their views.
local nodes, parallel = require "splay.nodes", require "splay.parallel"
local proof, rpc = require "splay.proof", require "splay.urpc"

-- Which nodes are reached along views from the first one, and the degree of each, by name.
local function crawl(views)
  local reached, degree = { nodes.name(job.me) }, { [nodes.name(job.me)] = 0 }
  for _, own in ipairs(reached) do -- grows meanwhile
    for _, entry in ipairs(views[own] or {}) do
      local other = nodes.name(entry)
      if not degree[other] then degree[other], reached[#reached + 1] = 0, other end
      degree[other] = degree[other] + 1
    end
  end
  return reached, degree
end

local function property(c, crash)
  local alive, reason = proof.alive(rpc, crash)
  if not alive then return nil, reason end
  local answers, views = parallel.ask(rpc, alive, "view.links"), {}
  for i, node in ipairs(alive) do views[nodes.name(node)] = answers[i] or {} end
  for own, entries in pairs(views) do
    local seen = { [own] = true }
    if #entries < math.min(c, #alive - 1) - 1 then return nil, own .. " has a short view" end
    for _, entry in ipairs(entries) do
      local other = nodes.name(entry)
      if seen[other] then return nil, own .. " has a wrong view" end
      if not views[other] then return nil, own .. " knows a dead node" end
      seen[other] = true
    end
  end
  local reached, degree = crawl(views)
  if #reached ~= #alive then return nil, ("%d of %d nodes reached"):format(#reached, #alive) end
  local least, most = math.huge, 0
  for _, d in pairs(degree) do least, most = math.min(least, d), math.max(most, d) end
  if most > 4 * c then return nil, "a node is in " .. most .. " views" end
  return true, ("%d nodes, views of %d, in-degree %d to %d"):format(#alive, c, least, most)
end

return function(c, crash, stay)
  rpc.settings.default_timeout = 2
  proof.judge {
    what = "overlay", rpc = rpc, stay = stay, property = function() return property(c, crash) end,
  }
end
