-- What a hunt demands of the demonstrations of Cyclon and peer sampling: the overlay survives
-- joins, leaves and permanent faults. The views of the core contain no dead node, and connect it.
-- They may contain live nodes outside the core, which some nodes still reach.
local check, recovery = require "splay.check", require "bench.recovery"

local RECOVERY_ROUNDS = 80

---@param overlay splay.layer.Layer
return function(overlay)
  check.tolerates "join leave"
  local function state() return { links = recovery.positions(overlay:neighbours()) } end
  local name, within = "the views are live and connected", RECOVERY_ROUNDS * overlay.p.period
  recovery.demand(name, within, recovery.is_connected, function() return state end)
end
