-- Adds `start` to the modules `pastry` and `scribe`. Each also stands for the `node` of its first
-- layer, as in `pastry.route(key, message)`. Programs of that form need two globals: the module
-- under its name, and `view`.
local layer = require "splay.layer"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local own_view = {} -- while it is empty, pictures show the views of the layers
view = view or own_view

local FUNCTIONS = {
  pastry = { "leafs", "lookup", "route" },
  scribe = { "children", "create", "group", "join", "leave", "multicast", "parent" },
}

-- A large simulation loads modules much faster as long as an instance doesn't touch `_G`.
pastry, scribe = pastry, scribe
local function set_global(name, value)
  if name == "pastry" then pastry = value else scribe = value end
end

-- The first layer calls the upcalls that a program sets in the module.
local function add_upcalls(M)
  local new, defaults = M.new, {}
  local upcalls = { "deliver", "distance", "forward", "new_leafs" }
  for _, upcall in ipairs(upcalls) do M[upcall] = function(...) return defaults[upcall](...) end end
  function M.new(settings)
    local self = new(settings)
    for _, upcall in ipairs(self.name == "pastry" and upcalls or {}) do
      defaults[upcall] = self.node[upcall]
      self.node[upcall] = function(...) return M[upcall](...) end
    end
    return self
  end
end

return function(name, M)
  local unstarted -- a layer that a use of the module has made before `start`

  local function node()
    local first = layer.find(name)
    if not first then
      first = M.new {}
      unstarted = first
    end
    for field, value in pairs(view == own_view and first.view or {}) do
      view[field] = view[field] or value
    end
    return first.node
  end

  -- Programs may pass all their parameters, so an unknown setting is no error.
  local function known_settings(given)
    local defaults, known = M.defaults(), {}
    for key, value in pairs(given) do
      if defaults[key] ~= nil or key == "name" or key == "members" or key == "attack" then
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
    if changes then self:configure(changes) end
    self:population() -- raises an error on a node that isn't a member
    self:thread(function() self.node.start() end)
    if coroutine.running() then self:wait_ready() end
    return self
  end

  local new = M.new
  function M.new(settings)
    if settings.plain then set_global(name, nil) end -- the layer's functions take that name
    return new(settings)
  end

  set_global(name, (name == "pastry" and pastry or name == "scribe" and scribe) or M)
  for _, key in ipairs(FUNCTIONS[name]) do M[key] = function(...) return node()[key](...) end end
  if name == "pastry" then add_upcalls(M) end
  return setmetatable(M, {
    __index = function(_, key)
      if name ~= "pastry" or key ~= "me" then return node()[key] end
      -- Not any earlier, because a set-up function may still choose the identifier.
      return rawset(M, "me", M.identify(job.me)).me
    end,
    __newindex = function(_, key, value) node()[key] = value end,
  })
end
