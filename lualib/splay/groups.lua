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
local core, list = require "splay.groups_core", require "splay.nodes_core"

local M = {}

local function definition() return job and job.env and job.env.SPLAY_GROUPS or "" end

local function node_count() return job.total or #job.nodes end

-- This function and the next raise errors for the caller's caller.
local function check_name(name)
  if type(name) ~= "string" then error("the name of a group expected", 3) end
  local text = definition()
  if text == "" or ("," .. text):find("," .. name .. "=", 1, true) then return end
  local names = text:gsub("=[^,]*", ""):gsub(",", ", ")
  error(("the job has no group `%s`; there are: %s"):format(name, names), 3)
end

local function position_of(node)
  local position = node or job.position
  if type(node) == "table" or type(node) == "userdata" then
    position = core.position(node) or require("splay.nodes").find(job.nodes, node)
  end
  if type(position) ~= "number" or position % 1 ~= 0 or position < 1 or position > node_count() then
    error(("a node of the job, or a position from 1 to %d expected"):format(node_count()), 3)
  end
  return position
end

--- Returns the name of a node's group, and the node's index in it, from 1.
---
--- `groups.of(job.nodes[2])  --> nil`
---
--- Errors: a position or a node that is not one of the job.
---@param position? integer|splay.Node a position or a node; default: this instance
---@return string? name nil if the node is in no group
---@return integer? index
function M.of(position) return core.of(definition(), node_count(), position_of(position)) end

--- Returns whether a node is in a group.
---
--- `groups.is("replicas", job.nodes[2])  --> false`
---
--- Errors: an unknown name; as `of`.
---@param name string
---@param position? integer|splay.Node a position or a node; default: this instance
---@return boolean
function M.is(name, position)
  check_name(name)
  return core.of(definition(), node_count(), position_of(position)) == name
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
  return core.size(definition(), node_count(), name)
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
  return core.positions(definition(), node_count(), name)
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
    nodes[index] = list.at(position, true) or job.nodes[position]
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
