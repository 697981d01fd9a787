-- Adds `start` to the modules `pastry` and `scribe`. Each also stands for the `node` of its first
-- layer, as in `pastry.route(key, message)`. That use sets the global of its name, and `view`.
local layer = require "splay.layer"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

return function(name, M)
  local unstarted -- a layer that a use of the module has made before `start`

  local function node()
    local first = layer.find(name)
    if not first then
      first = M.new {}
      unstarted = first
    end
    _G[name], _G.view = _G[name] or M, _G.view or first.view
    return first.node
  end

  -- Programs may pass all their parameters, so an unknown setting is no error.
  local function known_settings(given)
    local defaults, known = M.defaults(), {}
    for key, value in pairs(given) do
      if defaults[key] ~= nil or key == "name" then
        known[key] = value
      elseif job.position == 1 then
        io.stderr:write(("[%s] W: there is no setting `%s`\n"):format(name, key))
      end
    end
    return known
  end

  -- In a thread, it returns after the join.
  function M.start(given)
    local settings = known_settings(given or {})
    local self, changes = unstarted, settings
    if self and not settings.name then unstarted = nil else self, changes = M.new(settings), nil end
    self:thread(function() self.node.start(changes) end)
    if coroutine.running() then self:wait_ready() end
    return self
  end

  return setmetatable(M, {
    __index = function(_, key) return node()[key] end,
    __newindex = function(_, key, value) node()[key] = value end,
  })
end
