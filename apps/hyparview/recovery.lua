-- What a hunt demands of hyparview/demo.lua: the overlay and the broadcast survive joins, leaves
-- and permanent faults.
local check, recovery = require "splay.check", require "bench.recovery"
local is_connected, is_delivered = recovery.is_connected, recovery.is_delivered

local RECOVERY_ROUNDS = 23

-- Nothing is promised to live nodes outside the core, but they may be in active views.
local function has_recovered(core, outsiders)
  local holds, reason = is_connected(core, outsiders)
  if not holds then return false, reason end
  return is_delivered(core)
end

return function(overlay, tree)
  check.tolerates "join leave"
  local within = RECOVERY_ROUNDS * overlay.p.period
  recovery.demand("broadcasts reach all over live views", within, has_recovered, function()
    local probes, deliver = recovery.start_probes(function(text) tree:broadcast(text) end)
    tree:watch("deliver", deliver)
    return function()
      local links = recovery.positions(overlay:neighbours())
      return { has_joined = overlay.is_ready, links = links, probes = probes }
    end
  end)
end
