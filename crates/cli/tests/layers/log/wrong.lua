-- Raft with the planted bug of the setting `bug`.
local events, layer, raft = require "splay.events", require "splay.layer", require "raft"

local M = {}

function M.start(settings)
  local self = layer.new("wrong", {}, { bug = "" })
  local bug, apply, count, held = self.p.bug, settings.apply, 0, nil

  function settings.apply(command)
    count = count + 1
    if job.position ~= 2 or count < 20 then return apply(command) end
    if bug == "swaps" and count == 20 then
      held = command
      return { digest = "" }
    end
    local result = apply(command)
    if held and count == 21 then apply(held) end
    return result
  end

  local log = raft.start(settings)
  if bug == "lags" and job.position == 2 then
    self:after(8, function()
      log.server.machine.apply_until = layer.ignore
      log.server.halt()
    end)
  end

  local cache = {}
  function self:submit(command, timeout)
    if bug == "silent" then return events.wait({}, timeout) end
    if bug == "no_result" then return (log:submit(command, timeout)) end
    if bug == "drops" and command.number == 3 then return true, { digest = "" } end
    if bug == "repeats" then log:submit(command, timeout) end
    local ok, result = log:submit(command, timeout)
    if bug == "stale" and ok then
      cache[command.key] = command.value or cache[command.key]
      result.value = cache[command.key]
    end
    return ok, result
  end

  return self
end

return M
