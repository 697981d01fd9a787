--- The groups of a job's nodes, which `--groups replicas=4,clients=600` or `--groups attackers=20%`
--- define. See [Groups](../groups.md).
---
--- ```lua
--- local groups = require "splay.groups"
--- if groups.is("attackers") then print("I lie") end
--- groups.size("attackers")  --> 0
--- ```
---
--- In a job without groups, every group is empty. In a job with groups, a name that is none of them
--- raises an error, because it may be misspelt. `--groups attackers=0` defines an empty group.
---
--- Since: 0.3
local nodes = require "splay.nodes"

local M = {}

-- Each has a `name`, and a function that counts its members among the first of the nodes that the
-- groups before it have left. `groups.rs` of the model defines this rule.
local groups

local function read_groups()
  groups = {}
  local text = job and job.env and job.env.SPLAY_GROUPS or ""
  for name, members, candidates in text:gmatch("([%w_]+)=(%d+)/?(%d*)") do
    members, candidates = tonumber(members), tonumber(candidates)
    local function members_among(first)
      return candidates and math.floor(first * members / candidates) or math.min(first, members)
    end
    groups[#groups + 1] = { name = name, members_among = members_among }
  end
  return groups
end

-- Raises an error for the caller's caller.
local function check_name(name)
  if type(name) ~= "string" then error("the name of a group expected", 3) end
  local names = {}
  for index, group in ipairs(groups or read_groups()) do
    if group.name == name then return end
    names[index] = group.name
  end
  if #names == 0 then return end
  error(("the job has no group `%s`; there are: %s"):format(name, table.concat(names, ", ")), 3)
end

local function node_count() return job.total or #job.nodes end

--- Returns the name of a node's group, and the node's index in it, from 1.
---
--- `groups.of(2)  --> nil`
---
--- Errors: a position that is not one of the job.
---@param position? integer default: that of this instance
---@return string? name nil if the node is in no group
---@return integer? index
function M.of(position)
  position = position or job.position
  if type(position) ~= "number" or position % 1 ~= 0 or position < 1 or position > node_count() then
    error(("a position from 1 to %d expected"):format(node_count()), 2)
  end
  local before = position - 1
  for _, group in ipairs(groups or read_groups()) do
    local index = group.members_among(before)
    if group.members_among(before + 1) > index then return group.name, index + 1 end
    before = before - index
  end
  return nil
end

--- Returns whether a node is in a group.
---
--- `groups.is("replicas", 2)  --> false`
---
--- Errors: an unknown name; as `of`.
---@param name string
---@param position? integer default: that of this instance
---@return boolean
function M.is(name, position)
  check_name(name)
  return M.of(position) == name
end

--- Returns the number of nodes in a group.
---
--- `groups.size("clients")  --> 0`
---
--- Errors: an unknown name.
---@param name string
---@return integer
function M.size(name)
  check_name(name)
  local left = node_count()
  for _, group in ipairs(groups) do
    local members = group.members_among(left)
    if group.name == name then return members end
    left = left - members
  end
  return 0
end

--- Returns the positions of the nodes in a group, in rising order.
---
--- `groups.positions("replicas")  --> {}`
---
--- Errors: an unknown name.
---@param name string
---@return integer[] positions a new table
function M.positions(name)
  check_name(name)
  local positions, size = {}, M.size(name)
  for position = 1, node_count() do
    if #positions == size then break end
    if M.of(position) == name then positions[#positions + 1] = position end
  end
  return positions
end

--- Returns the nodes of a group, such as for `messages.broadcast`.
---
--- `groups.nodes("replicas")  --> {}`
---
--- Errors: an unknown name; a node list that is random or lacks nodes, as under churn.
---@param name string
---@return splay.Node[] nodes a new table
function M.nodes(name)
  check_name(name)
  if job.list_type == "random" or not nodes.at(node_count()) then
    error("the nodes of a group need a head list of all nodes", 2)
  end
  local members = M.positions(name)
  for index, position in ipairs(members) do members[index] = nodes.at(position) end
  return members
end

return M
