--- Implements the setting `members` of `splay.layer`. A layer keeps it in `_splay_members`: the
--- name of a group, a sorted array of positions, or nil for every node. Arrays that instances
--- share have a name at index 0, under which the runtime caches their live members.

-- The instances of a simulation share all functions of this file, so none of them keeps state.
local base, core = require "splay.base_core", require "splay.layer_core"
local messages, nodes = require "splay.messages_core", require "splay.nodes_core"
local error, ipairs, pcall, tonumber, type = error, ipairs, pcall, tonumber, type
local concat, floor, max, min, sort = table.concat, math.floor, math.max, math.min, table.sort

-- Only the first instance needs to run the rest of the file.
local M = base.common("splay.layer.members", function() return {} end)
if M.draw then return M end

---@alias splay.layer.members string|integer[]|nil

local function own_job() return base.globals().job end

local function node_count() return own_job().total or #own_job().nodes end

---@param node any
---@return integer? position nil if it is no node of the job
local function position_of(node)
  if type(node) == "number" then
    return node % 1 == 0 and node >= 1 and node <= node_count() and node or nil
  end
  local is_node = type(node) == "userdata" or type(node) == "table" and node.ip and node.port
  if not is_node then return nil end
  return messages.node(node).position
    or require("splay.nodes").find(own_job().nodes, node)
end

M.position_of = position_of

