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
local core = require "splay.nodes_core"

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

local function members_up_to(name, position)
  local left = position
  for _, group in ipairs(groups) do
    local members = group.members_among(left)
    if group.name == name then return members end
    left = left - members
  end
  return 0
end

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
  return members_up_to(name, node_count())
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
  local positions = {}
  for index = 1, M.size(name) do
    local low, high = (positions[index - 1] or 0) + 1, node_count()
    while members_up_to(name, low) < index do
      local middle = math.floor((low + high) / 2)
      if members_up_to(name, middle) < index then low = middle + 1 else high = middle end
    end
    positions[index] = low
  end
  return positions
end

--- Returns the nodes of a group as tables with `ip` and `port`, also those that are down.
---
--- `groups.nodes("replicas")  --> {}`
---
--- Errors: an unknown name.
---@param name string
---@return splay.Node[] nodes a new table
function M.nodes(name)
  check_name(name)
  local nodes = M.positions(name)
  for index, position in ipairs(nodes) do
    nodes[index] = core.at(position, true) or job.nodes[position]
  end
  return nodes
end

--- Returns the same nodes as values of `splay.messages`, which `==` compares with a sender.
---
--- `groups.members("replicas")  --> {}`
---
--- Errors: an unknown name.
---
--- Since: 0.4
---@param name string
---@return splay.messages.Node[] nodes a new table
function M.members(name)
  check_name(name)
  local members, value_of = M.nodes(name), require("splay.messages").node
  for index, node in ipairs(members) do members[index] = value_of(node) end
  return members
end

return M
