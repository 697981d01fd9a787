--- Joins the views of a node's layers into one, for a program that has no global `view`. With
--- several layers, links, statuses and states have the name of their layer.

local function value_of(field)
  if type(field) == "function" then return field() end
  return field
end

-- The default shows the neighbours of a membership protocol.
local function view_of(layer)
  return layer.view or layer.neighbours and { links = function() return layer:neighbours() end }
end

local function named_link(name, link)
  if type(link) ~= "table" or link.ip then return { to = link, kind = name } end
  return { to = link.to, label = link.label, kind = link.kind and name .. "." .. link.kind or name }
end

-- By field: adds the value of one layer to that of the earlier ones.
local join = {}

function join.links(all, name, links)
  all = all or {}
  for _, link in pairs(links) do all[#all + 1] = link and named_link(name, link) or nil end
  return all
end

function join.status(all, name, status)
  return (all and all .. ", " or "") .. ("%s (%s)"):format(tostring(status), name)
end

function join.state(all, name, state)
  all = all or {}
  for key, value in pairs(state) do all[name .. "." .. key] = value end
  return all
end

local function joined_field(field, views, names)
  return function()
    local all
    for i, view in ipairs(views) do
      local value = value_of(view[field])
      if value ~= nil then all = join[field](all, names[i], value) end
    end
    return all
  end
end

--- Returns the view. Each other field is that of the first layer which has it.
---@param layers splay.layer.Layer[]
---@return table?
return function(layers)
  local views, names, joined = {}, {}, {}
  for _, layer in ipairs(layers) do
    local view = view_of(layer)
    if type(view) == "table" then views[#views + 1], names[#names + 1] = view, layer.name end
  end
  if #views < 2 then return views[1] end
  for _, view in ipairs(views) do
    for field, value in pairs(view) do
      joined[field] = joined[field] or join[field] and joined_field(field, views, names) or value
    end
  end
  return joined
end
