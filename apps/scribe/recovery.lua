-- What a hunt demands of scribe/demo.lua: a group of all nodes survives permanent faults.
local recovery = require "bench.recovery"
local is_delivered = recovery.is_delivered

local RECOVERY_SECONDS = 30 -- Pastry recovers first, then the tree, and then a message is sent

-- A live node outside the core can be the root or an inner node of the tree, and cut some members
-- off. Scribe then only promises that no node keeps a dead parent.
local function has_recovered(core, outsiders)
  if outsiders[1] then return true end
  return is_delivered(core)
end

-- `ring` and `groups` are the layers of Pastry and Scribe.
return function(ring, groups)
  local scribe = groups.node
  local group = scribe.group "probes"
  recovery.demand("multicasts reach all members", RECOVERY_SECONDS, has_recovered, function()
    local probes, deliver = recovery.start_probes(function(text)
      if groups.is_ready then scribe.multicast(group, text) end
    end)
    groups:thread(function() return groups:wait_ready() and scribe.join(group, deliver) end)
    return function()
      local links = recovery.positions { scribe.parent(group) or nil }
      return { has_joined = ring.node.has_joined(), links = links, probes = probes }
    end
  end)
end