-- Reads an argument such as `raft.members=1-3,7`.
---@param text string
---@return integer[]
local function parse_list(text)
  local list = {}
  for part in text:gmatch "[^,]+" do
    local first, last = part:match "^(%d+)%-(%d+)$"
    first, last = tonumber(first or part) or 0, tonumber(last or part) or 0
    for position = first, min(last, max(first, node_count() + 1)) do
      list[#list + 1] = position
    end
  end
  return list
end

---@param given any
---@return splay.layer.members members
---@return string? problem
local function parse(given)
  if type(given) == "table" and type(given[0]) == "string" then return given end
  if type(given) == "string" then
    local ok, size = pcall(require("splay.groups").size, given)
    if ok and size > 0 then return given end
    return nil, ("the job has no group `%s`, or it is empty"):format(given)
  elseif type(given) ~= "table" or given[1] == nil then
    return nil, "the name of a group, or an array of nodes or positions expected"
  end
  local positions, is_listed = {}, {}
  for i, node in ipairs(given) do
    local position = position_of(node)
    if not position then return nil, ("entry %d is not a node of the job"):format(i) end
    if is_listed[position] then return nil, ("node %d is listed twice"):format(position) end
    positions[i], is_listed[position] = position, true
  end
  sort(positions) -- all nodes must agree on the order of a log's leaders
  return positions
end

--- Checks a setting, and returns it in the form that layers keep.
---@param given any
---@return splay.layer.members members
---@return string? problem
function M.read(given)
  if type(given) ~= "string" then return parse(given) end
  local parsed = base.common("setting members=" .. given, function()
    local members, problem = parse(given:find "^[%d,%-]+$" and parse_list(given) or given)
    if type(members) == "table" then members[0] = given end
    return { members, problem }
  end)
  return parsed[1], parsed[2]
end

-- Returns the positions of the members; nil for every node. The caller must not change them.
---@param members splay.layer.members
---@return integer[]?
local function positions_of(members)
  if type(members) ~= "string" then return members end
  return base.common("members of " .. members, function()
    local positions = require("splay.groups").positions(members) ---@type table
    sort(positions)
    positions[0] = members
    return positions
  end)
end

M.positions_of = positions_of

--- Returns a text that identifies the members.
---@param members splay.layer.members
---@return string
local function key_of(members)
  if type(members) == "table" then return tostring(members[0] or concat(members, " ")) end
  return members or ""
end

M.key_of = key_of

---@param one splay.layer.members
---@param other splay.layer.members
---@return boolean
function M.are_same(one, other)
  local function text(members)
    local sorted = {}
    for i, position in ipairs(positions_of(members) or {}) do sorted[i] = position end
    sort(sorted)
    return #sorted == node_count() and "" or concat(sorted, " ")
  end
  return one == other or text(one) == text(other)
end

---@param position integer
---@return splay.messages.Node
local function node_at(position)
  return messages.node(nodes.at(position, true) or own_job().nodes[position])
end

---@param members splay.layer.members
---@return splay.messages.Node[]
function M.list(members)
  local list, positions = {}, positions_of(members)
  for i = 1, positions and #positions or node_count() do
    list[i] = node_at(positions and positions[i] or i)
  end
  return list
end

---@param members splay.layer.members
---@param node any
---@return boolean
local function has(members, node)
  local wanted, positions = position_of(node), positions_of(members)
  if not (wanted and positions) then return wanted ~= nil end
  local low, high = 1, #positions
  while low < high do
    local middle = floor((low + high) / 2)
    if positions[middle] < wanted then low = middle + 1 else high = middle end
  end
  return positions[low] == wanted
end

M.has = has

-- The first arguments of the native functions.
---@param layer splay.layer.Layer
---@return integer total
---@return integer own
---@return integer[]? positions
local function arguments(layer)
  local own = own_job().position
  if not has(layer._splay_members, own) then
    local text = "node %d starts %s, but isn't among its `members`"
    error(text:format(own, layer.name), 0)
  end
  return node_count(), own, positions_of(layer._splay_members)
end

---@return string[] names of the groups behind NAT
function M.hidden_groups()
  local job, names = own_job(), {}
  for group in (job and job.env and job.env.SPLAY_ACCESS or ""):gmatch "[^,]+" do
    if group:find ":nat$" then names[#names + 1] = group:match "^[^:]*" end
  end
  return names
end

local function hidden_groups() return base.common("groups behind NAT", M.hidden_groups) end

--- Returns whether the job has a group behind NAT.
---@return boolean
local function has_nat() return hidden_groups()[1] ~= nil end

M.has_nat = has_nat

-- Returns the positions of the members that can be dialled, and of those behind NAT.
---@param members splay.layer.members
---@return integer[] public
---@return integer[] hidden
local function split_by_nat(members)
  local key = key_of(members)
  local parts = base.common("members by NAT: " .. key, function()
    local is_hidden, public, hidden, positions = {}, {}, {}, positions_of(members)
    for _, name in ipairs(hidden_groups()) do
      for _, position in ipairs(positions_of(name) or {}) do is_hidden[position] = true end
    end
    for i = 1, positions and #positions or node_count() do
      local position = positions and positions[i] or i
      local part = is_hidden[position] and hidden or public
      part[#part + 1] = position
    end
    public[0], hidden[0] = "public " .. key, "hidden " .. key
    return { public, hidden }
  end)
  return parts[1], parts[2]
end

--- Returns whether this node is behind NAT.
---@return boolean
function M.is_hidden()
  if not has_nat() then return false end
  local _, hidden = split_by_nat(nil)
  return has(hidden, own_job().position)
end

--- Returns how many of the members are behind NAT.
---@param members splay.layer.members
---@return integer
function M.count_hidden(members)
  local _, hidden = split_by_nat(members)
  return #hidden
end

-- Nobody can join through a member behind NAT, so these members rank last.
---@param layer splay.layer.Layer
---@return integer count
---@return integer rank
---@return integer public
function M.population(layer)
  local total, own, positions = arguments(layer)
  if not has_nat() then
    local count, rank = core.population(total, own, positions)
    return count, rank, count
  end
  local public, hidden = split_by_nat(layer._splay_members)
  local public_count, public_rank = core.population(total, own, public)
  local hidden_count, hidden_rank = core.population(total, own, hidden)
  local rank = public_rank <= public_count and public_rank or public_count + hidden_rank
  return public_count + hidden_count, rank, public_count
end

---@param layer splay.layer.Layer
---@param count integer
---@param among integer?
---@return splay.messages.Node[]
function M.draw(layer, count, among)
  local total, own, positions = arguments(layer)
  if has_nat() then positions = split_by_nat(layer._splay_members) end
  -- Passing the program's `math.random` would give a simulated instance its own copy of `math`.
  local drawn = core.draw(total, own, positions, nil, count, among or total, true)
  if type(drawn[1]) ~= "number" then return drawn end
  for i, position in ipairs(drawn) do drawn[i] = node_at(position) end
  return drawn
end

return M
