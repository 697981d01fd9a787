-- What the hunts share. Node 1 runs the store, so that faults can cut the other nodes off from it.
require "splay.base"
local check, etcd = require "splay.check", require "splay.etcd"

local M = {}

-- Calls `main(client)` on every node except the first.
function M.run(main, timeout)
  check.assume_no("crash:1 restart:1 clock:1", "the store is in memory, and its clock expires keys")
  events.run(function()
    if job.position == 1 then return assert(etcd.serve(2379)) end
    local url = ("http://%s:2379"):format(job.nodes[1].ip)
    main(etcd.new { host = url, peer = url, timeout = timeout or 10 })
  end)
end

-- Requires `condition(state, nodes)` to hold on every client once the faults are over.
function M.settles(name, condition)
  check.converges(name, 40, function(nodes)
    for _, node in ipairs(nodes) do
      if node.position > 1 and not (node.state and condition(node.state, nodes)) then
        return false, "not on node " .. node.position
      end
    end
    return true
  end)
end

-- Returns a function that a holder calls with its token whenever it acts. Holders overlap if one
-- acts after another has used a later token, or if two use the same token.
function M.exclusive_resource()
  local action, count = nil, 0
  check.expose(function() return { action = action } end)
  local seen, latest = {}, { token = 0 }
  check.global("holders never overlap", function(nodes)
    for _, node in ipairs(nodes) do
      local new = node.state and node.state.action
      if new and new.id ~= seen[node.position] then
        seen[node.position] = new.id
        if new.token < latest.token or new.token == latest.token and new.by ~= latest.by then
          return false, ("%s used %d after %s used %d"):format(new.by, new.token, latest.by,
            latest.token)
        end
        latest = { token = new.token, by = new.by }
      end
    end
    return true
  end)
  M.settles("every node keeps getting turns", function(state) return state.recent end)
  local idle_seconds = math.huge
  check.expose(function() return { recent = idle_seconds < 35 } end)
  events.periodic(1, function() idle_seconds = idle_seconds + 1 end)
  return function(token, thread)
    count, idle_seconds = count + 1, 0
    action = { id = token .. "/" .. count, token = token, by = job.position .. "." .. thread }
  end
end

return M
